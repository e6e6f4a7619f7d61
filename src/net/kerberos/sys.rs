//! MIT's GSSAPI library (RFC 2744), which is loaded at run time. It reads `krb5.conf`, talks to the KDC and has all ciphers.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;
use std::time::Duration;

use super::Service;
use crate::net::sys::is_static;

const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
const PRINCIPAL_NAME: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";
/// The buffer of such a name holds a pointer to a [`Principal`].
const PRINCIPAL_POINTER: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x02";
const SERVICE_AT_HOST: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04";
/// `KRB5_NT_SRV_INST`. A KDC refers such a principal to the realm of its host, but the library never rewrites that host.
const SERVICE_AND_INSTANCE: i32 = 2;
const INITIATE: c_int = 1;
/// Mutual authentication, ordered messages and signatures. The ticket is never forwarded to the broker.
const FLAGS: u32 = 2 | 8 | 32;
const CONTINUE_NEEDED: u32 = 1;
const ERROR_BITS: u32 = 0xffff_0000;
const MAJOR_CODE: c_int = 1;
const MINOR_CODE: c_int = 2;
/// `KRB5_KDC_UNREACH`, and `KRB5_REALM_CANT_RESOLVE`.
const KDC_UNREACHABLE: [i32; 2] = [-1_765_328_228, -1_765_328_164];

/// A pointer to an object of the library.
type Handle = *mut c_void;

#[repr(C)]
struct Buffer {
    len: usize,
    bytes: *const u8,
}

#[repr(C)]
struct Oid {
    len: u32,
    bytes: *const u8,
}

#[repr(C)]
struct OidSet {
    count: usize,
    oids: *const Oid,
}

#[repr(C)]
struct Store {
    count: u32,
    pairs: *const [*const c_char; 2],
}

/// A `krb5_data`.
#[repr(C)]
struct Data {
    magic: i32,
    len: u32,
    bytes: *const u8,
}

/// A `krb5_principal_data`.
#[repr(C)]
struct Principal {
    magic: i32,
    realm: Data,
    parts: *const Data,
    count: i32,
    kind: i32,
}

/// Room for a `krb5_creds`, which has 120 bytes. Only the library looks into it.
type Ticket = [u64; 32];

/// Declares the functions, and looks them up by their names.
macro_rules! library {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)+) => {
        #[derive(Debug)]
        pub(super) struct Library {
            $($name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)+
        }

        impl Library {
            fn load() -> Option<Self> {
                // SAFETY: the names end with NUL, and each type is that of `gssapi.h`, `gssapi_ext.h` or `krb5.h`. A missing function
                // is null, which is `None`. The library is never unloaded.
                unsafe {
                    let file = libc::dlopen(c"libgssapi_krb5.so.2".as_ptr(), libc::RTLD_NOW);
                    if file.is_null() {
                        return None;
                    }
                    Some(Self {
                        $($name: std::mem::transmute::<Handle, Option<unsafe extern "C" fn($($argument),*) $(-> $result)?>>(
                            libc::dlsym(file, concat!(stringify!($name), "\0").as_ptr().cast()),
                        )?,)+
                    })
                }
            }
        }
    };
}

library! {
    gss_import_name(&mut u32, &Buffer, &Oid, &mut Handle) -> u32;
    gss_canonicalize_name(&mut u32, Handle, &Oid, &mut Handle) -> u32;
    gss_acquire_cred_from(&mut u32, Handle, u32, &OidSet, c_int, Option<&Store>, &mut Handle, Handle, &mut u32) -> u32;
    gss_init_sec_context(&mut u32, Handle, &mut Handle, Handle, &Oid, u32, u32, Handle, &Buffer, Handle, &mut Buffer, Handle, Handle) -> u32;
    gss_wrap(&mut u32, Handle, c_int, u32, &Buffer, Handle, &mut Buffer) -> u32;
    gss_unwrap(&mut u32, Handle, &Buffer, &mut Buffer, Handle, Handle) -> u32;
    gss_display_status(&mut u32, u32, c_int, Handle, &mut u32, &mut Buffer) -> u32;
    gss_release_buffer(&mut u32, &mut Buffer) -> u32;
    gss_release_name(&mut u32, &mut Handle) -> u32;
    gss_release_cred(&mut u32, &mut Handle) -> u32;
    gss_delete_sec_context(&mut u32, &mut Handle, Handle) -> u32;
    krb5_init_context(&mut Handle) -> i32;
    krb5_get_host_realm(Handle, *const c_char, &mut *const *const c_char) -> i32;
    krb5_free_host_realm(Handle, *const *const c_char) -> i32;
    krb5_cc_default(Handle, &mut Handle) -> i32;
    krb5_cc_resolve(Handle, *const c_char, &mut Handle) -> i32;
    krb5_cc_get_principal(Handle, Handle, &mut Handle) -> i32;
    krb5_get_renewed_creds(Handle, &mut Ticket, Handle, Handle, *const c_char) -> i32;
    krb5_cc_initialize(Handle, Handle, Handle) -> i32;
    krb5_cc_store_cred(Handle, Handle, &mut Ticket) -> i32;
    krb5_cc_close(Handle, Handle) -> i32;
    krb5_free_cred_contents(Handle, &mut Ticket);
    krb5_free_principal(Handle, Handle);
    krb5_free_context(Handle);
}

/// A call has failed. The library's texts name principals and files, but never a key.
#[derive(Debug)]
pub(crate) struct GssError {
    pub(crate) text: String,
    pub(super) is_kdc_unreachable: bool,
}

impl GssError {
    /// Adds the error of a second attempt.
    pub(super) fn and(mut self, second: &Self) -> Self {
        if second.text != self.text {
            self.text = format!("{}; {}", self.text, second.text);
        }
        self.is_kdc_unreachable |= second.is_kdc_unreachable;
        self
    }
}

/// The name of a service's host in its principal.
#[derive(Debug, Clone, Copy)]
pub(super) enum HostName {
    Advertised,
    /// What the library makes of it, with DNS unless `krb5.conf` forbids that.
    Canonical,
}

/// One login. It owns its handles, and each is null until the library sets it.
#[derive(Debug)]
pub(crate) struct Session {
    library: &'static Library,
    user: Handle,
    credentials: Handle,
    service: Handle,
    context: Handle,
    /// The time for which the user's ticket is still valid.
    pub(super) lifetime: Duration,
    /// Whether the service has proved who it is.
    pub(crate) is_established: bool,
}

// SAFETY: the library's objects may move between threads, if only one uses them at a time.
unsafe impl Send for Session {}

impl Library {
    pub(super) fn get() -> Result<&'static Self, &'static str> {
        static LOADED: OnceLock<Option<Library>> = OnceLock::new();
        if is_static() {
            return Err(
                "this static binary can't load the system's Kerberos library. The builds of `cargo install` and of `LINK=dynamic packaging/build` can",
            );
        }
        let missing =
            "Kerberos needs MIT's libgssapi_krb5.so.2: install the package libgssapi-krb5-2 or krb5-libs";
        LOADED.get_or_init(Self::load).as_ref().ok_or(missing)
    }

    /// Does what `kinit -R` does. The cache stays as it is unless the KDC gives a new ticket. Returns whether it is renewed.
    pub(super) fn renew(&self, cache_name: Option<&CStr>) -> bool {
        let [mut context, mut cache, mut user] = [null_mut(); 3];
        let mut ticket = Ticket::default();
        // SAFETY: each handle is used only after the call that sets it has succeeded, and is freed once. A ticket of zeros and a null
        // principal may be freed.
        unsafe {
            if (self.krb5_init_context)(&mut context) != 0 {
                return false;
            }
            let opened = match cache_name {
                Some(name) => (self.krb5_cc_resolve)(context, name.as_ptr(), &mut cache),
                None => (self.krb5_cc_default)(context, &mut cache),
            };
            let is_issued = opened == 0
                && (self.krb5_cc_get_principal)(context, cache, &mut user) == 0
                && (self.krb5_get_renewed_creds)(context, &mut ticket, user, cache, null()) == 0;
            let is_stored = is_issued
                && (self.krb5_cc_initialize)(context, cache, user) == 0
                && (self.krb5_cc_store_cred)(context, cache, &mut ticket) == 0;
            (self.krb5_free_cred_contents)(context, &mut ticket);
            (self.krb5_free_principal)(context, user);
            if opened == 0 {
                (self.krb5_cc_close)(context, cache);
            }
            (self.krb5_free_context)(context);
            is_stored
        }
    }

    /// Makes a call that gets the place for its minor status, and one for its output. Returns the major status and the output.
    fn call(&self, call: impl FnOnce(&mut u32, &mut Buffer) -> u32) -> Result<(u32, Vec<u8>), GssError> {
        let mut minor = 0;
        let (major, output) = self.with_output(|output| call(&mut minor, output));
        if major & ERROR_BITS == 0 {
            return Ok((major, output));
        }
        let text = |code, kind| {
            // SAFETY: the call takes any code, and null for the default mechanism.
            let (_, text) = self.with_output(|text| unsafe {
                (self.gss_display_status)(&mut 0, code, kind, null_mut(), &mut 0, text)
            });
            String::from_utf8_lossy(&text).into_owned()
        };
        // Kerberos's own codes are negative, and say more than those of GSSAPI.
        let text = match minor.cast_signed() {
            ..0 => text(minor, MINOR_CODE),
            0 => text(major, MAJOR_CODE),
            _ => format!("{} ({})", text(major, MAJOR_CODE), text(minor, MINOR_CODE)),
        };
        Err(GssError { text, is_kdc_unreachable: KDC_UNREACHABLE.contains(&minor.cast_signed()) })
    }

    fn with_output(&self, call: impl FnOnce(&mut Buffer) -> u32) -> (u32, Vec<u8>) {
        let mut output = Buffer { len: 0, bytes: null() };
        let major = call(&mut output);
        if output.bytes.is_null() {
            return (major, Vec::new());
        }
        // SAFETY: the library has allocated so many bytes. They are copied before they are released.
        unsafe {
            let bytes = std::slice::from_raw_parts(output.bytes, output.len).to_vec();
            (self.gss_release_buffer)(&mut 0, &mut output);
            (major, bytes)
        }
    }

    fn import_name(&self, text: &str, kind: &'static [u8], name: &mut Handle) -> Result<(), GssError> {
        // SAFETY: the text outlives the call, which copies it.
        self.call(|minor, _| unsafe {
            (self.gss_import_name)(minor, &Buffer::of(text.as_bytes()), &Oid::of(kind), name)
        })
        .map(drop)
    }

    /// Imports `SERVICE/HOST@REALM` with the host as it is. A principal in text form would get no referral to another realm.
    fn import_advertised(&self, service: &Service, name: &mut Handle) -> Result<(), GssError> {
        let realm = self.realm_of(&service.host).unwrap_or_default();
        let parts = [Data::of(service.name.as_bytes()), Data::of(service.host.as_bytes())];
        let principal = Principal {
            magic: 0,
            realm: Data::of(&realm),
            parts: parts.as_ptr(),
            count: 2,
            kind: SERVICE_AND_INSTANCE,
        };
        let pointer = &raw const principal;
        let buffer = Buffer { len: size_of::<*const Principal>(), bytes: (&raw const pointer).cast() };
        let mut borrowed = null_mut();
        // SAFETY: the call copies only the pointer, and the principal outlives `borrowed`.
        self.call(|minor, _| unsafe {
            (self.gss_import_name)(minor, &buffer, &Oid::of(PRINCIPAL_POINTER), &mut borrowed)
        })?;
        // SAFETY: the principal is still there. Despite its name, the call only copies it into a name of the mechanism.
        let copied = self.call(|minor, _| unsafe {
            (self.gss_canonicalize_name)(minor, borrowed, &Oid::of(KERBEROS), name)
        });
        // SAFETY: the name was imported above, and is released once.
        unsafe { (self.gss_release_name)(&mut 0, &mut borrowed) };
        copied.map(drop)
    }

    /// Returns the realm that `[domain_realm]` gives a host. An empty one makes the library ask the user's own KDC for a referral.
    fn realm_of(&self, host: &str) -> Option<Vec<u8>> {
        let host = CString::new(host).ok()?;
        let mut context = null_mut();
        let mut realms = null();
        // SAFETY: the context and the list are used only after the calls that set them have succeeded, and are freed once. The list
        // ends with null, and its names end with NUL.
        unsafe {
            if (self.krb5_init_context)(&mut context) != 0 {
                return None;
            }
            let mut realm = None;
            if (self.krb5_get_host_realm)(context, host.as_ptr(), &mut realms) == 0 {
                realm = (!(*realms).is_null()).then(|| CStr::from_ptr(*realms).to_bytes().to_vec());
                (self.krb5_free_host_realm)(context, realms);
            }
            (self.krb5_free_context)(context);
            realm
        }
    }
}

impl Session {
    /// Finds the user's ticket, or gets one with a keytab. `store` has MIT's keys `ccache` and `client_keytab`, with their values.
    pub(super) fn new(
        library: &'static Library,
        principal: Option<&str>,
        store: &[[&CStr; 2]],
    ) -> Result<Self, GssError> {
        let [user, credentials, service, context] = [null_mut(); 4];
        let mut session = Self {
            library,
            user,
            credentials,
            service,
            context,
            lifetime: Duration::ZERO,
            is_established: false,
        };
        if let Some(principal) = principal {
            library.import_name(principal, PRINCIPAL_NAME, &mut session.user)?;
        }
        let pairs: Vec<_> = store.iter().map(|pair| pair.map(CStr::as_ptr)).collect();
        let store = (!pairs.is_empty()).then_some(Store { count: pairs.len() as u32, pairs: pairs.as_ptr() });
        let kerberos = Oid::of(KERBEROS);
        let mechanisms = OidSet { count: 1, oids: &raw const kerberos };
        let mut seconds = 0;
        // SAFETY: all inputs outlive the call. A null name stands for the default user, and the other null is an optional output.
        library.call(|minor, _| unsafe {
            (library.gss_acquire_cred_from)(
                minor,
                session.user,
                0,
                &mechanisms,
                INITIATE,
                store.as_ref(),
                &mut session.credentials,
                null_mut(),
                &mut seconds,
            )
        })?;
        session.lifetime = Duration::from_secs(seconds.into());
        Ok(session)
    }

    /// Gets a ticket for a service. Returns the first message for it. After a failure, it may be called again.
    pub(super) fn begin(&mut self, service: &Service, host_name: HostName) -> Result<Vec<u8>, GssError> {
        self.forget_service();
        match host_name {
            HostName::Advertised => self.library.import_advertised(service, &mut self.service)?,
            HostName::Canonical => {
                let name = format!("{}@{}", service.name, service.host);
                self.library.import_name(&name, SERVICE_AT_HOST, &mut self.service)?;
            }
        }
        self.step(&[])
    }

    fn forget_service(&mut self) {
        // SAFETY: the handles are this session's. These calls accept null, and leave null.
        unsafe {
            (self.library.gss_delete_sec_context)(&mut 0, &mut self.context, null_mut());
            (self.library.gss_release_name)(&mut 0, &mut self.service);
        }
    }

    /// Takes the service's answer, and returns the next message.
    pub(crate) fn step(&mut self, answer: &[u8]) -> Result<Vec<u8>, GssError> {
        let none = null_mut();
        // SAFETY: the handles are this session's, and the answer outlives the call. Each `none` is an optional argument.
        let (major, message) = self.library.call(|minor, output| unsafe {
            (self.library.gss_init_sec_context)(
                minor,
                self.credentials,
                &mut self.context,
                self.service,
                &Oid::of(KERBEROS),
                FLAGS,
                0,
                none,
                &Buffer::of(answer),
                none,
                output,
                none,
                none,
            )
        })?;
        self.is_established = major & CONTINUE_NEEDED == 0;
        Ok(message)
    }

    /// Returns a message with its signature.
    pub(crate) fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        // SAFETY: the context is this session's, and the message outlives the call. The null is an optional output.
        let signed = self.library.call(|minor, output| unsafe {
            (self.library.gss_wrap)(minor, self.context, 0, 0, &Buffer::of(message), null_mut(), output)
        });
        signed.map(|(_, bytes)| bytes)
    }

    /// Checks the signature of the service's message, and returns its content.
    pub(crate) fn verify(&mut self, signed: &[u8]) -> Result<Vec<u8>, GssError> {
        // The library may reorder the bytes in place.
        let mut signed = signed.to_vec();
        let input = Buffer { len: signed.len(), bytes: signed.as_mut_ptr() };
        // SAFETY: the context is this session's, and the message outlives the call. The nulls are optional outputs.
        let message = self.library.call(|minor, output| unsafe {
            (self.library.gss_unwrap)(minor, self.context, &input, output, null_mut(), null_mut())
        });
        message.map(|(_, bytes)| bytes)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.forget_service();
        // SAFETY: the handles are this session's, and these calls accept null.
        unsafe {
            (self.library.gss_release_cred)(&mut 0, &mut self.credentials);
            (self.library.gss_release_name)(&mut 0, &mut self.user);
        }
    }
}

impl Buffer {
    const fn of(bytes: &[u8]) -> Self {
        Self { len: bytes.len(), bytes: bytes.as_ptr() }
    }
}

impl Data {
    const fn of(bytes: &[u8]) -> Self {
        Self { magic: 0, len: bytes.len() as u32, bytes: bytes.as_ptr() }
    }
}

impl Oid {
    const fn of(bytes: &'static [u8]) -> Self {
        Self { len: bytes.len() as u32, bytes: bytes.as_ptr() }
    }
}
