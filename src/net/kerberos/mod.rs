//! Kerberos tickets, from `kinit`'s cache or with a keytab.
//!
//! Each login looks for its ticket anew, so a later `kinit` and a replaced keytab count. With a keytab, the library gets the next ticket
//! by itself. A ticket of `kinit` can only be renewed while it is valid, so a thread does that in time.
//!
//! A broker's principal has the host name as it was advertised, as in Java. MIT's library would replace that name by the one from DNS,
//! as `rdns` and `dns_canonicalize_hostname` say. Its name is the second choice, for brokers that advertise an address or an alias.

mod sys;

use std::collections::HashSet;
use std::ffi::{CStr, CString};
use std::sync::{Arc, Weak, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::retry::{Contact, Cooldown, Failure};
pub(crate) use sys::{GssError, Session};
use sys::{HostName, Library};

/// The least and the most time between two looks at a ticket. A sleep doesn't count the time in which a laptop is suspended.
const SHORTEST_SLEEP: Duration = Duration::from_secs(1);
const LONGEST_SLEEP: Duration = Duration::from_secs(60);

/// A login, and its first message.
type Begun = (Session, Vec<u8>);

/// Where the user's ticket comes from.
#[derive(Debug)]
pub(crate) enum Tickets {
    /// A cache that `kinit` has filled; by default that of `KRB5CCNAME`.
    Cache(Option<CString>),
    Keytab(CString),
}

/// The service that a login is for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Service {
    name: String,
    host: String,
}

impl Service {
    /// Like Java and MIT's library, this writes the host in lower case and without a final dot.
    pub(crate) fn new(name: &str, host: &str) -> Self {
        Self { name: name.to_owned(), host: host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase() }
    }
}

/// A user of Kerberos.
#[derive(Debug)]
pub(crate) struct Kerberos {
    library: &'static Library,
    /// By default the owner of the cache, or the first one in the keytab.
    principal: Option<String>,
    tickets: Tickets,
    /// Holds the tickets of a keytab, so that they neither reach the disk nor replace those of `kinit`.
    own_cache: CString,
    /// Locked while the KDC may be asked, so that connections share its answer.
    state: Mutex<(Contact, Cooldown<String>)>,
    /// The services whose last ticket was for their canonical name. Asking for that first finds the ticket without the KDC.
    aliases: Mutex<HashSet<Service>>,
}

impl Kerberos {
    /// Loads the library. Asks no KDC.
    pub(crate) fn new(principal: Option<String>, tickets: Tickets) -> Result<Self, &'static str> {
        let own_cache = CString::new(format!("MEMORY:topicfs-{}", fastrand::u64(..))).unwrap_or_default();
        let library = Library::get()?;
        Ok(Self {
            library,
            principal,
            tickets,
            own_cache,
            state: Mutex::default(),
            aliases: Mutex::default(),
        })
    }

    /// Begins a login. Returns the first message for the service.
    pub(crate) fn begin(
        self: &Arc<Self>,
        service: Service,
        deadline: Instant,
    ) -> Result<Begun, Failure<String>> {
        // The library has no time limit that a caller can set.
        let (sender, result) = mpsc::channel();
        let this = self.clone();
        let work = move || this.ask_library(&service, deadline).map(|begun| drop(sender.send(begun)));
        std::thread::Builder::new()
            .name("kerberos".into())
            .spawn(work)
            .map_err(|error| Failure::passing(error.to_string()))?;
        let result = result.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        result.unwrap_or_else(|_| Err(Failure::unanswered("the KDC has not answered in time".to_owned())))
    }

    /// Returns `None` if another login lasts beyond the deadline.
    fn ask_library(
        self: &Arc<Self>,
        service: &Service,
        deadline: Instant,
    ) -> Option<Result<Begun, Failure<String>>> {
        let (contact, cooldown) = &mut *self.state.try_lock_until(deadline)?;
        let judge = |error: GssError, remedy: &str| match error.is_kdc_unreachable {
            true => contact.judge(error.text),
            false => Failure::lasting(format!("{}; {remedy}", error.text)),
        };
        let remedy = match self.tickets {
            Tickets::Cache(_) => "get a ticket with kinit, or configure a keytab",
            Tickets::Keytab(_) => "check the principal and the keytab with kinit -kt",
        };
        // A broker that the KDC doesn't know must not delay the logins at the others.
        let begun =
            cooldown.attempt(|| self.session().map_err(|error| judge(error, remedy))).and_then(|session| {
                let remedy = if session.lifetime.is_zero() {
                    remedy
                } else {
                    "check sasl.kerberos.service.name and the broker's host name"
                };
                self.get_ticket(session, service).map_err(|error| judge(error, remedy))
            });
        if begun.is_ok() && std::mem::replace(contact, Contact::Proven) == Contact::First {
            self.start_renewing();
        }
        Some(begun)
    }

    /// Tries both names of the service. Any failure leads to the second name, since an alias may also belong to an unknown realm.
    fn get_ticket(&self, mut session: Session, service: &Service) -> Result<Begun, GssError> {
        let mut aliases = self.aliases.lock();
        let [first, second] = match aliases.contains(service) {
            true => [HostName::Canonical, HostName::Advertised],
            false => [HostName::Advertised, HostName::Canonical],
        };
        let first_error = match session.begin(service, first) {
            Ok(message) => return Ok((session, message)),
            Err(error) => error,
        };
        let message = session.begin(service, second).map_err(|error| first_error.and(&error))?;
        match second {
            HostName::Canonical => aliases.insert(service.clone()),
            HostName::Advertised => aliases.remove(service),
        };
        Ok((session, message))
    }

    fn session(&self) -> Result<Session, GssError> {
        let store: &[[&CStr; 2]] = match &self.tickets {
            Tickets::Cache(None) => &[],
            Tickets::Cache(Some(cache)) => &[[c"ccache", cache]],
            Tickets::Keytab(keytab) => &[[c"ccache", &self.own_cache], [c"client_keytab", keytab]],
        };
        Session::new(self.library, self.principal.as_deref(), store)
    }

    fn start_renewing(self: &Arc<Self>) {
        let Tickets::Cache(cache) = &self.tickets else { return };
        let this = Arc::downgrade(self);
        let cache = cache.clone();
        if let Err(error) = std::thread::Builder::new()
            .name("kerberos".into())
            .spawn(move || keep_renewing(&this, cache.as_deref()))
        {
            tracing::warn!(%error, "the Kerberos ticket will not be renewed");
        }
    }
}

/// Renews the ticket at half of its lifetime. After a failed renewal, the thread waits for half of the remaining lifetime.
fn keep_renewing(user: &Weak<Kerberos>, cache: Option<&CStr>) {
    let mut longest = Duration::ZERO;
    while let Some(user) = user.upgrade() {
        let state = user.state.lock();
        let left = user.session().map_or(Duration::ZERO, |session| session.lifetime);
        longest = longest.max(left);
        if !left.is_zero() && left <= longest / 2 {
            let is_renewed = user.library.renew(cache);
            tracing::info!(is_renewed, ?left, "the Kerberos ticket was due for renewal");
            longest = left;
        }
        drop(state);
        drop(user);
        std::thread::sleep((longest / 8).clamp(SHORTEST_SLEEP, LONGEST_SLEEP));
    }
}
