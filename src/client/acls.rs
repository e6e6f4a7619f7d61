//! Reads and creates ACLs.

use std::fmt;

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{CreateAclsRequest, DescribeAclsRequest, DescribeAclsResponse};
use serde::{Deserialize, Serialize};

use super::admin::controller;
use super::api::Api;
use super::cluster::Cluster;
use super::error::{ClientError, check_explained, unanswered};

/// In a filter, this number matches each value.
const ANY: i8 = 1;
const SECURITY_DISABLED: i16 = 54;
/// A controller refuses a request that makes more than 10,000 records of metadata.
const ACLS_PER_REQUEST: usize = 5000;
/// Kafka's names, from the number 2 on.
const RESOURCES: &str = "TOPIC GROUP CLUSTER TRANSACTIONAL_ID DELEGATION_TOKEN USER";
const PATTERNS: &str = "MATCH LITERAL PREFIXED";
const PERMISSIONS: &str = "DENY ALLOW";
const OPERATIONS: &str = "ALL READ WRITE CREATE DELETE ALTER DESCRIBE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS \
    IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS TWO_PHASE_COMMIT";

/// One entry. It keeps the protocol's numbers, so those of later releases are restored too.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Acl {
    pub(crate) permission: i8,
    pub(crate) resource: i8,
    pub(crate) pattern: i8,
    pub(crate) name: String,
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) operation: i8,
}

impl Acl {
    pub(crate) const TOPIC: i8 = 2;
    pub(crate) const GROUP: i8 = 3;
    pub(crate) const CLUSTER: i8 = 4;
    pub(crate) const DENY: i8 = 2;
    const LITERAL: i8 = 3;
    const PREFIXED: i8 = 4;

    /// Whether it applies to the resource with this type and name.
    pub(crate) fn covers(&self, resource: i8, name: &str) -> bool {
        self.resource == resource
            && match self.pattern {
                Self::LITERAL => self.name == name || self.name == "*",
                Self::PREFIXED => name.starts_with(&self.name),
                _ => false,
            }
    }

    /// Returns the same entry for one resource alone.
    pub(crate) fn only_for(&self, name: &str) -> Self {
        Self { pattern: Self::LITERAL, name: name.to_owned(), ..self.clone() }
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |words: &str, number: i8| {
            let found = (2..).zip(words.split(' ')).find(|(own, _)| *own == number);
            found.map_or_else(|| number.to_string(), |(_, word)| word.to_owned())
        };
        let Self { name, principal, host, .. } = self;
        let permission = word(PERMISSIONS, self.permission);
        let operation = word(OPERATIONS, self.operation);
        let pattern = word(PATTERNS, self.pattern);
        let resource = word(RESOURCES, self.resource);
        write!(f, "{permission} {principal} from {host} to {operation} on {pattern} {resource} {name}")
    }
}

impl Cluster {
    /// Returns all ACLs in order; `None` if the brokers have no authorizer. This needs Kafka 2.0, and `DESCRIBE` on the cluster.
    pub(crate) fn acls(&self) -> Result<Option<Vec<Acl>>, ClientError> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        self.repeat(self.deadline(), |attempt| self.ask_any(&request, &attempt.limit, acls_in))
            .map_err(|error| error.in_request(DescribeAclsRequest::NAME, None))
    }

    /// Creates ACLs. One that exists is no error. No request follows one in which an ACL was refused.
    pub(crate) fn create_acls(&self, acls: &[Acl]) -> Result<(), ClientError> {
        for acls in acls.chunks(ACLS_PER_REQUEST) {
            let request = CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect());
            self.repeat(self.deadline(), |attempt| {
                let mut results =
                    self.ask(attempt, controller(&attempt.metadata), &request)?.results.into_iter();
                acls.iter().try_for_each(|acl| {
                    let result = results.next().ok_or_else(unanswered)?;
                    check_explained(result.error_code, result.error_message.as_deref())
                        .map_err(|error| error.in_request(CreateAclsRequest::NAME, Some(acl)))
                })
            })?;
        }
        Ok(())
    }
}

fn acls_in(answer: DescribeAclsResponse) -> Result<Option<Vec<Acl>>, ClientError> {
    if answer.error_code == SECURITY_DISABLED {
        return Ok(None);
    }
    check_explained(answer.error_code, answer.error_message.as_deref())?;
    let mut acls = Vec::new();
    for resource in answer.resources {
        acls.extend(resource.acls.iter().map(|entry| Acl {
            permission: entry.permission_type,
            resource: resource.resource_type,
            pattern: resource.pattern_type,
            name: resource.resource_name.to_string(),
            principal: entry.principal.to_string(),
            host: entry.host.to_string(),
            operation: entry.operation,
        }));
    }
    acls.sort_unstable();
    Ok(Some(acls))
}

fn creation(acl: &Acl) -> AclCreation {
    AclCreation::default()
        .with_permission_type(acl.permission)
        .with_resource_type(acl.resource)
        .with_resource_pattern_type(acl.pattern)
        .with_resource_name(acl.name.clone().into())
        .with_principal(acl.principal.clone().into())
        .with_host(acl.host.clone().into())
        .with_operation(acl.operation)
}
