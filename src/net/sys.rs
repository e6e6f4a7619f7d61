//! Makes look-ups of host names safe in a static binary. This is the only unsafe code of the `net` layer.
//!
//! Even a static glibc loads the modules that the host's `/etc/nsswitch.conf` names. They belong to the host's glibc,
//! so the process can abort. Since glibc 2.34, the services `files` and `dns` are built in and load nothing.

/// Restricts a static glibc to `/etc/hosts` and DNS, like musl. Call it before each look-up.
pub(super) fn prepare_look_up() {
    #[cfg(target_env = "gnu")]
    {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        static ONCE: std::sync::Once = std::sync::Once::new();
        ONCE.call_once(|| {
            // `cfg(target_feature = "crt-static")` can't tell, since `packaging/build` gives that flag only to the binary's crate.
            // SAFETY: the call only reads a value that the kernel has passed to the process.
            let has_dynamic_loader = unsafe { libc::getauxval(libc::AT_BASE) } != 0;
            if !has_dynamic_loader {
                // SAFETY: both strings are constants that end with NUL. `ONCE` holds back the look-ups of other threads.
                unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
            }
        });
    }
}
