//! The replicated store: a map of versioned values and the table of client sessions. Commands in, effects out.
//!
//! [`put_result`] is the clerk's part: what the answer to a versioned put means after earlier messages.

mod scans;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::rsm::{Sessions, decode, encode};
use stormglass_raft::message::Index;

use crate::bugs::{self, Bugs};
use crate::message::{
    Action, Answer, Command, Page, Range, Rejection, Versioned, Write, WriteId, WriteStatus,
};

/// The effects of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "the caller who submitted the command waits for the reply"]
pub struct Effects {
    /// For the observer: the session that was opened.
    pub opened: Option<u64>,
    /// For the observer: the sessions that ended to make room.
    pub ended: Vec<u64>,
    /// For the observer: the result of the write, if this command executed it. `None` for a copy of an earlier command.
    pub executed: Option<Answer>,
    /// The result, for the caller who submitted the command.
    pub reply: Outcome,
}

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Of `Open`: the id of the session.
    Opened(u64),
    /// Of a write.
    Written(WriteStatus<Answer>),
    /// Of a read.
    Found(Option<Versioned>),
    /// Of a scan.
    Scanned(Page),
}

/// The replicated state, as snapshots encode it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    /// The index of the last command that was applied.
    pub(super) applied: Index,
    pub(super) map: BTreeMap<String, Versioned>,
    pub(super) sessions: Sessions<Answer>,
    /// The maximum number of sessions.
    pub(super) room: usize,
}

/// The replicated store.
#[derive(Debug, Clone)]
pub struct Store {
    state: State,
    bugs: Bugs,
}

impl Store {
    /// Creates an empty store.
    pub fn new(bugs: Bugs) -> Self {
        Store { state: State::default(), bugs }
    }

    /// Executes the command in the log entry at `index`.
    pub fn apply(&mut self, index: Index, command: Command) -> Effects {
        self.state.applied = index;
        let effects = |reply| Effects { opened: None, ended: Vec::new(), executed: None, reply };
        match command {
            Command::Open { room } => {
                self.state.room = room.max(1);
                let ended = self.open(index);
                Effects { opened: Some(index), ended, ..effects(Outcome::Opened(index)) }
            }
            Command::Write(write) => {
                let (executed, status) = self.write(index, write);
                Effects { executed, ..effects(Outcome::Written(status)) }
            }
            Command::Get(key) => effects(Outcome::Found(self.get(&key).cloned())),
            Command::Scan(range) => effects(Outcome::Scanned(self.scan(&range))),
        }
    }

    /// Returns the value of a key and its version, if the key exists.
    pub fn get(&self, key: &str) -> Option<&Versioned> {
        self.state.map.get(key)
    }

    /// Returns the first keys of the range, as many as fit into one answer.
    pub fn scan(&self, range: &Range) -> Page {
        scans::page(&self.state.map, range)
    }

    /// Returns the result of a write if it is the latest of its session.
    pub fn known(&self, write: WriteId) -> Option<Answer> {
        let session = self.state.sessions.get(write.session)?;
        (session.number == write.number).then_some(session.last)
    }

    /// Returns the index of the last command that was applied.
    pub fn applied(&self) -> Index {
        self.state.applied
    }

    /// Returns the number of open sessions and its maximum.
    pub fn sessions(&self) -> (usize, usize) {
        (self.state.sessions.len(), self.state.room)
    }

    /// Returns a snapshot.
    pub fn snapshot(&self) -> Vec<u8> {
        bugs::snapshot(self.bugs, &self.state).unwrap_or_else(|| self.whole())
    }

    /// Returns the encoded state. The observer compares it with the state of other servers.
    pub fn whole(&self) -> Vec<u8> {
        encode(&self.state)
    }

    /// Replaces the state by a snapshot.
    ///
    /// # Errors
    /// Returns the reason if the bytes are not a snapshot.
    pub fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.state = decode(snapshot)?;
        Ok(())
    }

    /// Ends all sessions, for a planted bug.
    pub(super) fn forget_sessions(&mut self) {
        self.state.sessions = Sessions::default();
    }

    /// Opens a session whose id is the index of the log entry, so that no id is used twice. Returns the ended sessions.
    fn open(&mut self, index: Index) -> Vec<u64> {
        let mut ended = bugs::end_sessions(self.bugs, &mut self.state);
        ended.extend(self.state.sessions.open(index, index, self.state.room));
        ended
    }

    /// Executes a write once. The first value is `None` if an earlier command has executed it.
    fn write(&mut self, index: Index, write: Write) -> (Option<Answer>, WriteStatus<Answer>) {
        if let Some(wrong) = bugs::write(self.bugs, &mut self.state, index, &write) {
            return wrong;
        }
        let State { map, sessions, .. } = &mut self.state;
        let Write { by, key, action } = write;
        let mut executed = None;
        let status = sessions.once(by, index, || *executed.insert(execute(map, key, action, self.bugs)));
        (executed, status)
    }
}

/// Changes a key.
pub(super) fn execute(
    map: &mut BTreeMap<String, Versioned>,
    key: String,
    action: Action,
    bugs: Bugs,
) -> Answer {
    let found = map.get(&key);
    let version = found.map_or(0, |found| found.version);
    let value = match action {
        Action::Put(value) => value,
        Action::PutAt(value, at) if at == version => value,
        Action::PutAt(..) if version == 0 => return Answer::Refused(Rejection::NoKey),
        Action::PutAt(..) => return Answer::Refused(Rejection::Version),
        Action::Append(more) => {
            let before = found.map_or("", |found| &found.value);
            if bugs::is_taken_for_resend(bugs, before, &more) {
                return Answer::Done;
            }
            [before, &more].concat()
        }
        Action::Cas(from, _) if from.as_ref() != found.map(|found| &found.value) => return Answer::Differs,
        Action::Cas(_, to) => to,
    };
    map.insert(key, Versioned { value, version: version + 1 });
    Answer::Done
}

/// The reason why a versioned put did not return `Ok`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PutError {
    /// Not installed, now or later: the key has another version (`ErrVersion`).
    #[error("not installed: the key has another version")]
    Version,
    /// Not installed, now or later: the key does not exist (`ErrNoKey`).
    #[error("not installed: the key does not exist")]
    NoKey,
    /// Either installed by an earlier message or not at all; not later (`ErrMaybe`).
    #[error("maybe installed: the last message was refused, but an earlier one may have installed the value")]
    Maybe,
    /// Not installed: no leader accepted the put in time.
    #[error("not installed: no leader accepted the request in time")]
    NotDone,
    /// No answer in time. The value may be installed, or may be later.
    #[error("unknown: no answer in time; the value may be installed, or may be later")]
    Unknown,
}

/// Returns the result of a versioned put, given the last answer. `doubt`: an earlier message may have been executed, and
/// may itself be the reason why the version was refused. `NoKey` is always certain, because keys are never deleted: a key
/// that is missing was missing then, too.
///
/// # Errors
/// See [`PutError`].
pub fn put_result(answer: Answer, doubt: bool) -> Result<(), PutError> {
    match answer {
        Answer::Refused(Rejection::Version) if doubt => Err(PutError::Maybe),
        Answer::Refused(Rejection::Version) => Err(PutError::Version),
        Answer::Refused(Rejection::NoKey) => Err(PutError::NoKey),
        Answer::Done | Answer::Differs => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPEN: Command = Command::Open { room: 4 };

    fn write(session: u64, number: u64, action: Action) -> Command {
        Command::Write(Write { by: WriteId { session, number }, key: "k".into(), action })
    }

    /// Applies commands in order and returns the reply to the last one.
    fn apply<const N: usize>(store: &mut Store, commands: [Command; N]) -> Outcome {
        let apply = |command| store.apply(store.applied() + 1, command).reply;
        commands.map(apply).into_iter().next_back().unwrap()
    }

    fn value(store: &Store) -> &str {
        store.get("k").map_or("", |found| &found.value)
    }

    #[test]
    fn each_action_has_its_effect_and_answer() {
        let mut store = Store::new(Bugs::NONE);
        let done = Outcome::Written(WriteStatus::Done(Answer::Done));
        let refused = |why| Outcome::Written(WriteStatus::Done(Answer::Refused(why)));
        assert_eq!(apply(&mut store, [OPEN]), Outcome::Opened(1));
        for (number, action, reply, then) in [
            (1, Action::PutAt("a".into(), 1), refused(Rejection::NoKey), ""),
            (2, Action::PutAt("a".into(), 0), done.clone(), "a"),
            (3, Action::PutAt("b".into(), 0), refused(Rejection::Version), "a"),
            (4, Action::Append("c".into()), done.clone(), "ac"),
            (5, Action::Cas(None, "d".into()), Outcome::Written(WriteStatus::Done(Answer::Differs)), "ac"),
            (6, Action::Cas(Some("ac".into()), "d".into()), done.clone(), "d"),
            (7, Action::Put("e".into()), done, "e"),
        ] {
            assert_eq!(apply(&mut store, [write(1, number, action.clone())]), reply, "{action:?}");
            assert_eq!(value(&store), then, "{action:?}");
        }
        let found = Some(Versioned { value: "e".into(), version: 4 });
        assert_eq!(apply(&mut store, [Command::Get("k".into())]), Outcome::Found(found));
    }

    #[test]
    fn a_restored_store_recognises_executed_writes() {
        let mut original = Store::new(Bugs::NONE);
        let append = || write(1, 1, Action::Append("a".into()));
        _ = apply(&mut original, [OPEN, append()]);
        let mut restored = Store::new(Bugs::NONE);
        restored.restore(&original.snapshot()).unwrap();
        assert_eq!(apply(&mut restored, [append()]), Outcome::Written(WriteStatus::Done(Answer::Done)));
        let known = restored.known(WriteId { session: 1, number: 1 });
        assert_eq!((value(&restored), known), ("a", Some(Answer::Done)));
        assert!(restored.restore(&[0xff; 3]).is_err());
    }

    #[test]
    fn each_leader_sets_the_number_of_sessions() {
        let mut store = Store::new(Bugs::NONE);
        let open = |store: &mut Store, room| {
            let Effects { ended, .. } = store.apply(store.applied() + 1, Command::Open { room });
            (ended, store.sessions())
        };
        assert_eq!(open(&mut store, 2), (vec![], (1, 2)));
        assert_eq!(open(&mut store, 2), (vec![], (2, 2)));
        assert_eq!(open(&mut store, 3), (vec![], (3, 3)));
        assert_eq!(open(&mut store, 2), (vec![1, 2], (2, 2)), "the next leader allows fewer");
        assert_eq!(open(&mut store, 0), (vec![3, 4], (1, 1)));
        let mut restored = Store::new(Bugs::NONE);
        restored.restore(&store.snapshot()).unwrap();
        assert_eq!(restored.sessions(), (1, 1));
    }

    #[test]
    fn a_refused_version_is_certain_only_without_doubt() {
        let version = Answer::Refused(Rejection::Version);
        assert_eq!(put_result(version, false), Err(PutError::Version));
        assert_eq!(put_result(version, true), Err(PutError::Maybe));
        assert_eq!(put_result(Answer::Refused(Rejection::NoKey), true), Err(PutError::NoKey));
        assert_eq!(put_result(Answer::Done, true), Ok(()));
    }
}
