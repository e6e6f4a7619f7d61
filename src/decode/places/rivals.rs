//! Chooses among the files of a folder that have the same id, name or type.

use std::cmp::Reverse;
use std::path::Path;

use crate::decode::places::miss::Miss;
use crate::decode::shapes::Shapes;

/// The first three are the extensions of the languages, and the others those of descriptor sets.
pub(in crate::decode) const EXTENSIONS: [&str; 8] =
    [".avsc", ".proto", ".json", ".desc", ".pb", ".binpb", ".protoset", ".dsc"];

/// Files that may each be the one that is looked for.
pub(super) struct Rivals<'a, 'b> {
    pub(super) directory: &'b Path,
    pub(super) files: Vec<&'a str>,
    /// The type in which they must agree.
    pub(super) name: &'b str,
    /// The file that refers to them. Its own folder comes first.
    pub(super) referrer: &'b str,
}

impl<'a> Rivals<'a, '_> {
    /// Returns the nearest file. Of the others that differ from it, one that is as near makes this fail, and one that is only deeper or
    /// has a later extension is added to `doubts`.
    pub(super) fn choose(
        mut self,
        shapes_of: impl Fn(&str) -> Option<Shapes>,
        doubts: &mut Vec<String>,
    ) -> Result<Option<&'a str>, Miss> {
        let referrer = self.referrer;
        self.files.sort_by_key(|file| rank(file, referrer));
        let Some((best, others)) = self.files.split_first() else { return Ok(None) };
        let (shared_folders, ..) = rank(best, referrer);
        let mut others = others.iter().filter(|file| rank(file, referrer).0 == shared_folders).peekable();
        let Some(own) = others.peek().and_then(|_| shapes_of(best)) else { return Ok(Some(best)) };
        let differs = |file: &&&str| shapes_of(file).is_none_or(|other| own.differ(&other, self.name));
        let Some(other) = others.find(differs) else { return Ok(Some(best)) };
        let [first, second] = [best, other].map(|file| self.directory.join(file).display().to_string());
        let subject = if self.name.is_empty() { "the schema" } else { self.name };
        if rank(best, referrer) == rank(other, referrer) {
            return Err(Miss::Unusable(format!(
                "{first} and {second} define {subject} differently; remove one, or name a folder or file that has only one"
            )));
        }
        doubts.push(format!("{first} is used, although {second} defines {subject} differently"));
        Ok(Some(best))
    }
}

fn rank(file: &str, referrer: &str) -> (Reverse<usize>, Option<usize>, usize) {
    let folders = |path| str::split_inclusive(path, '/').filter(|name| name.ends_with('/'));
    let shared = folders(file).zip(folders(referrer)).take_while(|(own, other)| own == other).count();
    let extension = EXTENSIONS.iter().position(|extension| file.ends_with(extension));
    (Reverse(shared), extension, folders(file).count())
}
