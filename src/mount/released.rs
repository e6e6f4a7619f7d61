//! The methods of the first release, as thin wrappers. The crate itself must not call them.

use std::io;
use std::path::Path;

use crate::mount::background::Reporter;
use crate::mount::mountinfo::{Mount, Mounts};
use crate::mount::session::Mounted;
use crate::mount::signals::Signals;

#[doc(hidden)]
impl Reporter {
    #[deprecated = "use `report_success`"]
    pub fn serves(self) -> io::Result<()> {
        self.report_success()
    }

    #[deprecated = "use `report_failure`"]
    pub fn failed(&self, text: &str) -> bool {
        self.report_failure(text)
    }
}

#[doc(hidden)]
impl Mounts {
    #[deprecated = "use `containing`"]
    pub fn around(&self, path: &Path) -> Option<&Mount> {
        self.containing(path)
    }
}

#[doc(hidden)]
impl Signals {
    #[deprecated = "use `hold_during`"]
    pub fn around<E>(&self, mount: impl FnOnce() -> Result<Mounted, E>) -> Result<Mounted, E> {
        self.hold_during(mount)
    }
}
