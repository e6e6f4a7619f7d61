//! The messages of `GSSAPI` (RFC 4752). Kerberos only proves who both sides are: Kafka signs and encrypts nothing with it later.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;

use crate::client::error::{ClientError, ErrorKind};
use crate::net::kerberos::{GssError, Kerberos, Service};

/// The bit for "no security layer", and a largest message of 0 bytes.
const NO_LAYER: [u8; 4] = [1, 0, 0, 0];
/// A broker says "invalid credentials" for each of these causes.
const ADVICE: &str = "Check that the clocks agree, that the broker's keytab is current, and that the host name is that of its principal";

/// Logs in at a broker. `send` sends a message and returns the answer.
pub(super) fn exchange(
    user: &Arc<Kerberos>,
    service: Service,
    deadline: Instant,
    mut send: impl FnMut(Vec<u8>) -> Result<Bytes, ClientError>,
) -> Result<(), ClientError> {
    let refused = |reason: &str| ClientError::new(ErrorKind::Authentication, format!("Kerberos: {reason}"));
    let failed = |error: GssError| refused(&error.text);
    let mut send = |message| {
        send(message).map_err(|error| if error.code().is_some() { error.with_advice(ADVICE) } else { error })
    };
    let (mut session, mut message) =
        user.begin(service, deadline).map_err(|failure| ClientError::of_issuer("Kerberos", &failure))?;
    while !session.is_established {
        message = session.step(&send(message)?).map_err(failed)?;
    }
    let offer = session.verify(&send(message)?).map_err(failed)?;
    if offer.first().is_none_or(|layers| layers & NO_LAYER[0] == 0) {
        return Err(refused("the broker demands a security layer, which Kafka's protocol doesn't have"));
    }
    send(session.sign(&NO_LAYER).map_err(failed)?).map(drop)
}
