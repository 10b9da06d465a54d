//! The transaction state store: the decisions that stand.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::message::{Decide, Decision, Tid};

/// The decisions about transactions that may not have ended everywhere.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Decisions {
    decisions: BTreeMap<Tid, Decision>,
    #[serde(skip)]
    bugs: Bugs,
}

impl Decisions {
    /// Creates a store without decisions.
    pub fn new(bugs: Bugs) -> Decisions {
        Decisions { bugs, ..Decisions::default() }
    }

    /// Records a decision, unless there is one. Returns the one that stands: the client and a range may propose different ones at
    /// the same time.
    pub fn decide(&mut self, Decide { tid, decision, ended }: &Decide) -> Decision {
        for tid in ended {
            self.decisions.remove(tid);
        }
        let stands = self.decisions.entry(*tid).or_insert(*decision);
        if self.bugs.has(Bug::OverwritesDecisions) {
            *stands = *decision;
        }
        *stands
    }

    /// Returns the number of decisions that are not forgotten.
    pub fn len(&self) -> usize {
        self.decisions.len()
    }

    /// Returns whether all decisions are forgotten.
    pub fn is_empty(&self) -> bool {
        self.decisions.is_empty()
    }

    /// Replaces the state by that of another server.
    pub fn restore(&mut self, other: Decisions) {
        *self = Decisions { bugs: self.bugs, ..other };
    }
}
