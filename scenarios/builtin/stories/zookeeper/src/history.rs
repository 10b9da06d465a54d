//! The clients' history of the nodes below `/data`, in the checker's form: a map with versions.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_checker::models::versioned_kv::{Input, Output, VersionedKv};
use stormglass_checker::{Budget, Operation, Returned, Verdict, check};
use stormglass_zookeeper::message::{Change, Failure, Op, Outcome, Part};
use stormglass_zookeeper::spec::Probe;

/// Checks whether writes, and reads after `sync`, look as if executed one by one, each between its call and its return.
pub(super) fn linearizable(probe: &Probe, budget: Budget) -> Verdict {
    // A read without an answer changes nothing, and keeps the indices.
    let nothing = |call| Operation::pending(0, Input::Get { key: "".into() }, call);
    let history: Vec<_> =
        checkable(probe).into_iter().zip(0..).map(|(op, at)| op.unwrap_or(nothing(at))).collect();
    check(&VersionedKv, &history, budget)
}

/// Converts a history. `None`: the operation is on another node, or is a read without a write before it in the same call,
/// which may return an old value. Nodes below `/data` must only be created, and set at a version.
pub(super) fn checkable(probe: &Probe) -> Vec<Option<Operation<Input, Output>>> {
    let (mut clients, mut converted) = (BTreeMap::new(), Vec::new());
    // The last operation, when it returned, and whether a read after it is recent.
    let mut last = (Default::default(), Duration::ZERO, false);
    for operation in probe.history() {
        let (origin, op) = &operation.op;
        let next = clients.len() as u64;
        let client = *clients.entry(operation.client).or_insert(next);
        let ended = operation.ret.as_ref().map_or(Duration::MAX, |(at, _)| *at);
        let is_same_call =
            last.0 == (origin.session, origin.connection, origin.xid) && last.1 > operation.call;
        let is_recent = is_same_call && last.2;
        last = (
            (origin.session, origin.connection, origin.xid + 1),
            ended,
            is_recent || matches!(op, Op::Write(_)),
        );
        let returned =
            operation.ret.as_ref().map(|(at, (_, outcome))| (at.as_nanos() as u64, output(op, outcome)));
        let input = input(op, is_recent).filter(|_| !matches!(returned, Some((_, None))));
        let returned = returned.and_then(|(at, output)| Some(Returned { at, output: output? }));
        let call = operation.call.as_nanos() as u64;
        converted.push(input.map(|input| Operation { client, input, call, returned }));
    }
    converted
}

fn input(op: &Op, is_recent: bool) -> Option<Input> {
    let put = |path: &String, data: &String, version| Input::Put {
        key: path.as_str().into(),
        value: data.as_str().into(),
        version,
    };
    let (path, input) = match op {
        Op::Read(Part(path, false), _) if is_recent => (path, Input::Get { key: path.as_str().into() }),
        Op::Read(..) => return None,
        Op::Write(changes) => match &changes[..] {
            [Change::Create(path, data, ..)] => (path, put(path, data, 0)),
            [Change::Set(path, data, Some(version))] => (path, put(path, data, version + 1)),
            _ => return None,
        },
    };
    path.starts_with("/data/").then_some(input)
}

/// Converts an outcome; `None` if there was certainly no effect, for a reason that a map does not know.
fn output(op: &Op, outcome: &Outcome) -> Option<Output> {
    let creates = matches!(op, Op::Write(changes) if matches!(changes[..], [Change::Create(..)]));
    match outcome {
        Outcome::Failed(Failure::NoNode) if creates => None,
        Outcome::Done(_) => Some(Output::Ok),
        Outcome::Failed(Failure::NodeExists | Failure::BadVersion) => Some(Output::Version),
        Outcome::Failed(Failure::NoNode) | Outcome::Found(None, _) => Some(Output::NoKey),
        Outcome::Failed(_) => None,
        Outcome::Found(Some(node), _) => {
            Some(Output::Value { value: node.data.as_str().into(), version: node.version + 1 })
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use stormglass_zookeeper::message::{Origin, Znode, Zxid};

    use super::*;

    #[test]
    fn a_read_must_be_recent_only_after_sync() {
        let now = Rc::new(Cell::new(0));
        let probe = Probe::new(move || Duration::from_nanos(now.replace(now.get() + 1)));
        let data = || "/data/a".to_owned();
        let create = || Op::Write(vec![Change::Create(data(), "1".to_owned(), false, false)]);
        let read = || Op::Read(Part(data(), false), false);
        let call = |session, ops: Vec<(Op, Outcome)>| {
            let origin = |xid| Origin { session, connection: 1, xid };
            let called: Vec<_> = (1..)
                .zip(&ops)
                .map(|(xid, (op, _))| probe.call(session, || (origin(xid), op.clone())))
                .collect();
            called
                .into_iter()
                .zip(&ops)
                .for_each(|(call, (_, outcome))| probe.ret(call, || (Zxid(1, 1), outcome.clone())));
        };
        let done = || Outcome::Done(Vec::new());
        let missing = || Outcome::Found(None, Vec::new());
        call(1, vec![(create(), done())]);
        call(2, vec![(read(), missing())]);
        call(3, vec![(create(), Outcome::Failed(Failure::Expired))]);
        let found = Znode { data: "1".to_owned(), ..Znode::default() };
        call(4, vec![(Op::Write(Vec::new()), done()), (read(), Outcome::Found(Some(found), Vec::new()))]);
        assert_eq!(
            checkable(&probe).iter().map(Option::is_some).collect::<Vec<_>>(),
            [true, false, false, false, true]
        );
        assert!(linearizable(&probe, Budget::default()).is_linearizable());
        call(5, vec![(Op::Write(Vec::new()), done()), (read(), missing())]);
        assert!(linearizable(&probe, Budget::default()).is_violation());
    }
}
