//! The server's counters, and its memory of calls that must not be executed twice.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Call, Reply, Request, Semantics};

/// The counters, and the last reply to each client.
#[derive(Debug, Default)]
pub struct Ledger {
    totals: BTreeMap<String, i64>,
    replies: BTreeMap<u64, Last>,
    bugs: Bugs,
}

/// The last reply to a client, for copies of its call.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Last {
    reply: Reply,
    /// Whether it is in the log.
    is_durable: bool,
}

/// What the server does with a call.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "the client waits for the reply"]
pub struct Effects {
    /// What must be durable before the reply leaves.
    pub record: Option<Record>,
    /// The reply. `None`: a late copy, whose client has gone on.
    pub reply: Option<Reply>,
}

/// One record of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A counter was set to `total`.
    Counter {
        /// Its name.
        counter: String,
        /// Its value.
        total: i64,
        /// The client, and the reply to it, if the call must be executed exactly once.
        answers: Option<(u64, Reply)>,
    },
    /// The last reply to a client whose counter has changed since.
    Answered {
        /// The client.
        client: u64,
        /// The reply.
        reply: Reply,
    },
}

impl Ledger {
    /// Creates an empty one.
    pub fn new(bugs: Bugs) -> Ledger {
        Ledger { bugs, ..Ledger::default() }
    }

    /// Executes a call, unless it is a copy that must not be executed again.
    pub fn execute(&mut self, call: Call) -> Effects {
        let Call { client, number, semantics, request } = call;
        let (counter, by) = match request {
            Request::Read { counter } => {
                let total = self.totals.get(&counter).copied().unwrap_or_default();
                return Effects { record: None, reply: Some(Reply { number, total }) };
            }
            Request::Add { counter, by } => (counter, by),
        };
        if semantics != Semantics::AtLeastOnce
            && let Some(last) = self.replies.get(&client)
            && number <= last.reply.number
        {
            return Effects { record: None, reply: (number == last.reply.number).then_some(last.reply) };
        }
        let total = self.totals.entry(counter.clone()).or_default();
        *total = total.wrapping_add(by);
        let reply = Reply { number, total: *total };
        let is_durable = semantics == Semantics::ExactlyOnce;
        if semantics != Semantics::AtLeastOnce {
            self.remember(client, Last { reply, is_durable });
        }
        let answers = is_durable.then_some((client, reply));
        Effects { record: Some(Record::Counter { counter, total: reply.total, answers }), reply: Some(reply) }
    }

    fn remember(&mut self, client: u64, last: Last) {
        self.replies.insert(client, last);
        if self.bugs.has(Bug::KeepsFewReplies) && self.replies.len() > 2 {
            self.replies.retain(|other, _| *other == client);
        }
    }
}

impl Logged for Ledger {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        let answered = match record {
            Record::Counter { counter, total, answers } => {
                self.totals.insert(counter, total);
                answers
            }
            Record::Answered { client, reply } => Some((client, reply)),
        };
        if let Some((client, reply)) = answered {
            self.replies.insert(client, Last { reply, is_durable: true });
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let counters = self.totals.iter().map(|(counter, &total)| Record::Counter {
            counter: counter.clone(),
            total,
            answers: None,
        });
        let durable = self.replies.iter().filter(|(_, last)| last.is_durable);
        let replies = durable.map(|(&client, last)| Record::Answered { client, reply: last.reply });
        counters.chain(replies).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(client: u64, number: u64, semantics: Semantics) -> Call {
        Call { client, number, semantics, request: Request::Add { counter: "a".into(), by: 1 } }
    }

    /// Returns the totals in the replies.
    fn totals(ledger: &mut Ledger, calls: &[Call]) -> Vec<Option<i64>> {
        calls.iter().map(|call| ledger.execute(call.clone()).reply.map(|reply| reply.total)).collect()
    }

    #[test]
    fn only_calls_at_least_once_are_executed_again() {
        for (semantics, replies) in [
            (Semantics::AtLeastOnce, [Some(1), Some(2), Some(3), Some(4)]),
            (Semantics::AtMostOnce, [Some(1), Some(1), Some(2), None]),
            (Semantics::ExactlyOnce, [Some(1), Some(1), Some(2), None]),
        ] {
            let calls = [1, 1, 2, 1].map(|number| add(7, number, semantics));
            assert_eq!(totals(&mut Ledger::default(), &calls), replies, "{semantics:?}");
        }
    }

    #[test]
    fn a_restarted_server_remembers_the_calls_that_are_executed_exactly_once() {
        let mut ledger = Ledger::default();
        let calls = [add(7, 1, Semantics::ExactlyOnce), add(8, 1, Semantics::AtMostOnce)];
        let records: Vec<Record> =
            calls.iter().filter_map(|call| ledger.execute(call.clone()).record).collect();
        for log in [records, ledger.snapshot()] {
            let mut restarted = Ledger::default();
            log.into_iter().for_each(|record| restarted.replay(record));
            assert_eq!(totals(&mut restarted, &calls), [Some(1), Some(3)]);
        }
    }
}
