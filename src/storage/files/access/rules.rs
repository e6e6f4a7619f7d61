//! Calculates with modes and POSIX ACLs (acl(5)). Does no I/O.
//!
//! The kernel shows an ACL as an extended attribute: a version of 32 bits, then entries of 8 bytes with a tag (16 bits), permissions
//! (16 bits) and an id (32 bits). All numbers are little-endian (`linux/posix_acl_xattr.h`). If a file has an ACL, the group bits of
//! its mode are the mask, which limits all entries except those of the owner and of others.

use std::collections::BTreeMap;

const VERSION: u32 = 2;
const OWNER: u8 = 0x01;
const USER: u8 = 0x02;
const OWNING_GROUP: u8 = 0x04;
const GROUP: u8 = 0x08;
const MASK: u8 = 0x10;
const OTHERS: u8 = 0x20;
/// The id in entries that name nobody.
const NO_ID: u32 = u32::MAX;

/// Permissions to read (4), write (2) and execute (1).
pub(crate) type Bits = u32;
pub(crate) const ALL: Bits = 0o7;

/// Who may do what with a file. The mask has been applied.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Rules {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) owner: Bits,
    pub(crate) users: BTreeMap<u32, Bits>,
    /// The owning group and the groups of the ACL.
    pub(crate) groups: BTreeMap<u32, Bits>,
    pub(crate) others: Bits,
}

impl Rules {
    /// `acl` is empty if the file has none. An ACL of an unknown form gives access only to the owner.
    pub(crate) fn new(uid: u32, gid: u32, mode: u32, acl: &[u8]) -> Self {
        let for_owner = || Self::new(uid, gid, mode & 0o700, &[]);
        let entries = match acl.strip_prefix(&VERSION.to_le_bytes()).map(<[u8]>::as_chunks) {
            Some((entries, [])) => entries,
            None if acl.is_empty() => &[],
            _ => return for_owner(),
        };
        let mask = mode >> 3 & ALL;
        let mut users = BTreeMap::new();
        let mut groups = BTreeMap::from([(gid, if acl.is_empty() { mask } else { 0 })]);
        for &[tag, _, bits, _, a, b, c, d] in entries {
            let (id, bits) = (u32::from_le_bytes([a, b, c, d]), Bits::from(bits) & mask);
            match tag {
                USER => _ = users.insert(id, bits),
                OWNING_GROUP => *groups.entry(gid).or_default() |= bits,
                GROUP => *groups.entry(id).or_default() |= bits,
                OWNER | MASK | OTHERS => {}
                _ => return for_owner(),
            }
        }
        Self { uid, gid, owner: mode >> 6 & ALL, users, groups, others: mode & ALL }
    }

    /// The rules of a directory for what is in it: those who may enter may do everything, and the others nothing.
    pub(crate) fn below(mut self) -> Self {
        let all = self.users.values_mut().chain(self.groups.values_mut());
        for bits in all.chain([&mut self.owner, &mut self.others]) {
            *bits = if *bits & 1 == 0 { 0 } else { ALL };
        }
        self
    }

    /// Whether everybody may do everything.
    pub(super) fn is_open(&self) -> bool {
        self.users.values().fold(self.of_anybody(), |all, bits| all & bits) == ALL
    }

    /// The rules that permit only what both permit. Owner and group stay, and so do the owner's permissions.
    pub(super) fn and(&self, other: &Self) -> Self {
        let users = self.users.keys().chain(other.users.keys()).filter(|uid| **uid != self.uid);
        let groups = self.groups.keys().chain(other.groups.keys());
        Self {
            users: users.map(|&uid| (uid, self.of_user(uid) & other.of_user(uid))).collect(),
            groups: groups.map(|&gid| (gid, self.of_group(gid) & other.of_group(gid))).collect(),
            others: self.others & other.others,
            ..*self
        }
    }

    /// The same rules for a file with another owner and group. The former ones are named in the ACL.
    pub(super) fn owned_by(mut self, uid: u32, gid: u32) -> Self {
        self.groups.insert(gid, self.of_group(gid));
        self.users.insert(self.uid, self.owner);
        self.users.remove(&uid);
        Self { uid, gid, ..self }
    }

    /// A mode that permits nobody more than these rules, for a file without an ACL.
    pub(super) fn mode_alone(&self) -> u32 {
        let of_users = self.users.values().fold(ALL, |all, bits| all & bits);
        let named = self.groups.iter().filter(|(gid, _)| **gid != self.gid);
        let others = named.fold(self.others & of_users, |all, (_, bits)| all & bits);
        self.owner << 6 | (self.of_group(self.gid) & of_users) << 3 | others
    }

    /// The mode and the ACL that say these rules.
    pub(super) fn mode_and_acl(&self) -> (u32, Vec<u8>) {
        // With an empty mask, Linux would ignore the entries that deny what others may do.
        let mask = self.users.values().chain(self.groups.values()).fold(self.others, |all, bits| all | bits);
        let users = self.users.iter().map(|(&uid, &bits)| (USER, bits, uid));
        let named = self.groups.iter().filter(|(gid, _)| **gid != self.gid);
        let entries = std::iter::once((OWNER, self.owner, NO_ID))
            .chain(users)
            .chain([(OWNING_GROUP, self.of_group(self.gid), NO_ID)])
            .chain(named.map(|(&gid, &bits)| (GROUP, bits, gid)))
            .chain([(MASK, mask, NO_ID), (OTHERS, self.others, NO_ID)]);
        let words = entries.flat_map(|(tag, bits, id)| [u32::from(tag) | bits << 16, id]);
        let acl = std::iter::once(VERSION).chain(words).flat_map(u32::to_le_bytes).collect();
        (self.owner << 6 | mask << 3 | self.others, acl)
    }

    /// The permissions of the user `uid` with the groups `gids`, by the access check of acl(5).
    pub(crate) fn permitted(&self, uid: u32, gids: &[u32]) -> Bits {
        let of_groups = gids.iter().filter_map(|gid| self.groups.get(gid).copied()).reduce(|a, b| a | b);
        let named = if uid == self.uid { Some(self.owner) } else { self.users.get(&uid).copied() };
        named.or(of_groups).unwrap_or(self.others)
    }

    /// The permissions that the user `uid` has for certain, without knowing their groups.
    pub(crate) fn of_user(&self, uid: u32) -> Bits {
        let named = if uid == self.uid { Some(&self.owner) } else { self.users.get(&uid) };
        named.copied().unwrap_or_else(|| self.of_anybody())
    }

    /// The least permissions of a member of the group `gid` who has no user entry.
    pub(crate) fn of_group(&self, gid: u32) -> Bits {
        self.groups.get(&gid).copied().unwrap_or_else(|| self.of_anybody())
    }

    /// The least permissions of a user who has no user entry.
    pub(crate) fn of_anybody(&self) -> Bits {
        self.groups.values().fold(self.others, |all, bits| all & bits)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::prelude::*;

    use super::*;

    fn rules() -> impl Strategy<Value = Rules> {
        let named = || btree_map(1..4_u32, 0..=ALL, 0..3);
        (1..4_u32, 0..=ALL, named(), named(), 0..=ALL).prop_map(|(gid, bits, users, mut groups, others)| {
            groups.insert(gid, bits);
            Rules { uid: 0, gid, owner: ALL, users, groups, others }
        })
    }

    proptest! {
        #[test]
        fn no_calculation_permits_anybody_more(a in rules(), b in rules(), uid in 1..5_u32, gids in proptest::collection::vec(1..5_u32, 0..3)) {
            let (mode, acl) = a.mode_and_acl();
            prop_assert_eq!(&Rules::new(a.uid, a.gid, mode, &acl), &a);
            let (of_a, of_b) = (a.permitted(uid, &gids), b.permitted(uid, &gids));
            prop_assert_eq!(a.and(&a).permitted(uid, &gids), of_a);
            prop_assert_eq!(a.and(&b).permitted(uid, &gids) & !(of_a & of_b), 0);
            prop_assert_eq!(Rules::new(a.uid, a.gid, a.mode_alone(), &[]).permitted(uid, &gids) & !of_a, 0);
            prop_assert_eq!(a.owned_by(9, b.gid).permitted(uid, &gids) & !of_a, 0);
        }
    }
}
