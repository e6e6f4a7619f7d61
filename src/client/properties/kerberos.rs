//! The settings of `GSSAPI`, with the options of Java's `Krb5LoginModule` and the keys of librdkafka.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use super::keys::{Keys, value};
use crate::client::security::Sasl;
use crate::client::settings::SettingsError;
use crate::net::kerberos::{Kerberos, Tickets};
use crate::net::secret::SecretFile;

const SERVICE: &str = "sasl.kerberos.service.name";
const KEYTAB: &str = "sasl.kerberos.keytab";
const KINIT: &str = "sasl.kerberos.kinit.cmd";

pub(super) fn login(keys: &Keys<'_>) -> Result<Sasl, SettingsError> {
    let service = keys.first_of(&["serviceName"], &[SERVICE]).unwrap_or("kafka");
    if keys.get(SERVICE).is_some_and(|other| other != service) {
        return Err(value(SERVICE, "it differs from serviceName in the login module"));
    }
    let tickets = tickets(keys)?;
    if keys.get(KINIT).is_some() && matches!(tickets, Tickets::Cache(_)) {
        tracing::warn!(
            "{KINIT} is ignored, since a client configuration may not start a program. topicfs uses your existing Kerberos ticket"
        );
    }
    let principal = keys.first_of(&["principal"], &["sasl.kerberos.principal"]);
    let user = Kerberos::new(principal.map(str::to_owned), tickets)
        .map_err(|reason| value("sasl.mechanism", format!("GSSAPI: {reason}")))?;
    Ok(Sasl::Kerberos { user: Arc::new(user), service: service.to_owned() })
}

fn tickets(keys: &Keys<'_>) -> Result<Tickets, SettingsError> {
    let is_on = |option| keys.option(option).is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
    let file = |options, names| {
        keys.find_with(options, names).map(|found| found.file_at(found.value.trim_start_matches("FILE:")))
    };
    let keytab = match is_on("useKeyTab") {
        true => file(&["keyTab"], &[KEYTAB])
            .or_else(|| Some(SecretFile::new(KEYTAB, "/etc/krb5.keytab", Path::new("")))),
        false => file(&[], &[KEYTAB]),
    };
    match keytab.as_ref().map(|keytab| keytab.read().map(|_| keytab)) {
        Some(Ok(keytab)) => Ok(Tickets::Keytab(name_for_library(keytab))),
        // The library would only say that it has found no ticket.
        Some(Err(reason)) if !is_on("useTicketCache") => Err(value(KEYTAB, reason)),
        Some(Err(_)) | None => Ok(Tickets::Cache(file(&["ticketCache"], &[]).as_ref().map(name_for_library))),
    }
}

/// The path is absolute, since a mount in the background leaves its working directory.
fn name_for_library(file: &SecretFile) -> CString {
    let path = std::path::absolute(&file.path).unwrap_or_default();
    CString::new([b"FILE:", path.as_os_str().as_bytes()].concat()).unwrap_or_default()
}
