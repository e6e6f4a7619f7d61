//! Combines the permissions of several source files into the owner, group and mode of one node.
//!
//! The kernel checks only these three for a node of the mount. Often they can't say exactly who may read the source:
//! the records may belong to one user and their directory to another, and an ACL can name many users. Then the node
//! gives access to fewer people than the source does, never to more.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;

use crate::fs::attributes::Owner;

/// The permission bits of a mode: read, write, and execute, which lets users enter a directory.
type Bits = u8;

const READ: Bits = 4;
const WRITE: Bits = 2;
const ENTER: Bits = 1;
const ALL: Bits = READ | WRITE | ENTER;

/// The permissions of a file or directory of the source, from its mode and its ACL.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Permissions {
    uid: u32,
    gid: u32,
    owner: Bits,
    group: Bits,
    others: Bits,
    /// Users in the ACL. Its mask has been applied.
    users: Vec<(u32, Bits)>,
    /// Groups in the ACL. Its mask has been applied.
    groups: Vec<(u32, Bits)>,
}

/// A user and all their groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// 0 is root, who may do everything.
    pub uid: u32,
    /// Includes the user's primary group.
    pub groups: Vec<u32>,
}

impl User {
    /// Returns the user of this process, with all groups.
    pub(super) fn of_process(uid: u32, gid: u32) -> Self {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let groups = status.lines().find_map(|line| line.strip_prefix("Groups:")).unwrap_or_default();
        let groups = groups.split_whitespace().filter_map(|group| group.parse().ok());
        Self { uid, groups: groups.chain([gid]).collect() }
    }
}

impl Permissions {
    /// Reads the permissions from a file's mode.
    pub(super) fn of_mode(metadata: &Metadata) -> Self {
        Self::new(metadata.uid(), metadata.gid(), metadata.mode())
    }

    fn new(uid: u32, gid: u32, mode: u32) -> Self {
        let bits = |shift: u32| Bits::try_from(mode >> shift & 7).unwrap_or(0);
        let (owner, group, others) = (bits(6), bits(3), bits(0));
        Self { uid, gid, owner, group, others, users: Vec::new(), groups: Vec::new() }
    }

    /// Applies an ACL, the value of `system.posix_acl_access`. It has a version of 32 bits, and entries of 8 bytes: tag
    /// (16 bits), permissions (16 bits) and id (32 bits), all little-endian (`linux/posix_acl_xattr.h`). An ACL of
    /// another form gives access only to the owner.
    pub(super) fn with_acl(mut self, acl: &[u8]) -> Self {
        const VERSION: [u8; 4] = [2, 0, 0, 0];
        let entries = acl.strip_prefix(&VERSION).map(<[u8]>::as_chunks::<8>);
        let Some((entries, [])) = entries else { return self.for_owner_alone() };
        let mut mask = ALL;
        for &[tag, _, bits, _, a, b, c, d] in entries {
            let (bits, id) = (bits & ALL, u32::from_le_bytes([a, b, c, d]));
            match tag {
                0x01 => self.owner = bits,
                0x02 => self.users.push((id, bits)),
                0x04 => self.group = bits,
                0x08 => self.groups.push((id, bits)),
                0x10 => mask = bits,
                0x20 => self.others = bits,
                _ => return self.for_owner_alone(),
            }
        }
        self.group &= mask;
        self.users.iter_mut().chain(&mut self.groups).for_each(|(_, bits)| *bits &= mask);
        self
    }

    /// Removes the permissions of everybody but the owner.
    pub(super) fn for_owner_alone(self) -> Self {
        Self { group: 0, others: 0, users: Vec::new(), groups: Vec::new(), ..self }
    }

    /// Returns the limit that a directory puts on the files below it: all permissions for users who may enter it, none
    /// for others.
    pub(super) fn below(mut self) -> Self {
        let users = self.users.iter_mut().map(|(_, bits)| bits);
        let groups = self.groups.iter_mut().map(|(_, bits)| bits);
        for bits in
            [&mut self.owner, &mut self.group, &mut self.others].into_iter().chain(users).chain(groups)
        {
            *bits = if *bits & ENTER == 0 { 0 } else { ALL };
        }
        self
    }

    /// Whether everybody may enter the directory.
    pub(super) fn lets_all_in(&self) -> bool {
        self.for_any_group() & self.for_named_users(0) & ENTER != 0
    }

    /// Whether everybody may read the file.
    pub(super) fn lets_all_read(&self) -> bool {
        self.for_any_group() & self.for_named_users(0) & READ != 0
    }

    /// Whether it is certain that all who may read this file may also read `other`.
    pub(super) fn has_no_reader_beyond(&self, other: &Self) -> bool {
        let is_within = |own: Bits, other: Bits| own & !other & READ == 0;
        let is_private =
            self.groups.iter().chain(&self.users).fold(self.group | self.others, |all, (_, bits)| all | bits)
                & READ
                == 0;
        if is_private {
            return is_within(self.owner, other.for_uid(self.uid));
        }
        (self.uid, self.gid, &self.users, &self.groups) == (other.uid, other.gid, &other.users, &other.groups)
            && is_within(self.owner, other.owner)
            && is_within(self.group, other.group)
            && is_within(self.others, other.others)
    }

    /// Returns the permissions of `user`, by the rules of acl(5).
    fn for_user(&self, user: &User) -> Bits {
        if user.uid == 0 {
            return ALL;
        }
        if user.uid == self.uid {
            return self.owner;
        }
        if let Some((_, bits)) = self.users.iter().find(|(uid, _)| *uid == user.uid) {
            return *bits;
        }
        let own = [(self.gid, self.group)];
        let mut matching =
            own.iter().chain(&self.groups).filter(|(gid, _)| user.groups.contains(gid)).peekable();
        match matching.peek() {
            Some(_) => matching.fold(0, |bits, (_, more)| bits | more),
            None => self.others,
        }
    }

    /// Returns the permissions that the user `uid` is sure to have, whatever their groups are.
    fn for_uid(&self, uid: u32) -> Bits {
        match self.users.iter().find(|(user, _)| *user == uid) {
            _ if uid == 0 => ALL,
            _ if uid == self.uid => self.owner,
            Some((_, bits)) => *bits,
            None => self.for_any_group(),
        }
    }

    /// Returns the permissions that every member of the group is sure to have. `owner` doesn't count: the node has an
    /// entry for that user.
    fn for_members(&self, gid: u32, owner: u32) -> Bits {
        let own = [(self.gid, self.group)];
        let mut matching = own.iter().chain(&self.groups).filter(|(group, _)| *group == gid).peekable();
        let bits = match matching.peek() {
            Some(_) => matching.fold(0, |bits, (_, more)| bits | more),
            None => self.for_any_group(),
        };
        bits & self.for_named_users(owner)
    }

    /// Returns the permissions that all users are sure to have who are neither `owner` nor in the group.
    fn for_rest(&self, gid: u32, owner: u32) -> Bits {
        let own = [(self.gid, self.group)];
        let others = own.iter().chain(&self.groups).filter(|(group, _)| *group != gid);
        others.fold(self.others, |bits, (_, less)| bits & less) & self.for_named_users(owner)
    }

    /// Returns the permissions that a user without an own entry is sure to have, whatever their groups are.
    fn for_any_group(&self) -> Bits {
        self.groups.iter().fold(self.others & self.group, |bits, (_, less)| bits & less)
    }

    /// Returns the permissions of each user with an own entry, leaving out `except` and root.
    fn for_named_users(&self, except: u32) -> Bits {
        let own = [(self.uid, self.owner)];
        let users = own.iter().chain(&self.users).filter(|(uid, _)| ![0, except].contains(uid));
        users.fold(ALL, |bits, (_, less)| bits & less)
    }
}

/// Owner, group and permissions of a node in the mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NodePermissions {
    pub(super) uid: u32,
    pub(super) gid: u32,
    owner: Bits,
    group: Bits,
    others: Bits,
}

impl NodePermissions {
    /// Returns the owner, group and mode that come closest to what `all` permissions allow together, and never exceed
    /// it. The user who mounted, `mounter`, keeps the access that the source gives them.
    pub(super) fn of(all: &[Permissions], mounter: &User) -> Self {
        let uids: Vec<u32> = all.iter().rev().flat_map(|one| once_and(one.uid, &one.users)).collect();
        let best = Self::best(all, &uids);
        let for_mounter = all.iter().fold(ALL, |bits, one| bits & one.for_user(mounter));
        if for_mounter & !best.for_user(mounter) & (READ | ENTER) == 0 {
            return best;
        }
        Self { owner: for_mounter, ..Self::best(all, &[mounter.uid]) }
    }

    /// Chooses the owner among `uids`, and the group, that give access to most people.
    fn best(all: &[Permissions], uids: &[u32]) -> Self {
        /// How many users and groups of ACLs are tried, at most.
        const MOST: usize = 16;
        let together = |bits: &dyn Fn(&Permissions) -> Bits| all.iter().fold(ALL, |sum, one| sum & bits(one));
        let gids: Vec<u32> = all.iter().rev().flat_map(|one| once_and(one.gid, &one.groups)).collect();
        let mut best: Option<(Self, [u32; 4])> = None;
        for uid in distinct(uids).take(MOST) {
            for gid in distinct(&gids).take(MOST) {
                let shown = Self {
                    uid,
                    gid,
                    owner: together(&|one| one.for_uid(uid)),
                    group: together(&|one| one.for_members(gid, uid)),
                    others: together(&|one| one.for_rest(gid, uid)),
                };
                // Root needs no permission, so another owner with access is preferred.
                let owner = if uid == 0 { 0 } else { shown.owner };
                let classes = [shown.others, shown.group, owner, shown.owner];
                let reach = classes.map(|bits| (bits & (READ | ENTER)).count_ones());
                if best.is_none_or(|(_, most)| reach > most) {
                    best = Some((shown, reach));
                }
            }
        }
        best.map_or(Self { uid: 0, gid: 0, owner: ALL, group: 0, others: 0 }, |(shown, _)| shown)
    }

    fn for_user(&self, user: &User) -> Bits {
        match user {
            User { uid: 0, .. } => ALL,
            User { uid, .. } if *uid == self.uid => self.owner,
            User { groups, .. } if groups.contains(&self.gid) => self.group,
            _ => self.others,
        }
    }

    /// Whether the owner, the group and all others may both read and enter.
    pub(super) fn lets_in(&self) -> [bool; 3] {
        [self.owner, self.group, self.others].map(|bits| bits & (READ | ENTER) == READ | ENTER)
    }

    /// Lets everybody enter. The right to list and write stays as it is.
    pub(super) const fn open_to_enter(self) -> Self {
        let Self { owner, group, others, .. } = self;
        Self { owner: owner | ENTER, group: group | ENTER, others: others | ENTER, ..self }
    }

    /// Returns the rights of a node that shows a directory of the source.
    pub(super) fn of_directory(self) -> Owner {
        let Self { uid, gid, .. } = self;
        let (file_mode, dir_mode) = (self.mode(READ), self.mode(READ | ENTER));
        Owner { uid, gid, file_mode, dir_mode, append_mode: self.mode(WRITE) }
    }

    /// Returns the rights of a node that is made from a file. Users who may read the file may also enter directories
    /// made from it.
    pub(super) fn of_file(self) -> Owner {
        let Self { uid, gid, .. } = self;
        let file_mode = self.mode(READ);
        Owner { uid, gid, file_mode, dir_mode: file_mode | file_mode >> 2, append_mode: self.mode(WRITE) }
    }

    fn mode(&self, kept: Bits) -> u16 {
        let [owner, group, others] = [self.owner, self.group, self.others].map(|bits| u16::from(bits & kept));
        owner << 6 | group << 3 | others
    }
}

fn once_and(id: u32, named: &[(u32, Bits)]) -> impl Iterator<Item = u32> + '_ {
    std::iter::once(id).chain(named.iter().map(|(id, _)| *id))
}

/// Removes repeated ids, and keeps the order.
fn distinct(ids: &[u32]) -> impl Iterator<Item = u32> + '_ {
    ids.iter()
        .enumerate()
        .filter(|(at, id)| !ids.iter().take(*at).any(|earlier| earlier == *id))
        .map(|(_, id)| *id)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ROOT: User = User { uid: 0, groups: Vec::new() };

    fn mode(uid: u32, gid: u32, mode: u32) -> Permissions {
        Permissions::new(uid, gid, mode)
    }

    fn shown(all: &[Permissions]) -> (u32, u32, u16) {
        let shown = NodePermissions::of(all, &ROOT);
        (shown.uid, shown.gid, shown.mode(ALL))
    }

    fn acl(entries: &[(u8, Bits, u32)]) -> Vec<u8> {
        let entry = |(tag, bits, id): &(u8, Bits, u32)| {
            let [a, b, c, d] = id.to_le_bytes();
            [*tag, 0, *bits, 0, a, b, c, d]
        };
        [2, 0, 0, 0].into_iter().chain(entries.iter().flat_map(entry)).collect()
    }

    #[test]
    fn one_owner_is_shown_exactly() {
        assert_eq!(shown(&[mode(7, 8, 0o754)]), (7, 8, 0o754));
        assert_eq!(shown(&[mode(7, 8, 0o755), mode(7, 8, 0o640)]), (7, 8, 0o640));
    }

    #[test]
    fn a_closed_parent_directory_restricts_the_files_below_it() {
        let root = mode(0, 0, 0o755).below();
        let file = mode(7, 8, 0o644);
        assert_eq!(shown(&[root.clone(), mode(7, 8, 0o750).below(), file.clone()]), (7, 8, 0o640));
        assert_eq!(shown(&[root.clone(), mode(0, 0, 0o711).below(), file.clone()]), (7, 8, 0o644));
        assert_eq!(shown(&[root.clone(), mode(0, 8, 0o750).below(), file.clone()]), (0, 8, 0o740));
        assert_eq!(shown(&[root, mode(0, 0, 0o700).below(), file]), (0, 8, 0o700));
    }

    #[test]
    fn an_acl_for_one_user_opens_nothing_to_the_group() {
        // `chmod 700; setfacl -m u:4242:rx`: the mode's group bits are the mask.
        let entries =
            [(1, 7, u32::MAX), (2, 5, 4242), (4, 0, u32::MAX), (16, 5, u32::MAX), (32, 0, u32::MAX)];
        let permissions = mode(7, 8, 0o750).with_acl(&acl(&entries));
        assert_eq!(shown(std::slice::from_ref(&permissions)), (7, 8, 0o700));
        let mounter = User { uid: 4242, groups: vec![4242] };
        let shown = NodePermissions::of(&[permissions], &mounter);
        assert_eq!((shown.uid, shown.mode(ALL)), (4242, 0o500));
    }

    #[test]
    fn an_acl_for_one_group_is_shown_exactly() {
        let entries = [(1, 7, 0), (4, 0, 0), (8, 5, 99), (16, 7, 0), (32, 0, 0)];
        assert_eq!(shown(&[mode(7, 8, 0o770).with_acl(&acl(&entries))]), (7, 99, 0o750));
    }

    #[test]
    fn users_whom_an_acl_denies_are_denied() {
        let entries = [(1, 7, 0), (2, 0, 4242), (4, 5, 0), (16, 5, 0), (32, 5, 0)];
        // The kernel denies access to the owner, who has no permission of their own.
        assert_eq!(shown(&[mode(7, 8, 0o755).with_acl(&acl(&entries))]), (4242, 8, 0o055));
    }

    #[test]
    fn an_invalid_acl_gives_access_only_to_the_owner() {
        for wrong in [&b""[..], b"\x01\0\0\0", b"\x02\0\0\0abc", b"\x02\0\0\0\x40\0\x07\0\0\0\0\0"] {
            assert_eq!(shown(&[mode(7, 8, 0o755).with_acl(wrong)]), (7, 8, 0o700), "{wrong:?}");
        }
    }

    fn permissions() -> impl Strategy<Value = Permissions> {
        let named = || prop::collection::vec((0..4_u32, 0..8_u8), 0..3);
        (0..4_u32, 0..4_u32, 0..0o1000_u32, named(), named()).prop_map(
            |(uid, gid, bits, mut users, mut groups)| {
                users.sort_unstable();
                users.dedup_by_key(|(uid, _)| *uid);
                groups.sort_unstable();
                groups.dedup_by_key(|(gid, _)| *gid);
                Permissions { users, groups, ..Permissions::new(uid, gid, bits) }
            },
        )
    }

    proptest! {
        #![proptest_config(crate::format::testing::seeded(256))]

        #[test]
        fn no_user_gets_more_access_than_the_source_allows(
            all in prop::collection::vec(permissions(), 1..4), mounter in 0..5_u32, member_of in 0..16_u32,
        ) {
            let groups_of = |set: u32| (0..4).filter(|gid| set >> gid & 1 == 1).collect::<Vec<u32>>();
            let mounter = User { uid: mounter, groups: groups_of(member_of) };
            let shown = NodePermissions::of(&all, &mounter);
            for uid in 1..5 {
                for set in 0..16 {
                    let user = if uid == mounter.uid { mounter.clone() } else { User { uid, groups: groups_of(set) } };
                    let allowed = all.iter().fold(ALL, |bits, one| bits & one.for_user(&user));
                    let got = shown.for_user(&user);
                    prop_assert_eq!(got & !allowed, 0, "{:?} by {:?}", user, shown);
                    if user == mounter {
                        prop_assert_eq!(allowed & !got & (READ | ENTER), 0, "{:?} by {:?}", user, shown);
                    }
                }
            }
        }
    }
}
