//! Amazon MSK's logins with IAM. Both mechanisms carry a presigned request to connect.

use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use crate::client::error::{ClientError, ErrorKind};
use crate::net::aws::{self, Credentials, Request};
use crate::net::secret::Secret;

const USER_AGENT: &str = concat!("topicfs/", env!("CARGO_PKG_VERSION"));

/// Returns the message of `AWS_MSK_IAM` for the broker with this name: the parameters of the request, as JSON.
pub(super) fn message(
    credentials: &Credentials,
    broker: &str,
    deadline: Instant,
) -> Result<Secret, ClientError> {
    let mut parameters = presign(credentials, broker, &region(credentials, broker)?, deadline)?;
    let others = [("version", "2020_10_22"), ("host", broker), ("user-agent", USER_AGENT)];
    parameters.extend(others.map(|(name, value)| (name, value.to_owned())));
    let members = parameters.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value.into()));
    Ok(Secret::new(Value::Object(Map::from_iter(members)).to_string()))
}

/// Returns a token for `OAUTHBEARER`: the URL of the request, in base64.
pub(super) fn token(
    credentials: &Credentials,
    broker: &str,
    deadline: Instant,
) -> Result<Secret, ClientError> {
    let region = region(credentials, broker)?;
    let host = format!("kafka.{region}.amazonaws.com");
    let mut parameters = presign(credentials, &host, &region, deadline)?;
    parameters.push(("User-Agent", USER_AGENT.to_owned()));
    Ok(Secret::new(URL_SAFE_NO_PAD.encode(format!("https://{host}/?{}", aws::query(&parameters)))))
}

fn presign(
    credentials: &Credentials,
    host: &str,
    region: &str,
    deadline: Instant,
) -> Result<Vec<(&'static str, String)>, ClientError> {
    let credential =
        credentials.get(deadline).map_err(|failure| ClientError::of_issuer("AWS credentials", &failure))?;
    let request =
        Request { host, region, service: "kafka-cluster", action: "kafka-cluster:Connect", lifetime_s: 900 };
    Ok(aws::presign(request, &credential, jiff::Timestamp::now()))
}

/// Takes the region from a name such as `b-1.demo.c2.kafka.eu-west-1.amazonaws.com`, or else from AWS's configuration.
fn region(credentials: &Credentials, broker: &str) -> Result<String, ClientError> {
    let mut labels = broker.rsplit('.').skip_while(|label| *label != "amazonaws");
    let named = labels.nth(1).filter(|_| labels.next().is_some_and(|service| service.starts_with("kafka")));
    let unknown = "the broker's name has no AWS region; set AWS_REGION";
    let region = named.map(str::to_owned).or_else(|| credentials.region());
    region.ok_or_else(|| ClientError::new(ErrorKind::Authentication, unknown))
}
