//! The updates that a member passes on with its messages (section 4.1).

use std::collections::BTreeMap;

use crate::bugs::{Bug, Bugs};
use crate::message::{Status, Update};

/// Updates that a member has not yet sent often enough, at most one for each member.
#[derive(Debug, Default)]
pub struct News {
    /// By the member: what is known of it, and how often that was sent.
    entries: BTreeMap<String, (Status, u32)>,
    bugs: Bugs,
}

impl News {
    /// Creates an empty buffer.
    pub fn new(bugs: Bugs) -> News {
        News { entries: BTreeMap::new(), bugs }
    }

    /// Adds an update, in place of an older one of the same member.
    pub fn add(&mut self, update: &Update) {
        self.entries.insert(update.member.clone(), (update.status, 0));
    }

    /// Returns up to `most` updates, those first that were sent least. Each is returned `copies` times in all.
    pub fn take(&mut self, most: usize, copies: u32) -> Vec<Update> {
        let mut least_sent: Vec<(u32, String)> =
            self.entries.iter().map(|(member, (_, sent))| (*sent, member.clone())).collect();
        least_sent.sort();
        let mut updates = Vec::new();
        for (_, member) in least_sent.into_iter().take(most) {
            let Some((status, sent)) = self.entries.get_mut(&member) else { continue };
            let status = *status;
            *sent += 1;
            if *sent >= copies && !self.bugs.has(Bug::SendsForever) {
                self.entries.remove(&member);
            }
            updates.push(Update { member, status });
        }
        updates
    }
}
