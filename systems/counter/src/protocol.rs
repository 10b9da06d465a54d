//! The server's state, and the execution of one request.

use std::collections::BTreeMap;

use stormglass_base::sequential::{Effects, Numbered};

use crate::bugs::{Bug, Bugs};
use crate::message::Add;

/// The count, and each client's last request with its reply.
#[derive(Debug, Default)]
pub struct Counter {
    count: u64,
    last: BTreeMap<u64, (u64, u64)>,
}

impl Counter {
    /// Executes a request, unless it is a copy.
    pub fn step(&mut self, add: &Numbered<Add>, bugs: Bugs) -> Effects<u64> {
        let (last, reply) = self.last.get(&add.client).copied().unwrap_or_default();
        if add.number <= last && !bugs.has(Bug::CountsResends) {
            return Effects { executed: false, reply: (add.number == last).then_some(reply) };
        }
        self.count += 1;
        self.last.insert(add.client, (add.number, self.count));
        Effects { executed: true, reply: Some(self.count) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resend_gets_the_same_reply_and_a_late_copy_none() {
        let mut counter = Counter::default();
        let replies = [1, 1, 2, 1]
            .map(|number| counter.step(&Numbered { client: 7, number, request: Add }, Bugs::NONE).reply);
        assert_eq!(replies, [Some(1), Some(1), Some(2), None]);
    }
}
