//! The server's state and the execution of one request, as pure functions.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use crate::bugs::{self, Bug, Bugs};
use crate::message::{Command, RequestId};

/// What one request did, and the reply to it.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "the clerk waits for the reply"]
pub struct Effects {
    /// Whether a write was executed: `false` for a Get and for copies of earlier requests.
    pub executed: bool,
    /// The reply. `None`: the clerk has moved on and does not wait for a reply to this copy.
    pub reply: Option<String>,
}

/// The key/value map, and the last write of each clerk.
#[derive(Debug, Clone)]
pub struct Store {
    entries: BTreeMap<String, String>,
    sessions: BTreeMap<u64, Session>,
    bugs: Bugs,
}

/// The last write of a clerk.
#[derive(Debug, Clone)]
pub(super) struct Session {
    pub(super) sequence: u64,
    /// Its reply, until a later request shows that the clerk received it.
    pub(super) reply: Option<String>,
}

/// A write compared with the last one of its clerk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arrival {
    /// It has not been executed.
    New,
    /// It is a copy of the last write.
    Repeated,
    /// It is a copy of an earlier write.
    Late,
}

impl Store {
    /// Makes an empty store.
    pub fn new(bugs: Bugs) -> Self {
        Store { entries: BTreeMap::new(), sessions: BTreeMap::new(), bugs }
    }

    /// Executes a request, unless it is a copy.
    pub fn step(&mut self, command: &Command) -> Effects {
        if let Command::Get(get) = command {
            self.acknowledge(get.by);
            return Effects { executed: false, reply: Some(self.value(&get.key)) };
        }
        match self.classify(command) {
            Arrival::New => self.write(command),
            Arrival::Repeated => Effects { executed: false, reply: self.last_reply(command.by().clerk) },
            Arrival::Late => Effects { executed: false, reply: None },
        }
    }

    /// Returns the number of clerks in the table.
    pub fn clerks(&self) -> usize {
        self.sessions.len()
    }

    /// Returns the number of the clerk's operation whose reply is kept.
    pub fn kept(&self, clerk: u64) -> Option<u64> {
        self.sessions.get(&clerk).filter(|session| session.reply.is_some()).map(|session| session.sequence)
    }

    fn value(&self, key: &str) -> String {
        self.entries.get(key).cloned().unwrap_or_default()
    }

    fn last_reply(&self, clerk: u64) -> Option<String> {
        self.sessions.get(&clerk)?.reply.clone()
    }

    /// Frees the clerk's last reply: a Get with number `n` shows that the clerk received the replies to all
    /// writes before.
    fn acknowledge(&mut self, by: RequestId) {
        if bugs::keeps_reply(self.bugs, &mut self.sessions, by) {
            return;
        }
        if let Some(last) = self.sessions.get_mut(&by.clerk).filter(|last| by.sequence > last.sequence) {
            last.reply = None;
        }
    }

    fn classify(&self, command: &Command) -> Arrival {
        let by = command.by();
        let Some(last) = self.sessions.get(&by.clerk) else { return Arrival::New };
        let arrival = match by.sequence.cmp(&last.sequence) {
            Ordering::Greater => Arrival::New,
            Ordering::Equal => Arrival::Repeated,
            Ordering::Less => Arrival::Late,
        };
        bugs::classify(self.bugs, command, arrival)
    }

    fn write(&mut self, command: &Command) -> Effects {
        let by = command.by();
        let entry = self.entries.entry(command.key().to_owned()).or_default();
        let reply = match command {
            Command::Get(_) => unreachable!("a Get is not a write"),
            Command::Put(put) => {
                entry.clone_from(&put.value);
                String::new()
            }
            Command::Append(append) => {
                let before = entry.clone();
                entry.push_str(&append.value);
                before
            }
        };
        let kept = if self.bugs.has(Bug::ReplyDroppedAtOnce) { String::new() } else { reply.clone() };
        self.sessions.insert(by.clerk, Session { sequence: by.sequence, reply: Some(kept) });
        Effects { executed: true, reply: Some(reply) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Append, Get, Put};

    fn by(clerk: u64, sequence: u64) -> RequestId {
        RequestId { clerk, sequence, resend: false }
    }

    fn again(clerk: u64, sequence: u64) -> RequestId {
        RequestId { clerk, sequence, resend: true }
    }

    fn get(by: RequestId) -> Command {
        Command::Get(Get { key: "k".into(), by })
    }

    fn put(value: &str, by: RequestId) -> Command {
        Command::Put(Put { key: "k".into(), value: value.into(), by })
    }

    fn append(value: &str, by: RequestId) -> Command {
        Command::Append(Append { key: "k".into(), value: value.into(), by })
    }

    fn replies(bugs: Bugs, script: &[Command]) -> Vec<Option<String>> {
        let mut store = Store::new(bugs);
        script.iter().map(|command| store.step(command).reply).collect()
    }

    fn some(replies: &[&str]) -> Vec<Option<String>> {
        replies.iter().map(|reply| Some((*reply).to_owned())).collect()
    }

    #[test]
    fn a_missing_key_is_empty_and_append_returns_the_value_before() {
        let script = [get(by(1, 1)), append("a", by(1, 2)), append("b", by(1, 3)), get(by(1, 4))];
        assert_eq!(replies(Bugs::NONE, &script), some(&["", "", "a", "ab"]));
        assert_eq!(replies(Bugs::NONE, &[put("x", by(1, 1)), get(by(1, 2))]), some(&["", "x"]));
    }

    #[test]
    fn a_resend_gets_the_first_reply_and_changes_nothing() {
        let script = [put("a", by(1, 1)), append("b", by(1, 2)), append("b", again(1, 2)), get(by(2, 1))];
        assert_eq!(replies(Bugs::NONE, &script), some(&["", "a", "a", "ab"]));
    }

    #[test]
    fn a_copy_of_an_earlier_write_is_not_answered() {
        let mut store = Store::new(Bugs::NONE);
        let steps =
            [append("a", by(1, 1)), append("b", by(1, 2)), append("a", by(1, 1)), append("b", by(1, 2))];
        let effects = steps.map(|command| store.step(&command));
        let effect = |executed, reply: Option<&str>| Effects { executed, reply: reply.map(str::to_owned) };
        let expected =
            [effect(true, Some("")), effect(true, Some("a")), effect(false, None), effect(false, Some("a"))];
        assert_eq!(effects, expected);
    }

    #[test]
    fn one_reply_is_kept_per_clerk_until_its_next_request() {
        let mut store = Store::new(Bugs::NONE);
        let mut after = |command| {
            _ = store.step(&command);
            (store.clerks(), store.kept(1))
        };
        assert_eq!(after(get(by(1, 1))), (0, None));
        assert_eq!(after(put("a", by(1, 2))), (1, Some(2)));
        assert_eq!(after(get(by(1, 1))), (1, Some(2)), "a late Get frees no reply");
        assert_eq!(after(put("b", by(1, 3))), (1, Some(3)));
        assert_eq!(after(get(by(1, 4))), (1, None));
        assert_eq!(after(put("b", by(1, 3))), (1, None), "a late copy");
        assert_eq!(store.value("k"), "b");
    }

    #[test]
    fn each_bug_changes_one_step() {
        let script = [
            append("a", by(1, 1)),
            append("b", by(1, 2)),
            append("b", again(1, 2)), // the reply was lost
            append("c", again(1, 3)), // the first request was lost
            put("d", by(2, 1)),
            put("e", by(2, 2)),
            put("d", by(2, 1)), // a late copy
            get(by(3, 1)),
        ];
        let right = ["", "a", "a", "ab", "", "", "-", "e"];
        let table = [
            (Bug::ReplyCacheWithoutSequence, ["", "a", "a", "a", "", "", "-", "e"]),
            (Bug::ReplyDroppedAtOnce, ["", "a", "", "ab", "", "", "-", "e"]),
            (Bug::AppendsAgain, ["", "a", "ab", "abb", "", "", "-", "e"]),
            (Bug::ExecutesLateCopies, ["", "a", "a", "ab", "", "", "", "d"]),
            (Bug::KeepsAcknowledged, right),
            (Bug::RemembersReaders, right),
        ];
        assert_eq!(table.map(|(bug, _)| bug), Bug::ALL);
        let all = |bugs| replies(bugs, &script).into_iter().map(|reply| reply.unwrap_or("-".into()));
        assert!(all(Bugs::NONE).eq(right));
        for (bug, wrong) in table {
            assert_eq!(all(Bugs::only(bug)).collect::<Vec<_>>(), wrong, "{bug}");
        }
    }

    #[test]
    fn bugs_of_the_table_change_what_is_kept() {
        let kept = |bugs| {
            let mut store = Store::new(bugs);
            for command in [put("a", by(1, 1)), get(by(1, 2)), get(by(2, 1))] {
                _ = store.step(&command);
            }
            (store.clerks(), store.kept(1))
        };
        assert_eq!(kept(Bugs::NONE), (1, None));
        assert_eq!(kept(Bugs::only(Bug::KeepsAcknowledged)), (1, Some(1)));
        assert_eq!(kept(Bugs::only(Bug::RemembersReaders)), (2, None));
    }
}
