"""Changes a small library in many ways. rustc is the oracle: the guard must fail where a program stops compiling."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from guard import JSON_FLAGS, compare, parse, show
from library import Library

LIBRARY = """
#[doc(hidden)]
pub mod log {
    #[derive(Clone)] pub struct Log { pub end: i64, secret: u8 }
    impl Log {
        pub fn flush(&self) {}
        pub fn seek(&self, offset: i64) -> Option<Range> { None }
        pub const fn limit() -> u8 { 1 }
        pub fn reopen(self) -> Self { self }
        pub fn each(&self, visit: impl FnMut(u8)) {}
        pub fn cursor(&self) -> crate::private::Cursor { crate::private::Cursor }
    }
    impl Iterator for Log { type Item = u8; fn next(&mut self) -> Option<Self::Item> { None } }
    pub struct Range { pub start: i64 }
    pub enum Codec { Gzip, Zstd(u8) }
    #[non_exhaustive] pub enum Cause { Lost }
    pub trait Source { fn list(&self); fn close(&self) {} }
    pub enum Level { Low, High }
    pub const MAGIC: u8 = 2;
}
pub use log::Codec;
mod private { pub struct Cursor; impl Cursor { pub fn advance(&self) {} } }
"""

PROGRAM = """
use topicfs::log::*;
struct Own;
impl Source for Own { fn list(&self) {} }
const BYTES: [u8; 2] = [Log::limit(), MAGIC];
const _: () = assert!(Level::High as u8 == 1);
fn work(log: Log, codec: topicfs::Codec, _: &dyn Source) -> impl Send {
    log.flush();
    let _: Option<Range> = log.seek(1_i64);
    let _ = (Range { start: log.end }, Cause::Lost);
    let mut sum = 0;
    log.each(|byte| sum += byte);
    log.cursor().advance();
    let _: Option<u8> = log.clone().next();
    match codec { Codec::Gzip | Codec::Zstd(_) => log.reopen() }
}
"""

BREAKS = {
    "a removed method": ("pub fn flush", "fn flush"),
    "a changed argument": ("offset: i64", "offset: u64"),
    "a changed result": ("Option<Range>", "Option<Codec>"),
    "a changed receiver": ("flush(&self)", "flush(&mut self)"),
    "a stricter bound": ("FnMut", "Fn"),
    "a lost const": ("const fn", "fn"),
    "a new variant of an exhaustive enum": ("Gzip,", "Gzip, Lz4,"),
    "an enum that is no longer exhaustive": ("pub enum Codec", "#[non_exhaustive] pub enum Codec"),
    "variants in another order": ("Low, High", "High, Low"),
    "a removed variant": ("Lost", "Gone"),
    "a new field of a variant": ("Zstd(u8)", "Zstd(u8, u8)"),
    "a new field of a struct that programs build": ("start: i64", "start: i64, pub end: i64"),
    "a private field in such a struct": ("start: i64", "start: i64, end: i64"),
    "a changed field": ("end: i64", "end: u64"),
    "a lost trait": ("#[derive(Clone)]", ""),
    "a lost auto trait": ("secret: u8", "secret: *const u8"),
    "a changed associated type": ("Item = u8", "Item = u16"),
    "a new required method": ("fn list(&self);", "fn list(&self); fn open(&self);"),
    "a lost default": ("close(&self) {}", "close(&self);"),
    "a trait that can't be an object": ("fn list(&self);", "fn list(&self); fn make() {}"),
    "a changed constant": ("MAGIC: u8", "MAGIC: i8"),
    "a lost re-export": ("pub use log::Codec;", ""),
    "a copy in place of a re-export": ("pub use log::Codec;", "pub enum Codec { Gzip, Zstd(u8) }"),
    "a removed method of a type without a path": ("pub fn advance", "fn advance"),
}

ADDITIONS = {
    "a method": ("pub fn flush", "pub fn sync(&self) {} pub fn flush"),
    "a hidden function": ("mod private", "#[doc(hidden)] pub fn help() {} mod private"),
    "a variant of an open enum": ("Lost", "Lost, Cut"),
    "a shorter path": ("pub use log::Codec;", "pub use log::{Codec, Range};"),
    "a path for a type that had none": ("mod private", "pub use private::Cursor; mod private"),
}

HARMLESS = {
    "a renamed argument": ("offset: i64", "to: i64"),
    "another private field": ("secret: u8", "secret: u8, more: u8"),
    "the type's name for Self": ("-> Self", "-> Log"),
    "a private method": ("pub fn flush", "pub(crate) fn sync(&self) {} pub fn flush"),
    "a private implementation": ("pub const MAGIC", "struct Disk; impl Source for Disk { fn list(&self) {} } pub const MAGIC"),
    "a deprecation": ("pub fn flush", "#[deprecated] pub fn flush"),
    "a type that is moved and renamed": ("pub struct Range { pub start: i64 }", "mod moved { pub struct Span { pub start: i64 } } pub use moved::Span as Range;"),
}


def build(source):
    """Returns the library's description, and whether the program compiles with it."""
    with tempfile.TemporaryDirectory() as directory:
        def run(text, *words, check=True):
            command = [*words, "--edition=2024", "--crate-type=lib", "--out-dir=.", "-"]
            environment = os.environ | {"RUSTC_BOOTSTRAP": "1"}
            return subprocess.run(command, input=text.encode(), cwd=directory, env=environment, capture_output=True, check=check)

        run(source, "rustdoc", "--crate-name=topicfs", *JSON_FLAGS)
        run(source, "rustc", "--crate-name=topicfs", "--emit=metadata")
        program = run(PROGRAM, "rustc", "--emit=metadata", "--extern=topicfs=libtopicfs.rmeta", check=False)
        return Library(Path(directory, "topicfs.json")), program.returncode == 0


class Guard(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.release, _ = build(LIBRARY)
        cls.released = parse(show(cls.release.facts))

    def changed(self, old, new):
        self.assertEqual(LIBRARY.count(old), 1)
        return build(LIBRARY.replace(old, new))

    def test_a_break_fails_even_if_all_that_is_new_is_allowed(self):
        for name, change in BREAKS.items():
            with self.subTest(name):
                library, compiles = self.changed(*change)
                self.assertFalse(compiles)
                new = library.facts - library.translate(self.released)
                self.assertIn("Released programs may rely", compare(library, self.released, set(), new))

    def test_an_addition_fails_until_the_printed_lines_are_listed(self):
        for name, change in ADDITIONS.items():
            with self.subTest(name):
                library, compiles = self.changed(*change)
                self.assertTrue(compiles)
                title, lines = compare(library, self.released, set(), set()).split("\n", 1)
                self.assertIn("These are new", title)
                self.assertEqual(compare(library, self.released, set(), parse(lines)), "")

    def test_a_change_that_no_program_can_notice_passes(self):
        for name, change in HARMLESS.items():
            with self.subTest(name):
                library, compiles = self.changed(*change)
                self.assertTrue(compiles)
                self.assertEqual(compare(library, self.released, set(), set()), "")

    def test_a_needless_exception_fails(self):
        fact = {("topicfs::log::Log", "fn flush(self: &Self)")}
        self.assertIn("not broken", compare(self.release, self.released, fact, set()))
        self.assertIn("not new", compare(self.release, self.released, set(), fact))
