//! AWS credentials, from the usual chain of the library `reqsign`, and signatures with them.
//!
//! Requests for credentials never take a tunnel. Behind it, the address of the instance's metadata would lead to the
//! credentials of another machine.

mod services;
mod signature;

use std::io;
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
use super::secret::Secret;
use services::Services;
pub(in crate::net) use signature::RESERVED;
pub(crate) use signature::{Request, presign, query};

/// Servers refuse credentials that are about to expire.
const RENEW_EARLY: Duration = Duration::from_secs(300);

/// The user's choice of credentials, and the current ones.
#[derive(Debug, Default)]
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

/// There are no credentials.
#[derive(Debug)]
pub(crate) struct AwsError {
    pub(crate) reason: String,
    /// Whether another attempt may succeed.
    pub(crate) is_passing: bool,
}

impl Credentials {
    pub(crate) fn new(profile: Option<String>, role: Option<Role>) -> Self {
        Self { profile, role, current: Renewed::default() }
    }

    /// Returns credentials that are valid for some more minutes, if their issuer has such.
    pub(crate) fn get(&self, deadline: Instant) -> Result<Credential, AwsError> {
        let renew = || {
            let services = Services::new(deadline);
            let found = block_on(self.request(&services.context()));
            let credential = explain(found, services.failure())?;
            let left =
                |end: SystemTime| end.duration_since(SystemTime::now() + RENEW_EARLY).unwrap_or_default();
            let lifetime = credential.expires_in.map(|end| left(end.as_system_time()));
            Ok((credential, lifetime))
        };
        let timed_out = || AwsError { reason: io::ErrorKind::TimedOut.to_string(), is_passing: true };
        self.current.get(deadline, renew).ok_or_else(timed_out)?
    }

    /// Returns the region of the environment or of the profile.
    pub(crate) fn region(&self) -> Option<String> {
        let config = self.profile.iter().fold(SharedConfig::new(), SharedConfig::with_profile);
        block_on(config.resolve_region(&Services::new(Instant::now()).context())).ok().flatten()
    }

    /// Returns the region and the endpoint of the environment or of the profile.
    ///
    /// # Errors
    /// If a file of the profile is malformed. Ignoring it could send requests to another server.
    pub(super) fn region_and_endpoint(&self) -> Result<(Option<String>, Option<String>), &'static str> {
        let config = self.profile.iter().fold(SharedConfig::new(), SharedConfig::with_profile);
        let profile = block_on(config.load(&Services::new(Instant::now()).context()));
        let profile = profile.map_err(|_| "AWS's file `config` or `credentials` is malformed")?;
        Ok((profile.region().map(str::to_owned), profile.endpoint_url().map(str::to_owned)))
    }

    async fn request(&self, context: &Context) -> reqsign_core::Result<Option<Credential>> {
        let chain = DefaultCredentialProvider::builder();
        let chain = match &self.profile {
            Some(profile) => chain.with_profile(profile).no_env().no_ecs().no_imds(),
            None => chain,
        };
        let own = match self.role.as_ref().and_then(|role| role.keys.clone()) {
            Some(keys) => Some(keys),
            None => chain.build().provide_credential(context).await?,
        };
        match (own, &self.role) {
            (Some(own), Some(role)) => role.assume(&own, context).await,
            (own, _) => Ok(own),
        }
    }
}

impl Role {
    async fn assume(&self, own: &Credential, context: &Context) -> reqsign_core::Result<Option<Credential>> {
        /// The region in which requests to the global endpoint of STS are signed.
        const GLOBAL: &str = "us-east-1";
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
        role.provide_credential(context).await
    }
}

/// Adds the headers of Signature Version 4 to a request without a body.
pub(super) fn sign_for_s3(
    request: &mut Parts,
    credential: &Credential,
    region: &str,
) -> Result<(), AwsError> {
    let context = Services::new(Instant::now()).context();
    let signed =
        block_on(RequestSigner::new("s3", region).sign_request(&context, request, Some(credential), None));
    let reason = "they have expired, or have a character that HTTP doesn't allow";
    signed.map_err(|_| AwsError { reason: reason.to_owned(), is_passing: false })
}

/// The chain hides most failures, and its other messages may quote an answer. So `failure`, which is ours, comes first.
fn explain(
    found: reqsign_core::Result<Option<Credential>>,
    failure: Option<AwsError>,
) -> Result<Credential, AwsError> {
    const REMEDY: &str = "set AWS_PROFILE or AWS_ACCESS_KEY_ID, or log in with `aws sso login`";
    let reason = match (found, failure) {
        (Ok(Some(credential)), _) => return Ok(credential),
        (_, Some(failure)) => {
            return Err(AwsError { reason: format!("{}; {REMEDY}", failure.reason), ..failure });
        }
        (Err(error), None) if error.kind() == ErrorKind::ConfigInvalid => error.to_string(),
        (Err(_), None) => format!("they are invalid or have expired; {REMEDY}"),
        (Ok(None), None) => format!("there are none; {REMEDY}"),
    };
    Err(AwsError { reason, is_passing: false })
}
