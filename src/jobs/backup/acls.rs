//! Saves the ACLs of a live cluster. Few users may read them, so a run without them is still complete.

use super::draft::DraftRun;
use crate::archive::backup::manifest::Document;
use crate::archive::backup::store::or_unreadable;
use crate::client::{Acl, Cluster, ErrorKind};
use crate::log::LogError;

impl DraftRun<'_> {
    /// Returns the document with the ACLs. If they can't be read, it is that of an earlier run.
    pub(super) fn save_acls(&mut self) -> Result<Option<Document>, LogError> {
        let earlier = self.acls.take();
        let cause = match self.opened.source.brokers().map(Cluster::acls) {
            Some(Ok(acls)) => {
                self.topics.acl_warning = None;
                return acls.map(|acls| self.write_acls(&acls, earlier)).transpose();
            }
            Some(Err(error)) if error.kind() == ErrorKind::NotAuthorized => {
                "the user lacks the ACL DESCRIBE on the cluster".to_owned()
            }
            Some(Err(error)) if error.kind() != ErrorKind::Unsupported => error.to_string(),
            _ if earlier.is_some() => "the source doesn't report them".to_owned(),
            _ => return Ok(None),
        };
        let effect = if earlier.is_some() { "are those of an earlier run" } else { "are not saved" };
        self.observer.warn(self.topics.acl_warning.insert(format!("the ACLs {effect}: {cause}")));
        Ok(earlier)
    }

    fn write_acls(&self, acls: &[Acl], earlier: Option<Document>) -> Result<Document, LogError> {
        match earlier {
            Some(earlier)
                if or_unreadable(self.store.read::<Vec<Acl>>(&earlier))?.is_ok_and(|saved| saved == acls) =>
            {
                Ok(earlier)
            }
            _ => self.store.write(self.number, "acls", &acls),
        }
    }
}
