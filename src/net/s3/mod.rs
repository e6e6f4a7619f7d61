//! Lists, reads, creates and deletes the objects of an S3 bucket.
//!
//! | module | content |
//! |---|---|
//! | `server` | the user's options, and the URL that follows from them |
//! | `listing` | the pages of a listing |
//! | `writing` | the only requests that change a bucket |
//! | `uplink` | how many uploads run at once, and how long each may take |
//! | `refusal` | explains the server's errors |

mod listing;
mod refusal;
mod server;
mod uplink;
pub(crate) mod writing;

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use ureq::Body;
use ureq::http::{HeaderName, HeaderValue, Response, StatusCode, header};

use super::aws::{self, Credentials};
use super::gate::Gate;
use super::http::HttpError;
use super::retry::{self, Contact, Pauses};
use super::route::Route;
pub(crate) use listing::{Depth, ListedObject};
use refusal::{Action, Refusal};
pub(crate) use refusal::{InColdStorage, Replaced};
pub(crate) use server::{Addressing, S3Options};
use server::{Location, Server};
pub(crate) use uplink::MAX_UPLOADS;
use uplink::{Uplink, Upload};

/// The beginning of a bucket's address: `s3://BUCKET/PREFIX`.
pub(crate) const SCHEME: &str = "s3://";

/// The smallest range into which `max_rate` divides a read. It fits the buffers of any socket.
const MIN_RANGE_BYTES: u64 = 64 << 10;
/// Above that size, even [`MAX_REQUESTS`] ranges that share the rate end within six seconds.
const RANGES_PER_SECOND: u64 = 16;
/// Each request takes a file descriptor, and a process usually has 1,024.
const MAX_REQUESTS: usize = 96;
const REQUEST_PAYER: HeaderName = HeaderName::from_static("x-amz-request-payer");
/// A page of 1,000 keys has at most a few megabytes.
const MAX_DOCUMENT_BYTES: u64 = 16 << 20;

/// A bucket, and the open connections to its server.
#[derive(Debug)]
pub(crate) struct Bucket {
    location: Location,
    /// Replaced when the server names the bucket's region.
    server: RwLock<Arc<Server>>,
    /// `None` for anonymous access. Replaced when the server refuses them, so that a new login is found.
    credentials: Option<RwLock<Arc<Credentials>>>,
    timeout: Duration,
    requester_pays: bool,
    max_rate: Option<u64>,
    contact: Mutex<Contact>,
    gate: Gate,
    uplink: Uplink,
    traffic: Mutex<BucketTraffic>,
}

/// The requests to a bucket. Repetitions count too, since they are billed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct BucketTraffic {
    pub(crate) listings: u64,
    pub(crate) reads: u64,
    pub(crate) failures: u64,
    /// The bytes of objects. Listings don't count.
    pub(crate) read_bytes: u64,
}

/// A request, apart from its server and its signature.
#[derive(Debug, Clone, Copy)]
struct Request<'a> {
    action: Action,
    /// An escaped key, or a query with its `?`.
    target: &'a str,
    headers: &'a [(HeaderName, String)],
    body: Option<&'a File>,
}

impl<'a> Request<'a> {
    const fn new(action: Action, target: &'a str) -> Self {
        Self { action, target, headers: &[], body: None }
    }
}

type Failure = retry::Failure<io::Error>;

impl Bucket {
    /// Sends no request. A request is repeated until `timeout` has passed.
    ///
    /// # Errors
    /// A message for the user if the name or the options can't be used.
    pub(crate) fn new(
        name: &str,
        options: &S3Options,
        route: &Route,
        timeout: Duration,
    ) -> Result<Self, String> {
        let credentials = Credentials::new(options.profile.clone(), None);
        // A connection that has died silently must leave time for another one.
        let location = Location::new(name, options, &credentials, route.clone(), timeout / 2)?;
        Ok(Self {
            server: RwLock::new(Arc::new(location.server(None)?)),
            credentials: (!options.is_anonymous).then(|| RwLock::new(Arc::new(credentials))),
            location,
            timeout,
            requester_pays: options.requester_pays,
            max_rate: route.max_rate,
            contact: Mutex::default(),
            gate: Gate::new(MAX_REQUESTS),
            uplink: Uplink::new(timeout),
            traffic: Mutex::default(),
        })
    }

    /// Tells this bucket from one with the same name on another server.
    pub(crate) fn identity(&self) -> String {
        self.location.identity()
    }

    /// Names the bucket for people.
    pub(crate) fn name(&self) -> String {
        format!("{SCHEME}{}", self.location.bucket)
    }

    pub(crate) fn traffic(&self) -> BucketTraffic {
        *self.traffic.lock()
    }

    /// Calls `add` for each object whose key begins with `prefix`, until it breaks.
    ///
    /// # Errors
    /// If a page can't be fetched, or `add` fails.
    pub(crate) fn list(
        &self,
        prefix: &str,
        depth: Depth,
        mut add: impl FnMut(ListedObject) -> io::Result<ControlFlow<()>>,
    ) -> io::Result<()> {
        self.list_pages(prefix, "", depth, |(objects, _)| {
            for object in objects {
                if add(object)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Ok(ControlFlow::Continue(()))
        })
    }

    /// Calls `add` for the objects below `prefix` whose keys lie behind `after`. Returns `Break` if it has not listed all of them.
    ///
    /// Some gateways ignore `start-after`, or list in another order. With those, `add` gets all objects even if it breaks.
    pub(crate) fn list_after(
        &self,
        prefix: &str,
        after: &str,
        mut add: impl FnMut(ListedObject) -> ControlFlow<()>,
    ) -> io::Result<ControlFlow<()>> {
        let mut flow = ControlFlow::Continue(());
        let mut is_in_order = true;
        let mut last = after.to_owned();
        self.list_pages(prefix, after, Depth::All, |(objects, _)| {
            is_in_order &= [&last].into_iter().chain(objects.iter().map(|object| &object.key)).is_sorted();
            objects.last().inspect(|object| last.clone_from(&object.key));
            for object in objects.into_iter().filter(|object| object.key.as_str() > after) {
                if add(object).is_break() && is_in_order {
                    flow = ControlFlow::Break(());
                    break;
                }
            }
            Ok(flow)
        })?;
        Ok(flow)
    }

    /// Returns the objects and the directories right below `prefix`.
    ///
    /// # Errors
    /// If a page can't be fetched.
    pub(crate) fn list_level(&self, prefix: &str) -> io::Result<listing::Level> {
        let mut level = listing::Level::default();
        self.list_pages(prefix, "", Depth::OneLevel, |(objects, directories)| {
            level.0.extend(objects);
            level.1.extend(directories);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(level)
    }

    fn list_pages(
        &self,
        prefix: &str,
        after: &str,
        depth: Depth,
        mut add: impl FnMut(listing::Level) -> io::Result<ControlFlow<()>>,
    ) -> io::Result<()> {
        let mut token = None;
        loop {
            let target = format!("?{}", listing::query(prefix, after, depth, token.as_deref()));
            let page = self.request(Request::new(Action::List, &target), |answer| Ok(document(answer)?))?;
            let (content, next) = listing::parse(&page)?;
            if add(content)?.is_break() {
                return Ok(());
            }
            match next {
                None => return Ok(()),
                next if next == token => {
                    return Err(io::Error::other("the server repeats a page of the listing"));
                }
                next => token = next,
            }
        }
    }

    /// Fills `buffer` with the bytes of an object from `position` on.
    ///
    /// # Errors
    /// `StaleNetworkFileHandle` if the object was replaced or deleted since it was listed.
    pub(crate) fn read(&self, object: &ListedObject, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        let most = self.largest_range();
        (0..).zip(buffer.chunks_mut(most)).try_for_each(|(index, range): (u64, _)| {
            self.read_range(object, position + index * most as u64, range)
        })
    }

    /// A server closes a connection on which it can't write for long. So with `max_rate`, requests are small.
    fn largest_range(&self) -> usize {
        let most = self.max_rate.map_or(u64::MAX, |rate| (rate / RANGES_PER_SECOND).max(MIN_RANGE_BYTES));
        usize::try_from(most).unwrap_or(usize::MAX)
    }

    fn read_range(&self, object: &ListedObject, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        let range = position..position + buffer.len() as u64;
        let mut headers =
            vec![(header::RANGE, format!("bytes={}-{}", range.start, range.end.saturating_sub(1)))];
        headers.extend(object.etag.as_ref().map(|etag| (header::IF_MATCH, format!("\"{etag}\""))));
        let target = server::escaped(&object.key);
        self.request(Request { headers: &headers, ..Request::new(Action::Read, &target) }, |answer| {
            self.receive_range(answer, object, position, buffer)
        })
        .map_err(|error| self.unless_absent(&object.key, error))
    }

    fn receive_range(
        &self,
        answer: Response<Body>,
        object: &ListedObject,
        position: u64,
        buffer: &mut [u8],
    ) -> Result<(), Failure> {
        check_range(&answer, object, &(position..position + buffer.len() as u64))
            .map_err(Failure::lasting)?;
        let mut body = answer.into_body().into_reader();
        body.read_exact(buffer).map_err(ureq::Error::from)?;
        self.traffic.lock().read_bytes += buffer.len() as u64;
        // The connection is only used again if its answer was read to the end.
        let _ = body.read(&mut [0]);
        Ok(())
    }

    /// Reads a whole object in ranges. The answer to the first one tells its length and version.
    ///
    /// # Errors
    /// `StaleNetworkFileHandle` if it is missing, empty, too large or replaced meanwhile, or if the first answer is not its range.
    fn get_in_ranges(&self, key: &str, limit: u64) -> io::Result<Vec<u8>> {
        let (most, target) = (self.largest_range(), server::escaped(key));
        let headers = [(header::RANGE, format!("bytes=0-{}", most - 1))];
        let unusable = || Failure::lasting(refusal::replaced());
        let first =
            self.request(Request { headers: &headers, ..Request::new(Action::Read, &target) }, |answer| {
                let text = |name| answer.headers().get(name).and_then(|value| value.to_str().ok());
                let len = text(header::CONTENT_RANGE).and_then(|range| range.split_once('/')?.1.parse().ok());
                let len = len.filter(|len| (1..=limit).contains(len)).ok_or_else(unusable)?;
                let etag = text(header::ETAG).map(|etag| listing::plain_etag(etag).to_owned());
                let object = ListedObject { etag, ..ListedObject::new(key.to_owned(), len) };
                let first_len = len.min(most as u64);
                // A server may mishandle a range that reaches beyond the end.
                check_range(&answer, &object, &(0..first_len)).map_err(|_| unusable())?;
                let mut bytes = vec![0; len as usize];
                self.receive_range(answer, &object, 0, &mut bytes[..first_len as usize])?;
                Ok((object, bytes))
            });
        let (object, mut bytes) = first.map_err(|error| self.unless_absent(key, error))?;
        self.read(&object, most as u64, bytes.get_mut(most..).unwrap_or_default())?;
        Ok(bytes)
    }

    /// Returns a whole object of at most `limit` bytes; `None` if there is none.
    pub(crate) fn get(&self, key: &str, limit: u64) -> io::Result<Option<Vec<u8>>> {
        match self.max_rate.map(|_| self.get_in_ranges(key, limit)) {
            // Only a plain request shows that an object is missing.
            Some(Err(error)) if Replaced::cause_of(&error).is_some() => {}
            Some(bytes) => return bytes.map(Some),
            None => {}
        }
        let bytes = self.request(Request::new(Action::Read, &server::escaped(key)), |answer| {
            match answer.into_body().with_config().limit(limit).read_to_vec() {
                Err(ureq::Error::BodyExceedsLimit(_)) => {
                    Err(Failure::lasting(ErrorKind::FileTooLarge.into()))
                }
                bytes => Ok(bytes?),
            }
        });
        match bytes.map_err(|error| self.unless_absent(key, error)) {
            Err(error) if Replaced::cause_of(&error).is_some() => Ok(None),
            bytes => bytes.map(Some),
        }
    }

    /// Ceph answers 403 for a missing key if the user may list only a prefix. Only a listing tells that from a missing right.
    fn unless_absent(&self, key: &str, error: io::Error) -> io::Error {
        if error.kind() != ErrorKind::PermissionDenied {
            return error;
        }
        let mut is_listed = false;
        let listing = self.list(key, Depth::OneLevel, |object| {
            is_listed = object.key == key;
            Ok(if is_listed { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        });
        if listing.is_ok() && !is_listed { refusal::replaced() } else { error }
    }

    /// Repeats a request until `receive` accepts an answer or the time is over.
    fn request<T>(
        &self,
        request: Request<'_>,
        receive: impl FnMut(Response<Body>) -> Result<T, Failure>,
    ) -> io::Result<T> {
        let cause = match self.gate.pass(|| self.repeat(request, receive)) {
            Some(Err(failure)) if failure.is_passing() => failure.error.to_string(),
            Some(result) => return result.map_err(|failure| failure.error),
            None => "earlier requests have failed".to_owned(),
        };
        let advice = request.body.map_or("", |_| ". If the link is slow, raise -o cluster_timeout");
        let message = format!(
            "{} has given no usable answer for {:?}: {cause}{advice}",
            self.server.read(),
            self.timeout
        );
        Err(io::Error::new(ErrorKind::TimedOut, message))
    }

    fn repeat<T>(
        &self,
        request: Request<'_>,
        mut receive: impl FnMut(Response<Body>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        // An upload on a slow link may take longer than the limit, so its time counts from the first failure. With `max_rate`, a download may too.
        let is_quick = request.body.is_none() && self.max_rate.is_none();
        let mut deadline = is_quick.then(|| Instant::now() + self.timeout);
        let mut pauses = Pauses::new();
        let file = request.body.map(File::metadata).transpose().map_err(Failure::lasting)?;
        let upload = file.map(|file| self.uplink.enqueue(file.len()));
        let upload = upload.as_ref();
        loop {
            let turn = upload.map_or(Ok(Duration::ZERO), Upload::wait_for_turn);
            let extra_time = turn.map_err(|cause| Failure::passing(io::Error::other(cause)))?;
            let begun = Instant::now();
            let server = self.server.read().clone();
            let answer = self.attempt(&server, request, deadline.unwrap_or(begun + self.timeout), extra_time);
            let failure = match answer.and_then(&mut receive) {
                Ok(received) => {
                    upload.inspect(|upload| upload.note_success());
                    return Ok(received);
                }
                Err(failure) => failure,
            };
            upload.inspect(|upload| upload.note_failure(begun.elapsed()));
            self.traffic.lock().failures += 1;
            let named = retry::Failure::new(format!("{server}: {}", failure.error), failure.retry_after);
            if !pauses.sleep_after(&named, *deadline.get_or_insert(Instant::now() + self.timeout)) {
                if let Some(upload) = upload.filter(|_| failure.is_passing()) {
                    upload.give_up(failure.error.to_string());
                }
                return Err(failure);
            }
        }
    }

    fn attempt(
        &self,
        server: &Server,
        Request { action, target, headers, body }: Request<'_>,
        deadline: Instant,
        extra_time: Duration,
    ) -> Result<Response<Body>, Failure> {
        let mut request = server.request(action.method(), target, headers)?;
        if self.requester_pays {
            request.headers.insert(REQUEST_PAYER, HeaderValue::from_static("requester"));
        }
        if let Some(credentials) = self.credentials() {
            let credential = credentials.get(deadline).map_err(without_credentials)?;
            aws::sign_for_s3(&mut request, &credential, &server.region).map_err(without_credentials)?;
        }
        match action {
            Action::List => self.traffic.lock().listings += 1,
            Action::Read => self.traffic.lock().reads += 1,
            Action::Create | Action::Delete => {}
        }
        let answer = server.send(request, body, extra_time).map_err(|error| self.unreached(server, error))?;
        *self.contact.lock() = Contact::Proven;
        if answer.status().is_success() {
            return Ok(answer);
        }
        Err(self.refused(server, action, &Refusal::of(answer)))
    }

    fn credentials(&self) -> Option<Arc<Credentials>> {
        self.credentials.as_ref().map(|current| current.read().clone())
    }

    fn unreached(&self, server: &Server, error: HttpError) -> Failure {
        let failure = error.judge(*self.contact.lock());
        // `request` names the server once the time is over.
        let place = if failure.is_passing() { String::new() } else { format!("{server}: ") };
        failure.map(|cause| io::Error::other(place + &cause))
    }

    fn refused(&self, server: &Server, action: Action, refusal: &Refusal) -> Failure {
        if let Some(region) = refusal.region.as_deref().filter(|region| *region != server.region) {
            let message = format!("the bucket is in the region {region}, not in {}", server.region);
            return match self.location.server(Some(region)).ok().filter(|_| server.is_region_guessed) {
                Some(right) => {
                    *self.server.write() = Arc::new(right);
                    Failure::passing(io::Error::other(message))
                }
                None => Failure::lasting(io::Error::other(format!("{message}: use -o s3.region={region}"))),
            };
        }
        if let Some(credentials) = self.credentials.as_ref().filter(|_| refusal.is_about_credentials()) {
            *credentials.write() = Arc::new(Credentials::new(self.location.profile.clone(), None));
        }
        let error = refusal.explain(action, self.credentials().as_deref());
        Failure::new(error, refusal.retry_after)
    }
}

fn without_credentials(failure: retry::Failure<String>) -> Failure {
    let hint = if failure.is_passing() { "" } else { ". A public bucket needs -o s3.anonymous" };
    failure
        .map(|reason| io::Error::new(ErrorKind::PermissionDenied, format!("AWS credentials: {reason}{hint}")))
}

impl From<ureq::Error> for Failure {
    fn from(error: ureq::Error) -> Self {
        match HttpError::from(error) {
            HttpError::Io(error) => Self::passing(error),
            HttpError::Lasting(cause) => Self::lasting(io::Error::other(cause)),
        }
    }
}

fn document(answer: Response<Body>) -> Result<Vec<u8>, ureq::Error> {
    answer.into_body().with_config().limit(MAX_DOCUMENT_BYTES).read_to_vec()
}

/// Some servers and proxies ignore `If-Match` or `Range`. Their bytes must not be taken for the requested ones.
fn check_range(answer: &Response<Body>, object: &ListedObject, range: &Range<u64>) -> io::Result<()> {
    let text = |name| answer.headers().get(name).and_then(|value| value.to_str().ok());
    let etag = text(header::ETAG).map(listing::plain_etag);
    if etag.zip(object.etag.as_deref()).is_some_and(|(now, listed)| now != listed) {
        return Err(refusal::replaced());
    }
    // rclone sends a range with the status 200.
    let is_part = answer.status() == StatusCode::PARTIAL_CONTENT
        || answer.body().content_length() == Some(range.end - range.start);
    let (bytes, len) = match text(header::CONTENT_RANGE).and_then(|range| range.split_once('/')) {
        Some((bytes, len)) if is_part => (bytes.to_owned(), len.parse().ok()),
        _ => (format!("bytes 0-{}", object.len.saturating_sub(1)), answer.body().content_length()),
    };
    if len.is_some_and(|len: u64| len != object.len) {
        return Err(refusal::replaced());
    }
    if bytes != format!("bytes {}-{}", range.start, range.end.saturating_sub(1)) {
        return Err(io::Error::other("the server has not sent the requested range of the object"));
    }
    Ok(())
}
