//! Finds the server of a bucket from the user's options, the environment and the AWS profile.

use std::fmt;
use std::fs::File;
use std::io::Seek;
use std::path::Path;
use std::time::Duration;

use percent_encoding::utf8_percent_encode;
use ureq::Body;
use ureq::http::request::Parts;
use ureq::http::{HeaderName, Method, Request, Response};

use crate::net::aws::{Credentials, RESERVED, variable};
use crate::net::http::{Endpoint, HttpError, Session};
use crate::net::route::Route;
use crate::net::secret::SecretFile;
use crate::net::tls::TlsSettings;
use crate::net::tls::store::{Passwords, Store};

/// AWS tells the right region to a request for this one, and most other stores accept it.
const GUESSED_REGION: &str = "us-east-1";

/// The user's choices for reaching a bucket. They override the environment and the profile.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct S3Options {
    /// An `http` or `https` URL without a login.
    pub(crate) endpoint: Option<String>,
    pub(crate) region: Option<String>,
    pub(crate) profile: Option<String>,
    pub(crate) addressing: Addressing,
    pub(crate) is_anonymous: bool,
    /// Whether the user agrees to be billed for the requests.
    pub(crate) requester_pays: bool,
}

/// Where a URL has the bucket's name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Addressing {
    /// In the host for AWS, and in the path for other endpoints.
    #[default]
    Auto,
    Path,
    Virtual,
}

/// Everything that decides the URL, except a region that only the server knows.
#[derive(Debug)]
pub(super) struct Location {
    pub(super) bucket: String,
    endpoint: Option<String>,
    region: Option<String>,
    pub(super) profile: Option<String>,
    addressing: Addressing,
    route: Route,
    patience: Duration,
}

/// The URL of a bucket, and the region for signatures.
#[derive(Debug)]
pub(super) struct Server {
    /// It ends with a slash.
    url: String,
    pub(super) region: String,
    pub(super) is_region_guessed: bool,
    endpoint: Endpoint,
    session: Session,
}

impl Addressing {
    pub(crate) const NAMES: &[&str] = &["auto", "path", "virtual"];
    const ALL: [Self; 3] = [Self::Auto, Self::Path, Self::Virtual];

    pub(crate) const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }
}

impl Location {
    /// `patience` is how long the server may be silent within a request.
    pub(super) fn new(
        bucket: &str,
        options: &S3Options,
        credentials: &Credentials,
        route: Route,
        patience: Duration,
    ) -> Result<Self, String> {
        if !is_name(bucket) {
            return Err(
                "expected s3://BUCKET/PREFIX. For a server other than AWS, set -o s3.endpoint=URL".to_owned()
            );
        }
        let (region, profiles) = credentials.region_and_profiles()?;
        if options.is_anonymous {
            profiles.warn_if_missing();
        }
        let endpoint = match &options.endpoint {
            Some(url) => Some(url.clone()),
            None => profiles.s3_endpoint(variable)?,
        };
        let is_set = |text: &String| !text.is_empty();
        Ok(Self {
            bucket: bucket.to_owned(),
            endpoint,
            region: [options.region.clone(), region].into_iter().flatten().find(is_set),
            profile: options.profile.clone(),
            addressing: options.addressing,
            route,
            patience,
        })
    }

    pub(super) fn identity(&self) -> String {
        // Names are unique in all of AWS. Another endpoint may be another server behind each tunnel.
        let server = self.endpoint.as_ref().map(|url| (url.trim_end_matches('/'), self.route.identity()));
        format!("{} {server:?}", self.bucket)
    }

    /// Returns the server for the region that an answer has named, or else for the user's region.
    pub(super) fn server(&self, named: Option<&str>) -> Result<Server, String> {
        const BAD_ENDPOINT: &str =
            "the endpoint must be http://HOST:PORT or https://HOST:PORT, without credentials";
        let chosen = named.or(self.region.as_deref());
        // A region becomes part of a host's name, so it must not lead to another domain.
        let region =
            Some(chosen.unwrap_or(GUESSED_REGION)).filter(|name| is_name(name) && !name.contains('.'));
        let region = region.ok_or("the region may have only letters, digits and hyphens")?;
        let url = self.endpoint.clone().unwrap_or_else(|| aws_endpoint(region));
        let (scheme, rest) = url.trim_end_matches('/').split_once("://").ok_or(BAD_ENDPOINT)?;
        // AWS's certificate doesn't cover names with dots.
        let fits_host = self.bucket.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        let rest = match self.addressing {
            Addressing::Virtual => format!("{}.{rest}/", self.bucket),
            Addressing::Auto if fits_host && self.endpoint.is_none() => format!("{}.{rest}/", self.bucket),
            Addressing::Auto | Addressing::Path => format!("{rest}/{}/", self.bucket),
        };
        let tls = match scheme {
            "https" => Some(TlsSettings { trusted: own_authorities()?, ..TlsSettings::default() }.config()?),
            "http" => None,
            _ => return Err(BAD_ENDPOINT.to_owned()),
        };
        let endpoint = Endpoint::new(&rest, tls, self.route.clone()).filter(|_| !rest.contains(['?', '#']));
        let endpoint = endpoint.ok_or(BAD_ENDPOINT)?;
        Ok(Server {
            url: format!("{scheme}://{rest}"),
            region: region.to_owned(),
            is_region_guessed: chosen.is_none(),
            session: endpoint.session(self.patience)?,
            endpoint,
        })
    }
}

impl Server {
    /// `target` is an escaped key, or a query with its `?`.
    pub(super) fn request(
        &self,
        method: Method,
        target: &str,
        headers: &[(HeaderName, String)],
    ) -> Result<Parts, ureq::Error> {
        let request = Request::builder().method(method).uri(format!("{}{target}", self.url));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(name, value));
        Ok(request.body(())?.into_parts().0)
    }

    pub(super) fn send(
        &self,
        request: Parts,
        body: Option<&File>,
        extra_time: Duration,
    ) -> Result<Response<Body>, HttpError> {
        let Some(mut file) = body else {
            return self.session.send(Request::from_parts(request, ()), extra_time);
        };
        file.rewind().map_err(HttpError::Io)?;
        self.session.send(Request::from_parts(request, file), extra_time)
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.endpoint.fmt(f)
    }
}

/// Escapes a key for the path of a URL.
pub(super) fn escaped(key: &str) -> String {
    key.split('/').map(|part| utf8_percent_encode(part, RESERVED).to_string()).collect::<Vec<_>>().join("/")
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn aws_endpoint(region: &str) -> String {
    format!("https://s3.{region}.amazonaws.com{}", if region.starts_with("cn-") { ".cn" } else { "" })
}

/// Reads the file of `AWS_CA_BUNDLE`, as AWS's own tools do.
fn own_authorities() -> Result<Option<Store>, String> {
    const VARIABLE: &str = "AWS_CA_BUNDLE";
    let path = std::env::var(VARIABLE).ok().filter(|path| !path.is_empty());
    path.map(|path| Store::read(&SecretFile::new(VARIABLE, &path, Path::new("")), Passwords::default()))
        .transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location(bucket: &str, endpoint: Option<&str>, addressing: Addressing) -> Location {
        let (bucket, endpoint) = (bucket.to_owned(), endpoint.map(str::to_owned));
        let (route, patience) = (Route::default(), Duration::from_secs(1));
        Location { bucket, endpoint, region: None, profile: None, addressing, route, patience }
    }

    #[test]
    fn the_bucket_stands_in_the_host_only_where_that_works() {
        for (bucket, endpoint, addressing, region, url) in [
            ("logs", None, Addressing::Auto, None, "https://logs.s3.us-east-1.amazonaws.com/"),
            (
                "logs",
                None,
                Addressing::Auto,
                Some("cn-north-1"),
                "https://logs.s3.cn-north-1.amazonaws.com.cn/",
            ),
            ("a.b", None, Addressing::Auto, Some("eu-west-1"), "https://s3.eu-west-1.amazonaws.com/a.b/"),
            ("logs", None, Addressing::Path, None, "https://s3.us-east-1.amazonaws.com/logs/"),
            ("logs", Some("http://store:9000/"), Addressing::Auto, None, "http://store:9000/logs/"),
            ("logs", Some("http://store:9000"), Addressing::Virtual, None, "http://logs.store:9000/"),
        ] {
            assert_eq!(location(bucket, endpoint, addressing).server(region).unwrap().url, url);
        }
    }

    #[test]
    fn a_region_cannot_lead_to_another_host() {
        for region in ["a.example/", "a.example#", "a@b", ""] {
            assert!(location("logs", None, Addressing::Auto).server(Some(region)).is_err(), "{region}");
        }
    }
}
