//! The log of a replica, which a restarted one reads: what it has promised, and the last stable checkpoint.

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use super::{Effects, Replica};
use crate::message::{Batch, Checkpoint, NewView, Prepared, Signed, State, ViewChange, Vote};

/// A record of a replica's log. The order and the fields of the variants are the format of its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// This state is stable.
    Stable(Vec<Signed<Checkpoint>>, State),
    /// The replica has entered a view.
    NewView(Signed<NewView>),
    /// It has left the earlier ones.
    ViewChange(Signed<ViewChange>),
    /// It has accepted a proposal.
    PrePrepare(Signed<Vote>, Batch),
    /// A batch is prepared.
    Prepared(Prepared),
}

/// A replica votes again as it did before it stopped. Which batches were committed it learns from the others.
impl Logged for Replica {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Stable(proof, state) => self.stabilize(proof, state),
            Record::NewView(new) => self.enter(new),
            Record::ViewChange(change) => self.left(change),
            Record::PrePrepare(vote, batch) => self.pre_prepare(vote, batch),
            Record::Prepared(prepared) => self.prepare(prepared),
        }
        self.effects = Effects::default();
    }

    fn snapshot(&self) -> Vec<Record> {
        let mut records: Vec<Record> = self.stable_record().into_iter().collect();
        records.extend(self.new_view.clone().map(Record::NewView));
        let change = self.view_changes.get(&self.id).filter(|_| !self.is_active);
        records.extend(change.cloned().map(Record::ViewChange));
        for slot in self.log.values() {
            // Of an earlier view, if there is none in this one.
            records.extend(slot.prepared.clone().map(Record::Prepared));
            records.extend(slot.proposal.clone().map(|(vote, batch)| Record::PrePrepare(vote, batch)));
        }
        records
    }
}
