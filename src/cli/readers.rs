//! Describes in one line which users can read a mount.

use std::fs;
use std::path::Path;

use crate::fs::attributes::rights::{Readers, Team, User};
use crate::fs::mounted::Fs;
use crate::storage::files::attached;

/// The options that decide who can read a mount.
#[derive(Debug, Clone, Copy)]
pub(super) struct Access {
    /// Whether other users may access the mount.
    pub(super) allow_other: bool,
    /// The group that the option `gid` names.
    pub(super) team: Option<Team>,
    /// Whether symbolic links in the source are followed.
    pub(super) follows_links: bool,
}

/// Describes who can read the mount on `point`. `None` if it is only the user who mounted it, as expected.
pub(super) fn line(fs: &Fs, point: &Path, access: Access) -> Option<String> {
    let accounts = Accounts::read();
    let names = |uid: u32| accounts.user(uid);
    let own = names(crate::mount::sys::effective_uid());
    if let Some(Team { gid, may_write }) = access.team {
        let members = accounts.members(gid);
        let appending = match (fs.is_writable(), may_write) {
            (false, _) => "",
            (true, false) => "; they can't append without `-o allow_group_write`",
            (true, true) => ", and append to it",
        };
        return Some(format!(
            "{members} can read {} with the credentials of this mount{appending}",
            point.display()
        ));
    }
    if !fs.source.has_local_files() {
        let root = if access.allow_other && own != "root" { " and root" } else { "" };
        let line = format!("only {own}{root} can read {}", point.display());
        return match access.allow_other {
            true => Some(format!(
                "{line}: allow_other uses the permissions of the source's files, and a cluster has no files. Each user \
                 can mount it with their own credentials, or `-o gid=GROUP` lets a group read with yours"
            )),
            false => accounts
                .behind_root()
                .filter(|_| own == "root")
                .map(|_| format!("{line}; a cluster can be mounted without sudo")),
        };
    }
    if !fs.source.archives.is_empty() {
        let is_tar = fs.source.paths().into_iter().all(|path| attached::tar_around(path).is_some());
        let who = match is_tar {
            true => "all who may read the tar file".to_owned(),
            false => format!(
                "only {own}: allow_other alone works for directories or for tar files, but not for buckets, backups or mixed sources. \
                 For a bucket, `-o gid=GROUP` lets a group read with your credentials"
            ),
        };
        return access.allow_other.then(|| format!("{} can be read by {who}", point.display()));
    }
    if access.allow_other {
        let text = text_for_all(&fs.readers(), &point.display().to_string(), &accounts)?;
        let links = if access.follows_links { "; links in the source are followed" } else { "" };
        return Some(text + links);
    }
    let person = accounts.behind_root().filter(|_| own == "root");
    if let Some(person) = person {
        let readers = fs.readers();
        let may_read = !readers.is_empty() && readers.iter().all(|readers| readers.include(&person));
        let help = if may_read {
            "; `-o allow_other` lets {} in as well"
        } else {
            "; {} may not read the source either"
        };
        return Some(format!(
            "only root can read {}{}",
            point.display(),
            help.replace("{}", &names(person.uid))
        ));
    }
    let links = "and links in the source are followed";
    access.follows_links.then(|| format!("only {own} can read {}, {links}", point.display()))
}

/// The line for a mount that other users may access.
fn text_for_all(all: &[Readers], point: &str, accounts: &Accounts) -> Option<String> {
    let (first, others) = all.split_first()?;
    let same = |other: &Readers| Readers { directory: first.directory.clone(), ..other.clone() } == *first;
    if others.iter().all(same) {
        let who = accounts.of(first);
        return Some(match &first.closed {
            Some(closed) => format!("{who} can read {point}: {} is closed to others", closed.display()),
            None if first.everybody => {
                format!("everybody can read in {point} what they can read in the source")
            }
            None => format!("{who} can read {point}: {} is closed to others", first.directory.display()),
        });
    }
    let one = |readers: &Readers| {
        format!("{} can read the topics of {}", accounts.of(readers), readers.directory.display())
    };
    Some(format!("in {point}, {}", all.iter().map(one).collect::<Vec<_>>().join("; ")))
}

/// The content of `/etc/passwd` and `/etc/group`. Users from other sources, such as LDAP, appear as numbers.
struct Accounts {
    users: String,
    groups: String,
}

impl Accounts {
    fn read() -> Self {
        let read = |path| {
            fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
        };
        Self { users: read("/etc/passwd"), groups: read("/etc/group") }
    }

    /// The user's name, or `user` and the id.
    fn user(&self, uid: u32) -> String {
        name_in(&self.users, uid).unwrap_or_else(|| format!("user {uid}"))
    }

    fn members(&self, gid: u32) -> String {
        let name = name_in(&self.groups, gid).unwrap_or_else(|| gid.to_string());
        format!("members of the group {name}")
    }

    /// Formats readers, for example as `only root, kafka and members of the group kafka`.
    fn of(&self, readers: &Readers) -> String {
        if readers.everybody {
            return "everybody".to_owned();
        }
        let user = (readers.uid != 0).then(|| self.user(readers.uid));
        let group = readers.gid.map(|gid| self.members(gid));
        match (user, group) {
            (Some(user), Some(group)) => format!("only root, {user} and {group}"),
            (Some(one), None) | (None, Some(one)) => format!("only root and {one}"),
            (None, None) => "only root".to_owned(),
        }
    }

    /// The user who called sudo, if there is one.
    fn behind_root(&self) -> Option<User> {
        let id = |name| std::env::var(name).ok()?.parse::<u32>().ok();
        let uid = id("SUDO_UID").filter(|uid| *uid != 0)?;
        let name = self.user(uid);
        let groups = self.groups.lines().filter_map(|line| {
            let mut fields = line.split(':').skip(2);
            let gid = fields.next()?.parse::<u32>().ok()?;
            fields.next()?.split(',').any(|member| member == name).then_some(gid)
        });
        Some(User { uid, groups: groups.chain(id("SUDO_GID")).collect() })
    }
}

/// Finds the name of an id in lines of the form `name:password:id:...`.
fn name_in(text: &str, id: u32) -> Option<String> {
    let lines = text.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let mut found = lines.filter(|fields| fields.get(2).and_then(|field| field.parse().ok()) == Some(id));
    found.next().and_then(|fields| fields.first().map(|name| (*name).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accounts() -> Accounts {
        Accounts {
            users: "root:x:0:0:root:/root:/bin/sh\nkafka:x:7:8::/:/bin/false\n".to_owned(),
            groups: "root:x:0:\nkafka:x:8:\nstaff:x:50:alice,kafka\n".to_owned(),
        }
    }

    fn readers(directory: &str, uid: u32, gid: Option<u32>, closed: Option<&str>) -> Readers {
        let everybody = closed.is_none();
        Readers { directory: directory.into(), uid, gid, everybody, closed: closed.map(Into::into) }
    }

    #[test]
    fn the_line_names_readers_and_the_closed_directory() {
        let text = |all: &[Readers]| text_for_all(all, "/mnt", &accounts());
        let open = readers("/a", 7, Some(8), None);
        assert_eq!(
            text(std::slice::from_ref(&open)).unwrap(),
            "everybody can read in /mnt what they can read in the source"
        );
        assert_eq!(text(&[open.clone(), readers("/b", 7, Some(8), None)]), text(std::slice::from_ref(&open)));
        let closed = readers("/var/k/data", 7, Some(8), Some("/var/k"));
        assert_eq!(
            text(&[closed]).unwrap(),
            "only root, kafka and members of the group kafka can read /mnt: /var/k is closed to others"
        );
        assert_eq!(
            text(&[open, readers("/b", 9, None, Some("/b"))]).unwrap(),
            "in /mnt, everybody can read the topics of /a; only root and user 9 can read the topics of /b"
        );
        assert_eq!(text(&[]), None);
    }
}
