//! Names the settings of a topic that a cluster refuses. Managed services allow few, and their errors often name none.

use crate::client::{ClientError, ErrorCode};

/// `INVALID_CONFIG`, `INVALID_REQUEST` and `POLICY_VIOLATION`.
const REFUSALS: [ErrorCode; 3] = [ErrorCode(40), ErrorCode(42), ErrorCode(44)];

/// Adds the refused settings to the error of a request with `configs`. `validate` asks about some of them, and changes nothing.
pub(super) fn explain(
    error: ClientError,
    configs: &[(&str, &str)],
    validate: impl Fn(&[(&str, &str)]) -> Result<(), ClientError>,
) -> ClientError {
    if !is_refusal(&error) || configs.is_empty() || validate(&[]).is_err() {
        return error;
    }
    let refused = configs.iter().filter(|config| validate(&[**config]).as_ref().is_err_and(is_refusal));
    let (settings, options): (Vec<_>, Vec<_>) =
        refused.map(|(name, value)| (format!("{name}={value}"), format!("omit_config={name}"))).unzip();
    if settings.is_empty() {
        let names: Vec<_> = configs.iter().map(|(name, _)| *name).collect();
        return error.with_advice(&format!(
            "The request sets {}; -o omit_config=NAME leaves one out",
            names.join(", ")
        ));
    }
    error.with_advice(&format!(
        "The destination refuses {}; -o {} takes its default instead",
        settings.join(", "),
        options.join(",")
    ))
}

/// Whether the cluster has turned a request down for its content.
pub(super) fn is_refusal(error: &ClientError) -> bool {
    error.code().is_some_and(|code| REFUSALS.contains(&code))
}
