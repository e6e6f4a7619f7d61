//! Explains a first connection that fails because `security.protocol` is wrong.
//!
//! A broker just closes such a connection. So the client finds out what the listener speaks, on connections that carry
//! no credentials.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::connection::Connection;
use super::context::Context;
use super::error::{ClientError, ErrorCode, ErrorKind};
use crate::net::tls::{Check, TlsSettings};

/// The most time for each of the two connections. A listener that doesn't understand one may stay silent.
const PATIENCE: Duration = Duration::from_secs(10);

/// Returns a better error if the listener that has caused `error` has another protocol than the settings.
pub(super) fn explain(error: &ClientError, context: &Arc<Context>) -> Option<ClientError> {
    let address = error.broker().filter(|address| context.has_connected(address))?;
    if error.kind() == ErrorKind::TimedOut
        || error.code().is_some_and(|code| code != ErrorCode::ILLEGAL_SASL_STATE)
    {
        return None;
    }
    let security = &context.settings.security;
    let own = (security.tls.is_some(), security.sasl.is_some());
    let (has_tls, mechanisms) = [own.0, !own.0].into_iter().find_map(|has_tls| {
        let unchecked = || TlsSettings { check: Check::Nothing, ..TlsSettings::default() }.config().ok();
        let tls = if has_tls { Some(security.tls.clone().or_else(unchecked)?) } else { None };
        let deadline = Instant::now() + PATIENCE.min(context.settings.timeout);
        let connection = Connection::greet(address, tls.as_ref(), context.clone(), deadline);
        Some((has_tls, connection.and_then(Connection::sasl_mechanisms).ok()?))
    })?;
    let found = (has_tls, mechanisms.is_some());
    let remedy = match (mechanisms, has_tls) {
        (Some(mechanisms), _) if !own.1 => {
            format!(", a sasl.mechanism of {} and credentials", mechanisms.join(", "))
        }
        (_, false) if own.0 => " if this network needs no encryption, or use the port with TLS".to_owned(),
        _ => String::new(),
    };
    let ((own_name, _), (name, needs)) = (protocol(own), protocol(found));
    let reason = format!(
        "the listener expects {needs}, but security.protocol is {own_name}. Set security.protocol={name}{remedy}"
    );
    (found != own).then(|| ClientError::new(ErrorKind::Authentication, reason).at_broker(address))
}

/// The name and a description of the protocol with or without TLS, and with or without SASL.
const fn protocol((has_tls, has_sasl): (bool, bool)) -> (&'static str, &'static str) {
    match (has_tls, has_sasl) {
        (false, false) => ("PLAINTEXT", "neither TLS nor SASL"),
        (true, false) => ("SSL", "TLS without SASL"),
        (false, true) => ("SASL_PLAINTEXT", "SASL without TLS"),
        (true, true) => ("SASL_SSL", "TLS and SASL"),
    }
}
