//! The calls of the C library that the `net` layer needs.

use std::os::unix::process::CommandExt;
use std::process::Command;

/// Lets a program receive all signals. It would inherit the mask of a mount, which blocks `SIGINT` and `SIGTERM`.
pub(super) fn unblock_signals(command: &mut Command) {
    let unblock = || {
        let mut none = std::mem::MaybeUninit::uninit();
        // SAFETY: the first call initialises the set, and the second only reads it.
        unsafe {
            libc::sigemptyset(none.as_mut_ptr());
            libc::sigprocmask(libc::SIG_SETMASK, none.as_ptr(), std::ptr::null_mut());
        }
        Ok(())
    };
    // SAFETY: both calls are async-signal-safe, so they may run between `fork` and `exec`.
    unsafe { command.pre_exec(unblock) };
}

/// Restricts a static glibc to `/etc/hosts` and DNS, like musl. Call it before each look-up.
///
/// Even a static glibc loads the modules that the host's `/etc/nsswitch.conf` names. They belong to the host's glibc,
/// so the process can abort. Since glibc 2.34, the services `files` and `dns` are built in and load nothing.
pub(super) fn prepare_look_up() {
    #[cfg(target_env = "gnu")]
    {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        static ONCE: std::sync::Once = std::sync::Once::new();
        ONCE.call_once(|| {
            if is_static() {
                // SAFETY: both strings are constants that end with NUL. `ONCE` holds back the look-ups of other threads.
                unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
            }
        });
    }
}

/// Whether this program was linked statically, so that it can't load the system's libraries.
pub(super) fn is_static() -> bool {
    // `cfg(target_feature = "crt-static")` can't tell, since `packaging/build` gives that flag only to the binary's crate.
    // SAFETY: the call only reads a value that the kernel has passed to the process.
    unsafe { libc::getauxval(libc::AT_BASE) == 0 }
}
