//! Presigns `GET /` by Signature Version 4.
//!
//! `reqsign` presigns only with `UNSIGNED-PAYLOAD`, as S3 does. Amazon MSK expects the hash of an empty body.

use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::{digest, hmac};

use super::Credential;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The characters that are escaped in a query, and in a part of a path.
pub(in crate::net) const RESERVED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A request without a body, whose only header is `host`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request<'a> {
    pub(crate) host: &'a str,
    pub(crate) region: &'a str,
    pub(crate) service: &'a str,
    pub(crate) action: &'a str,
    pub(crate) lifetime_s: u32,
}

/// Returns the parameters of the query, unescaped. The signature comes last.
pub(crate) fn presign(
    request: Request<'_>,
    credential: &Credential,
    now: Timestamp,
) -> Vec<(&'static str, String)> {
    let (time, day) = (now.strftime("%Y%m%dT%H%M%SZ").to_string(), now.strftime("%Y%m%d").to_string());
    let scope_parts = [&day, request.region, request.service, "aws4_request"];
    let scope = scope_parts.join("/");
    // They are signed in alphabetical order.
    let mut parameters = vec![
        ("Action", request.action.to_owned()),
        ("X-Amz-Algorithm", ALGORITHM.to_owned()),
        ("X-Amz-Credential", format!("{}/{scope}", credential.access_key_id)),
        ("X-Amz-Date", time.clone()),
        ("X-Amz-Expires", request.lifetime_s.to_string()),
    ];
    parameters.extend(credential.session_token.clone().map(|token| ("X-Amz-Security-Token", token)));
    parameters.push(("X-Amz-SignedHeaders", "host".to_owned()));
    let canonical = format!("GET\n/\n{}\nhost:{}\n\nhost\n{}", query(&parameters), request.host, sha256(""));
    let text = format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256(&canonical));
    let sign = |key: Vec<u8>, part: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
    };
    let key =
        scope_parts.into_iter().fold(format!("AWS4{}", credential.secret_access_key).into_bytes(), sign);
    parameters.push(("X-Amz-Signature", hex::encode(sign(key, &text))));
    parameters
}

/// Joins parameters to the query of a URL.
pub(crate) fn query(parameters: &[(&str, String)]) -> String {
    let pairs =
        parameters.iter().map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, RESERVED)));
    pairs.collect::<Vec<_>>().join("&")
}

fn sha256(text: &str) -> String {
    hex::encode(digest::digest(&digest::SHA256, text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_equal_those_of_the_libraries_of_aws() {
        let credential = Credential {
            access_key_id: "AKIDTEST".to_owned(),
            secret_access_key: "secret/test+key".to_owned(),
            session_token: Some("tok/en+=".to_owned()),
            expires_in: None,
        };
        let signature = |host, time: &str| {
            let (service, action) = ("kafka-cluster", "kafka-cluster:Connect");
            let request = Request { host, region: "eu-west-1", service, action, lifetime_s: 900 };
            presign(request, &credential, time.parse().unwrap()).pop().unwrap().1
        };
        assert_eq!(
            signature("b-1.demo.abc123.c2.kafka.eu-west-1.amazonaws.com", "2026-12-25T21:53:06Z"),
            "2f6b2375e697d11fc53fe2dcfda49b09fcbe35ae2f608b0693ce7adac5fe7773"
        );
        assert_eq!(
            signature("kafka.eu-west-1.amazonaws.com", "2026-12-25T21:53:08Z"),
            "d0eb202973e377f81873f0a6c4b1a4dba337f928edb9790b0368c06dac971694"
        );
    }
}
