//! Chooses the proxy for a URL by `https_proxy`, `http_proxy` and `no_proxy`.
//!
//! `ureq` reads these variables too, but it ignores the URL's scheme, sends loopback traffic to the proxy, and doesn't
//! apply `no_proxy=example.com` to `login.example.com`.

use std::net::IpAddr;

use super::secret::Secret;

/// Loopback, and the link-local addresses at which clouds hand out credentials. A proxy would reach its own.
const NEVER_PROXIED: [&str; 5] = ["localhost", "127.0.0.0/8", "::1", "169.254.0.0/16", "fd00:ec2::/32"];

/// A proxy from the environment.
#[derive(Debug)]
pub(super) struct ProxySetting {
    /// The name of the variable, for messages.
    pub(super) variable: &'static str,
    /// It may contain a password.
    pub(super) url: Secret,
}

impl ProxySetting {
    /// Returns `None` if `host` is reached directly. `environment` returns the value of a variable.
    pub(super) fn for_host(
        scheme: &str,
        host: &str,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Option<Self> {
        let get = |name: &str| {
            [name, &name.to_ascii_uppercase()]
                .into_iter()
                .filter_map(&environment)
                .find(|value| !value.is_empty())
        };
        let host = host.to_ascii_lowercase();
        let exceptions = get("no_proxy").unwrap_or_default().to_ascii_lowercase();
        let mut exceptions = NEVER_PROXIED.into_iter().chain(exceptions.split([',', ' ']));
        if exceptions.any(|exception| covers(exception, &host)) {
            return None;
        }
        let variable = if scheme == "https" { "https_proxy" } else { "http_proxy" };
        Some(Self { variable, url: Secret::new(get(variable)?) })
    }
}

/// Whether an entry of `no_proxy` applies to `host`. An entry is `*`, a domain, an address, or a network in CIDR form.
fn covers(entry: &str, host: &str) -> bool {
    let address = |text: &str| text.trim_matches(['[', ']']).parse().ok().map(|ip: IpAddr| ip.to_canonical());
    let (name, prefix_len) =
        entry.split_once('/').map_or((entry, None), |(name, len)| (name, len.parse().ok()));
    match (address(name), address(host)) {
        _ if entry == "*" => true,
        (Some(IpAddr::V4(a)), Some(IpAddr::V4(b))) => {
            (a.to_bits() ^ b.to_bits()).leading_zeros() >= prefix_len.unwrap_or(32)
        }
        (Some(IpAddr::V6(a)), Some(IpAddr::V6(b))) => {
            (a.to_bits() ^ b.to_bits()).leading_zeros() >= prefix_len.unwrap_or(128)
        }
        (None, None) => format!(".{}", host.trim_end_matches('.'))
            .ends_with(&format!(".{}", name.trim_matches(['*', '.']))),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_chooses_the_proxy_except_for_loopback_and_no_proxy() {
        let proxy = |scheme, host| {
            let environment = |name: &str| match name {
                "https_proxy" => Some(String::new()),
                "HTTPS_PROXY" => Some("proxy".to_owned()),
                "no_proxy" => Some("Corp.test, .svc,,10.0.0.0/8,192.0.2.1,fd00::/8".to_owned()),
                _ => None,
            };
            ProxySetting::for_host(scheme, host, environment).map(|proxy| proxy.url)
        };
        for host in ["other.test", "notcorp.test", "localhost.test", "192.0.2.2", "[2001:db8::1]"] {
            assert_eq!(
                (proxy("https", host), proxy("http", host)),
                (Some(Secret::new("proxy")), None),
                "{host}"
            );
        }
        let loopback = ["LocalHost.", "127.0.0.2", "[::1]", "[::ffff:127.0.0.1]"];
        for host in loopback.into_iter().chain([
            "corp.test",
            "a.corp.test",
            "a.svc",
            "10.1.2.3",
            "192.0.2.1",
            "[fd00::1]",
        ]) {
            assert_eq!(proxy("https", host), None, "{host}");
        }
    }
}
