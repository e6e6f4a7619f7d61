//! Reads the parts of AWS's files `config` and `credentials` that `reqsign` leaves out. The rules are those of boto3.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Once;

use crate::format::unicode;

/// No sound chain of roles is longer. The limit ends circles.
const MAX_ROLES: usize = 16;

/// The values of a section. A nested one has a key such as `s3.endpoint_url`.
pub(super) type Section = HashMap<String, String>;

/// Both files, and the user's choice of a profile. It has no `Debug`, which would print keys.
pub(in crate::net) struct Profiles {
    chosen: String,
    /// By names such as `profile default` and `services minio`.
    sections: HashMap<String, Section>,
}

/// Returns a variable of the environment. An empty one is not set.
pub(in crate::net) fn variable(name: &str) -> Option<String> {
    match std::env::var(name).ok().filter(|value| !value.is_empty()) {
        None if name == "AWS_PROFILE" => variable("AWS_DEFAULT_PROFILE"),
        value => value,
    }
}

/// Returns the paths of `config` and `credentials`.
pub(super) fn paths() -> [Option<PathBuf>; 2] {
    [("AWS_CONFIG_FILE", "~/.aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")].map(
        |(name, default)| {
            let path = variable(name).unwrap_or_else(|| default.to_owned());
            match path.strip_prefix("~/") {
                Some(rest) => Some(Path::new(&variable("HOME")?).join(rest)),
                None => Some(PathBuf::from(path)),
            }
        },
    )
}

impl Profiles {
    /// `chosen` overrides `AWS_PROFILE`. Fails for malformed text. A file that can't be read counts as empty.
    pub(super) fn load(chosen: Option<&str>) -> Result<Self, String> {
        let read = |path: PathBuf| {
            let bytes = std::fs::read(&path).unwrap_or_default();
            unicode::decode(&bytes).map_err(|error| format!("{}: {error}", path.display()))
        };
        let [config, credentials] = paths().map(|path| path.map_or(Ok(String::new()), read));
        let of_environment = variable("AWS_PROFILE");
        Ok(Self::parse(chosen.or(of_environment.as_deref()).unwrap_or("default"), &config?, &credentials?))
    }

    fn parse(chosen: &str, config: &str, credentials: &str) -> Self {
        let mut sections: HashMap<String, Section> = HashMap::new();
        for (name, section) in sections_of(config) {
            let words = shlex::split(name).unwrap_or_default().join(" ");
            let name = if words == "default" { "profile default".to_owned() } else { words };
            sections.entry(name).or_default().extend(section);
        }
        for (name, section) in sections_of(credentials) {
            sections.entry(format!("profile {name}")).or_default().extend(section);
        }
        Self { chosen: chosen.to_owned(), sections }
    }

    /// Fails if the user has named a profile that neither file has.
    pub(super) fn check_exists(&self) -> Result<(), String> {
        if self.chosen == "default" || self.profile(&self.chosen).is_some() {
            return Ok(());
        }
        Err(format!(
            "AWS's files `config` and `credentials` have no profile {:?}; check its name and AWS_PROFILE",
            self.chosen
        ))
    }

    /// Like [`Self::check_exists`], for a user who needs no credentials of a profile.
    pub(in crate::net) fn warn_if_missing(&self) {
        static WARNED: Once = Once::new();
        if let Err(message) = self.check_exists() {
            WARNED.call_once(|| tracing::warn!("{message}. topicfs continues without a profile"));
        }
    }

    /// Returns the URL of S3 that the environment or the profile names.
    pub(in crate::net) fn s3_endpoint(
        &self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<String>, String> {
        let own = |key: &str| self.profile(&self.chosen)?.get(key).cloned();
        let is_ignored = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")
            .or_else(|| own("ignore_configured_endpoint_urls"));
        if is_ignored.is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        if let Some(url) = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL")) {
            return Ok(Some(url));
        }
        let services = own("services").map(|name| {
            let missing = || {
                format!(
                    "the AWS profile {:?} needs the section [services {name}], which is missing",
                    self.chosen
                )
            };
            self.sections.get(&format!("services {name}")).ok_or_else(missing)
        });
        let of_services = services.transpose()?.and_then(|services| services.get("s3.endpoint_url").cloned());
        // The last form is that of a plug-in for AWS's CLI, which the manuals of other stores recommend.
        Ok(of_services.or_else(|| own("endpoint_url")).or_else(|| own("s3.endpoint_url")))
    }

    /// Returns the `credential_process` that the profile depends on, and the profiles of the roles to assume after it, in their order.
    pub(super) fn process(&self) -> Option<(&str, Vec<&Section>)> {
        let mut profile = self.profile(&self.chosen)?;
        let mut roles = Vec::new();
        while profile.contains_key("role_arn") {
            roles.insert(0, profile);
            profile = self.profile(profile.get("source_profile")?).filter(|_| roles.len() <= MAX_ROLES)?;
        }
        // `reqsign` takes these before a program.
        let has_other_login =
            ["aws_access_key_id", "sso_role_name"].iter().any(|key| profile.contains_key(*key));
        Some((profile.get("credential_process").filter(|_| !has_other_login)?, roles))
    }

    fn profile(&self, name: &str) -> Option<&Section> {
        self.sections.get(&format!("profile {name}"))
    }
}

/// Splits as Python's `configparser` does: a line continues the key before it if it is indented further.
/// Returns each line that is no comment, trimmed, and whether it continues a key.
fn lines_of(text: &str) -> impl Iterator<Item = (&str, bool)> {
    let mut key_indent = None;
    text.lines().filter_map(move |whole| {
        let line = Some(whole.trim()).filter(|line| !line.is_empty() && !line.starts_with(['#', ';']))?;
        let indent = whole.len() - whole.trim_start().len();
        let is_header = name_of_section(line).is_some();
        let continues = !is_header && key_indent.is_some_and(|own| indent > own);
        if !continues {
            key_indent = (!is_header).then_some(indent);
        }
        Some((line, continues))
    })
}

fn name_of_section(line: &str) -> Option<&str> {
    Some(line.strip_prefix('[')?.split_once(']')?.0.trim())
}

fn pair_of(line: &str) -> Option<(String, String)> {
    let (key, value) = line.split_once(['=', ':'])?;
    Some((key.trim().to_ascii_lowercase(), value.trim().to_owned()))
}

fn sections_of(text: &str) -> Vec<(&str, Section)> {
    let mut sections: Vec<(&str, Section)> = Vec::new();
    let mut outer = String::new();
    for (line, continues) in lines_of(text) {
        if let Some(name) = name_of_section(line) {
            sections.push((name, Section::new()));
            continue;
        }
        let Some((_, section)) = sections.last_mut() else { continue };
        if continues {
            section.extend(pair_of(line).map(|(key, value)| (format!("{outer}.{key}"), value)));
            section.entry(outer.clone()).or_default().extend([" ", line]);
        } else {
            outer = pair_of(line).map_or_default(|(key, _)| key);
            section.extend(pair_of(line).filter(|(_, value)| !value.is_empty()));
        }
    }
    sections
}

/// Rewrites a file for `reqsign`, which refuses indented keys and `key: value`. A malformed line stays malformed.
pub(super) fn in_strict_syntax(text: &str) -> String {
    let rewrite = |(line, continues): (&str, bool)| match pair_of(line) {
        _ if continues => format!(" {line}\n"),
        Some((key, value)) if name_of_section(line).is_none() => format!("{key} = {value}\n"),
        _ => format!("{line}\n"),
    };
    lines_of(text).map(rewrite).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_specific_endpoint_counts() {
        let config = "[default]\r\nendpoint_url = general\r\n\
                      [profile \"two words\"] # note\n  services = own\n  endpoint_url = general\n\
                      [profile other]\nservices = sts\nendpoint_url = general\n\
                      [profile off]\nservices = own\nignore_configured_endpoint_urls = True\n\
                      [profile typo]\nservices = onw\n\
                      [services own]\nsts =\n\tendpoint_url = sts\n\ns3 =\n# note\n\tendpoint_url = specific\n\
                      [services sts]\nsts =\n endpoint_url = sts\n";
        let endpoint = |name, set: &str| {
            Profiles::parse(name, config, "").s3_endpoint(|name| (name == set).then(|| "variable".to_owned()))
        };
        for (name, set, expected) in [
            ("default", "", Some("general")),
            ("two words", "", Some("specific")),
            ("two words", "AWS_ENDPOINT_URL", Some("variable")),
            ("other", "", Some("general")),
            ("off", "AWS_ENDPOINT_URL_S3", None),
        ] {
            assert_eq!(endpoint(name, set).unwrap().as_deref(), expected, "{name}");
        }
        assert!(endpoint("typo", "").unwrap_err().contains("[services onw]"));
    }
}
