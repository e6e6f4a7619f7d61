//! Combines the permissions of several source files into the owner, group and mode of one node.
//!
//! The kernel checks only these three for a node of the mount. Often they can't say exactly who may read the source:
//! the records may belong to one user and their directory to another, and an ACL can name many users. Then the node
//! gives access to fewer people than the source does, never to more.

use crate::fs::attributes::Owner;
use crate::storage::files::access::rules::{ALL, Bits, Rules};

const READ: Bits = 4;
const WRITE: Bits = 2;
const ENTER: Bits = 1;

/// Stands for an ACL that can't be read. It has no valid form, so it gives access only to the owner.
pub(super) const UNREADABLE_ACL: &[u8] = &[0];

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
        let groups =
            rustix::process::getgroups().unwrap_or_default().into_iter().map(rustix::process::Gid::as_raw);
        Self { uid, groups: groups.chain([gid]).collect() }
    }
}

/// Whether everybody may enter the directory.
pub(super) fn lets_all_in(rules: &Rules) -> bool {
    rules.of_anybody() & for_named_users(rules, 0) & ENTER != 0
}

/// Whether it is certain that all who may read the file with the rules `own` may also read the one with `other`.
pub(super) fn has_no_reader_beyond(own: &Rules, other: &Rules) -> bool {
    let is_within = |own: Bits, other: Bits| own & !other & READ == 0;
    if own.users.values().chain(own.groups.values()).chain([&own.others]).all(|bits| bits & READ == 0) {
        return is_within(own.owner, for_uid(other, own.uid));
    }
    (own.uid, own.gid, &own.users) == (other.uid, other.gid, &other.users)
        && own.groups.keys().eq(other.groups.keys())
        && own.groups.values().zip(other.groups.values()).all(|(own, other)| is_within(*own, *other))
        && is_within(own.owner, other.owner)
        && is_within(own.others, other.others)
}

/// Whether everybody may read the file.
pub(super) fn lets_all_read(rules: &Rules) -> bool {
    rules.of_anybody() & for_named_users(rules, 0) & READ != 0
}

fn for_user(rules: &Rules, user: &User) -> Bits {
    if user.uid == 0 { ALL } else { rules.permitted(user.uid, &user.groups) }
}

/// Returns the permissions that the user `uid` is sure to have, whatever their groups are.
fn for_uid(rules: &Rules, uid: u32) -> Bits {
    if uid == 0 { ALL } else { rules.of_user(uid) }
}

/// Returns the permissions that all users are sure to have who are neither `owner` nor in the group.
fn for_rest(rules: &Rules, gid: u32, owner: u32) -> Bits {
    let others = rules.groups.iter().filter(|(group, _)| **group != gid);
    others.fold(rules.others, |bits, (_, less)| bits & less) & for_named_users(rules, owner)
}

/// Returns the permissions of each user with an own entry, leaving out `except` and root.
fn for_named_users(rules: &Rules, except: u32) -> Bits {
    let users = rules.users.iter().chain([(&rules.uid, &rules.owner)]);
    users.filter(|(uid, _)| ![0, except].contains(uid)).fold(ALL, |bits, (_, less)| bits & less)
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
    pub(super) fn of(all: &[Rules], mounter: &User) -> Self {
        let uids: Vec<u32> = all
            .iter()
            .rev()
            .flat_map(|one| [&one.uid].into_iter().chain(one.users.keys()))
            .copied()
            .collect();
        let best = Self::best(all, &uids);
        let for_mounter = all.iter().fold(ALL, |bits, one| bits & for_user(one, mounter));
        if for_mounter & !best.for_user(mounter) & (READ | ENTER) == 0 {
            return best;
        }
        Self { owner: for_mounter, ..Self::best(all, &[mounter.uid]) }
    }

    /// Chooses the owner among `uids`, and the group, that give access to most people.
    fn best(all: &[Rules], uids: &[u32]) -> Self {
        /// How many users and groups of ACLs are tried, at most.
        const MOST: usize = 16;
        let together = |bits: &dyn Fn(&Rules) -> Bits| all.iter().fold(ALL, |sum, one| sum & bits(one));
        let gids: Vec<u32> = all
            .iter()
            .rev()
            .flat_map(|one| [&one.gid].into_iter().chain(one.groups.keys()))
            .copied()
            .collect();
        let mut best: Option<(Self, [u32; 4])> = None;
        for uid in distinct(uids).take(MOST) {
            for gid in distinct(&gids).take(MOST) {
                let shown = Self {
                    uid,
                    gid,
                    owner: together(&|one| for_uid(one, uid)),
                    group: together(&|one| one.of_group(gid) & for_named_users(one, uid)),
                    others: together(&|one| for_rest(one, gid, uid)),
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
        let [owner, group, others] = [self.owner, self.group, self.others].map(|bits| bits & kept);
        u16::try_from(owner << 6 | group << 3 | others).unwrap_or(0)
    }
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

    fn mode(uid: u32, gid: u32, mode: u32) -> Rules {
        Rules::new(uid, gid, mode, &[])
    }

    fn shown(all: &[Rules]) -> (u32, u32, u16) {
        let shown = NodePermissions::of(all, &ROOT);
        (shown.uid, shown.gid, shown.mode(ALL))
    }

    fn acl(entries: &[(u8, u8, u32)]) -> Vec<u8> {
        let entry = |(tag, bits, id): &(u8, u8, u32)| {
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
        let permissions = Rules::new(7, 8, 0o750, &acl(&entries));
        assert_eq!(shown(std::slice::from_ref(&permissions)), (7, 8, 0o700));
        let mounter = User { uid: 4242, groups: vec![4242] };
        let shown = NodePermissions::of(&[permissions], &mounter);
        assert_eq!((shown.uid, shown.mode(ALL)), (4242, 0o500));
    }

    #[test]
    fn an_acl_for_one_group_is_shown_exactly() {
        let entries = [(1, 7, 0), (4, 0, 0), (8, 5, 99), (16, 7, 0), (32, 0, 0)];
        assert_eq!(shown(&[Rules::new(7, 8, 0o770, &acl(&entries))]), (7, 99, 0o750));
    }

    #[test]
    fn users_whom_an_acl_denies_are_denied() {
        let entries = [(1, 7, 0), (2, 0, 4242), (4, 5, 0), (16, 5, 0), (32, 5, 0)];
        // The kernel denies access to the owner, who has no permission of their own.
        assert_eq!(shown(&[Rules::new(7, 8, 0o755, &acl(&entries))]), (4242, 8, 0o055));
    }

    #[test]
    fn an_invalid_acl_gives_access_only_to_the_owner() {
        for wrong in [UNREADABLE_ACL, b"\x01\0\0\0", b"\x02\0\0\0abc", b"\x02\0\0\0\x40\0\x07\0\0\0\0\0"] {
            assert_eq!(shown(&[Rules::new(7, 8, 0o755, wrong)]), (7, 8, 0o700), "{wrong:?}");
        }
    }

    fn permissions() -> impl Strategy<Value = Rules> {
        let named = || prop::collection::btree_map(0..4_u32, 0..=ALL, 0..3);
        (0..4_u32, 0..4_u32, 0..0o1000_u32, named(), named()).prop_map(|(uid, gid, bits, users, groups)| {
            let mut rules = Rules { users, ..mode(uid, gid, bits) };
            rules.groups.extend(groups);
            rules
        })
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
                    let allowed = all.iter().fold(ALL, |bits, one| bits & for_user(one, &user));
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
