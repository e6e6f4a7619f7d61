//! AWS credentials, from the usual chain of the library `reqsign`, and signatures with them.
//!
//! Requests for credentials never take a tunnel. Behind it, the address of the instance's metadata would lead to the
//! credentials of another machine.

mod process;
mod profiles;
mod services;
mod signature;

use std::time::{Duration, Instant, SystemTime};

use futures_executor::block_on;
pub(crate) use reqsign_aws_v4::Credential;
use reqsign_aws_v4::{
    AssumeRoleCredentialProvider, DefaultCredentialProvider, RequestSigner, SharedConfig,
    StaticCredentialProvider,
};
use reqsign_core::{Context, ErrorKind, ProvideCredential, SignRequest, Signer};
use ureq::http::request::Parts;

use super::renewed::Renewed;
use super::retry::{Contact, Failure};
use super::secret::Secret;
pub(in crate::net) use profiles::variable;
use profiles::{Profiles, Section};
use services::Services;
pub(in crate::net) use signature::RESERVED;
pub(crate) use signature::{Request, presign, query};

/// Servers refuse credentials that are about to expire.
const RENEW_EARLY: Duration = Duration::from_secs(300);

/// The user's choice of credentials, and the current ones.
#[derive(Debug)]
pub(crate) struct Credentials {
    /// If it is set, only this profile is used.
    profile: Option<String>,
    role: Option<Role>,
    current: Renewed<Credential>,
}

/// A role to assume.
#[derive(Debug)]
pub(crate) struct Role {
    pub(crate) arn: String,
    /// It is part of the principal, and a broker refuses a second login with another one. So it must not change.
    pub(crate) session_name: String,
    pub(crate) external_id: Option<Secret>,
    pub(crate) sts_region: Option<String>,
    /// Credentials for the request to STS, in place of the chain.
    pub(crate) keys: Option<Credential>,
}

impl Credentials {
    pub(crate) fn new(profile: Option<String>, role: Option<Role>) -> Self {
        Self { profile, role, current: Renewed::with_margin(RENEW_EARLY) }
    }

    /// Returns credentials that are valid for some more minutes, if their issuer has such.
    pub(crate) fn get(&self, deadline: Instant) -> Result<Credential, Failure<String>> {
        self.current.get(deadline, |contact| {
            let services = Services::new(deadline, contact);
            let mut credential = match self.role.as_ref().and_then(|role| role.keys.clone()) {
                Some(keys) => keys,
                None => self.find(&services)?,
            };
            if let Some(role) = &self.role {
                credential = role.assume(&credential, &services)?;
            }
            let left = |end: SystemTime| end.duration_since(SystemTime::now()).unwrap_or_default();
            let lifetime = credential.expires_in.map(|end| left(end.as_system_time()));
            Ok((credential, lifetime))
        })
    }

    /// Returns the region of the environment or of the profile.
    pub(crate) fn region(&self) -> Option<String> {
        let config = self.profile.iter().fold(SharedConfig::new(), SharedConfig::with_profile);
        block_on(config.resolve_region(&offline())).ok().flatten()
    }

    /// Returns the region of the environment or of the profile, and all profiles.
    ///
    /// # Errors
    /// If a file of the profile is malformed. Ignoring it could send requests to another server.
    pub(super) fn region_and_profiles(&self) -> Result<(Option<String>, Profiles), String> {
        let profiles = Profiles::load(self.profile.as_deref())?;
        let config = self.profile.iter().fold(SharedConfig::new(), SharedConfig::with_profile);
        let profile = block_on(config.load(&offline()));
        let profile = profile.map_err(|_| "AWS's file `config` or `credentials` is malformed")?;
        Ok((profile.region().map(str::to_owned), profiles))
    }

    /// Asks the first source that is set up. If it fails, no later one is asked: its credentials would be somebody else's.
    fn find(&self, services: &Services) -> Result<Credential, Failure<String>> {
        let is_set = |name| variable(name).is_some();
        let profiles = Profiles::load(self.profile.as_deref()).map_err(Failure::lasting)?;
        let has_web_identity = is_set("AWS_WEB_IDENTITY_TOKEN_FILE") && is_set("AWS_ROLE_ARN");
        if self.profile.is_none() && is_set("AWS_ACCESS_KEY_ID") && is_set("AWS_SECRET_ACCESS_KEY") {
            profiles.warn_if_missing();
        } else {
            profiles.check_exists().map_err(Failure::lasting)?;
            if let Some((command, roles)) =
                profiles.process().filter(|(_, roles)| !roles.is_empty() || !has_web_identity)
            {
                let own = process::run(command, services.deadline);
                let own =
                    own.map_err(|cause| services.contact.judge(format!("credential_process: {cause}")))?;
                return roles
                    .iter()
                    .try_fold(own, |own, role| Role::of(role, self.region()).assume(&own, services));
            }
        }
        let chain = DefaultCredentialProvider::builder();
        let chain = match &self.profile {
            Some(profile) => chain.with_profile(profile).no_env().no_ecs().no_imds(),
            None if has_web_identity => chain.no_ecs().no_imds(),
            None if is_set("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
                || is_set("AWS_CONTAINER_CREDENTIALS_FULL_URI") =>
            {
                chain.no_imds()
            }
            None => chain,
        };
        let found = block_on(chain.no_process().build().provide_credential(&services.context()));
        explain(found, services.failure())
    }
}

impl Role {
    fn of(profile: &Section, sts_region: Option<String>) -> Self {
        Self {
            arn: profile.get("role_arn").cloned().unwrap_or_default(),
            session_name: profile.get("role_session_name").map_or("topicfs", String::as_str).to_owned(),
            external_id: profile.get("external_id").map(Secret::new),
            sts_region,
            keys: None,
        }
    }

    fn assume(&self, own: &Credential, services: &Services) -> Result<Credential, Failure<String>> {
        /// The region in which requests to the global endpoint of STS are signed.
        const GLOBAL: &str = "us-east-1";
        let context = services.context();
        let mut keys = StaticCredentialProvider::new(&own.access_key_id, &own.secret_access_key);
        if let Some(token) = &own.session_token {
            keys = keys.with_session_token(token);
        }
        let signer = RequestSigner::new("sts", self.sts_region.as_deref().unwrap_or(GLOBAL));
        let mut role =
            AssumeRoleCredentialProvider::new(self.arn.clone(), Signer::new(context.clone(), keys, signer))
                .with_role_session_name(self.session_name.clone());
        if let Some(id) = &self.external_id {
            role = role.with_external_id(id.reveal().to_owned());
        }
        if let Some(region) = &self.sts_region {
            role = role.with_region(region.clone()).with_regional_sts_endpoint();
        }
        let found = block_on(role.provide_credential(&context));
        explain(found, services.failure())
    }
}

/// Adds the headers of Signature Version 4 to a request without a body.
pub(super) fn sign_for_s3(
    request: &mut Parts,
    credential: &Credential,
    region: &str,
) -> Result<(), Failure<String>> {
    let context = offline();
    let signed =
        block_on(RequestSigner::new("s3", region).sign_request(&context, request, Some(credential), None));
    let reason = "they have expired, or have a character that HTTP doesn't allow";
    signed.map_err(|_| Failure::lasting(reason.to_owned()))
}

/// Returns the services for work that sends no request.
fn offline() -> Context {
    Services::new(Instant::now(), Contact::First).context()
}

/// The chain hides most failures, and its other messages may quote an answer. So `failure`, which is ours, comes first.
fn explain(
    found: reqsign_core::Result<Option<Credential>>,
    failure: Option<Failure<String>>,
) -> Result<Credential, Failure<String>> {
    const REMEDY: &str = "set AWS_PROFILE or AWS_ACCESS_KEY_ID, or log in with `aws sso login`";
    let reason = match (found, failure) {
        (Ok(Some(credential)), _) => return Ok(credential),
        (_, Some(failure)) if failure.is_passing() => return Err(failure),
        (_, Some(failure)) => format!("{}; {REMEDY}", failure.error),
        (Err(error), None) if error.kind() == ErrorKind::ConfigInvalid => error.to_string(),
        (Err(_), None) => format!("they are invalid or have expired; {REMEDY}"),
        (Ok(None), None) => format!("none were found; {REMEDY}"),
    };
    Err(Failure::lasting(reason))
}
