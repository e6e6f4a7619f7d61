//! Chooses the ACLs of a restore. Nobody gets a right on a topic's records that they lacked in the source.
//!
//! | restore | ACLs |
//! |---|---|
//! | of the whole cluster | all, as they are |
//! | of named topics | those that cover these topics and their groups, each narrowed to the one name |
//! | with `--rename` | those of the old name go to the new one. One that would allow more there is narrowed |

use std::collections::BTreeSet;

use super::plan::{Remarks, Restore, TopicPlan, groups_of};
use crate::client::{Acl, ErrorKind, Operation, Rights};
use crate::jobs::observer::counted;

/// The resources of a restore.
struct Scope<'a> {
    is_whole: bool,
    /// The old and the new name of each topic.
    topics: Vec<(&'a str, &'a str)>,
    groups: Vec<&'a str>,
}

impl Restore<'_> {
    pub(super) fn plan_acls(
        &self,
        topics: &[TopicPlan],
        rights: &Rights,
        remarks: &mut Remarks,
    ) -> anyhow::Result<Vec<Acl>> {
        let present = self.remote.cluster.acls();
        let saved = match self.source_acls() {
            Ok(saved) => saved,
            Err(cause) if self.request.restores_acls => anyhow::bail!("--acls: {cause}"),
            Err(cause) => {
                let step = format!("Create the ACLs of your applications: {cause}");
                remarks.steps.extend((present != Ok(None)).then_some(step));
                return Ok(Vec::new());
            }
        };
        let scope = Scope {
            is_whole: self.request.selection.is_whole(),
            topics: topics.iter().map(|topic| (topic.source.topic.as_str(), topic.name.as_str())).collect(),
            groups: groups_of(topics).into_keys().collect(),
        };
        let mut wanted: BTreeSet<_> = saved.iter().flat_map(|acl| scope.translate(acl)).collect();
        let changed = saved.iter().filter(|acl| !wanted.contains(acl)).count();
        present.iter().flatten().flatten().for_each(|acl| _ = wanted.remove(acl));
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let remedy = match &present {
            Ok(None) => Err("the destination has no authorizer".to_owned()),
            Err(error) if error.kind() != ErrorKind::NotAuthorized => Err(error.to_string()),
            Ok(_) if rights.on_cluster(Operation::Alter) != Some(false) => Ok(()),
            _ => Err("creating them needs the ACL ALTER on the cluster".to_owned()),
        };
        let fact = format!("the source has {} that the destination may lack", counted(wanted.len(), "ACL"));
        match remedy {
            Err(cause) if self.request.restores_acls => remarks.obstacles.push(format!("--acls: {cause}")),
            Ok(()) if self.request.restores_acls => return Ok(self.accept_acls(wanted, changed, remarks)),
            Err(cause) => {
                self.observer.warn(format!("{fact}, and {cause}"));
                remarks.steps.push(format!("Create the ACLs: {fact}, and {cause}"));
            }
            Ok(()) => {
                let (flag, when) = match self.request.shard {
                    Some(_) => (
                        "--only acls",
                        "after all shards, repeat the restore with --only acls instead of --shard",
                    ),
                    None => ("--acls", "repeat the restore with --resume --acls"),
                };
                self.observer.warn(format!("{fact}, so applications may be locked out; {flag} creates them"));
                remarks.steps.push(format!("Create the ACLs: {when}"));
            }
        }
        Ok(Vec::new())
    }

    fn accept_acls(&self, wanted: BTreeSet<Acl>, changed: usize, remarks: &mut Remarks) -> Vec<Acl> {
        if changed > 0 {
            self.observer.warn(format!(
                "{} of the source can't stay unchanged. They are left out, or narrowed to the restored topics and groups",
                counted(changed, "ACL")
            ));
        }
        let mut acls = Vec::from_iter(wanted);
        // No right may come before its exceptions. An ACL for the cluster may take away the right to create the others.
        acls.sort_by_key(|acl| (acl.resource == Acl::CLUSTER, acl.permission != Acl::DENY));
        remarks.unchecked.push("whether the destination knows the principals of the ACLs".to_owned());
        remarks.steps.push("Create the users of the ACLs. No source has their credentials".to_owned());
        acls
    }

    fn source_acls(&self) -> Result<Vec<Acl>, String> {
        const UNKNOWN: &str = "the source has none, or doesn't report them";
        let source = &self.source.source;
        let Some(run) = source.backup() else {
            let acls = source.brokers().ok_or(UNKNOWN)?.acls();
            return Ok(acls
                .map_err(|error| format!("those of the source can't be read: {error}"))?
                .ok_or(UNKNOWN)?);
        };
        let warning =
            run.topics.acl_warning.as_ref().map(|text| format!("when the backup was taken: {text}"));
        warning.iter().for_each(|warning| self.observer.warn(warning));
        let document = run.holder.contents.acls.as_ref().ok_or("the backup has none")?;
        run.runs.store.read(document).map_err(|error| error.to_string())
    }
}

impl Scope<'_> {
    /// Returns the ACLs that take the place of one of the source.
    fn translate(&self, acl: &Acl) -> Vec<Acl> {
        let covers = |topic: &str| acl.covers(Acl::TOPIC, topic);
        let allows_more = |(old, new): &(&str, &str)| {
            covers(new) && !covers(old) || old != new && covers(old) && *acl == acl.only_for(old)
        };
        let stays = self.is_whole && (acl.permission == Acl::DENY || !self.topics.iter().any(allows_more));
        let topics = self
            .topics
            .iter()
            .filter(|(old, new)| covers(old) && !(stays && covers(new)))
            .map(|(_, new)| new);
        let groups = self.groups.iter().filter(|group| !stays && acl.covers(Acl::GROUP, group));
        topics.chain(groups).map(|name| acl.only_for(name)).chain(stays.then(|| acl.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_topic_gets_a_right_that_its_records_lacked() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut names = ["a", "ab", "abc", "b", "ba", "c"];
        let allows = |acls: &[Acl], topic: &str| {
            let permissions =
                acls.iter().filter(|acl| acl.covers(Acl::TOPIC, topic)).map(|acl| acl.permission);
            permissions.min() > Some(Acl::DENY)
        };
        for _ in 0..3000 {
            random.shuffle(&mut names);
            let [kept, old, new, other, ..] = names;
            let scope =
                Scope { is_whole: random.bool(), topics: vec![(kept, kept), (old, new)], groups: Vec::new() };
            let acl = |_| Acl {
                permission: [2, 3, 3][random.usize(..3)],
                resource: Acl::TOPIC,
                pattern: random.i8(3..=4),
                name: names.get(random.usize(..=names.len())).copied().unwrap_or("*").to_owned(),
                principal: String::new(),
                host: String::new(),
                operation: 3,
            };
            let saved: Vec<_> = (0..4).map(acl).collect();
            let created: Vec<_> = saved.iter().flat_map(|acl| scope.translate(acl)).collect();
            assert_eq!(allows(&created, kept), allows(&saved, kept), "{saved:?}");
            for (before, after) in [(old, new), (old, old), (other, other)] {
                assert!(allows(&saved, before) || !allows(&created, after), "{before} {after} {saved:?}");
            }
            assert!(scope.is_whole || allows(&created, new) == allows(&saved, old), "{saved:?}");
        }
    }
}
