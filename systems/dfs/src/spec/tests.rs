//! Each property fails in a history that breaks it.

use stormglass_base::probe::Ghost as _;

use super::{Ghost, Observation};
use crate::message::{Access, File, WriteId};
use crate::protocol::files::Record;

/// Returns the name of the property that the last observation violates; all before it are right.
fn violated(history: Vec<Observation>) -> Option<&'static str> {
    let (mut ghost, last) = (Ghost::default(), history.len() - 1);
    let mut results = history.into_iter().map(|seen| ghost.observe(seen)).collect::<Vec<_>>();
    let result = results.remove(last);
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    result.err().map(|violation| violation.clause)
}

fn executed(number: u64) -> Observation {
    let id = WriteId { session: 1, number };
    let file = File { version: number, content: String::new() };
    Observation::Executed {
        id,
        record: Record::Executed(id, true, vec![("f".into(), Some(file))]),
        last: number,
    }
}

#[test]
fn files() {
    assert_eq!(violated(vec![executed(1), executed(2)]), None);
    assert_eq!(violated(vec![executed(1), executed(1)]), Some("F1 calls_are_executed_once"));

    let started = |last| Observation::Started { last };
    let replied = || Observation::Replied { last: 1 };
    assert_eq!(violated(vec![executed(1), started(0), executed(1)]), None, "the first time was not on disk");
    assert_eq!(violated(vec![executed(1), replied(), started(0)]), Some("F2 replies_survive_crashes"));

    let used = |version| Observation::Used { path: "f".into(), version: Some(version), is_used: true };
    assert_eq!(violated(vec![executed(1), executed(2), used(2)]), None);
    assert_eq!(violated(vec![executed(1), executed(2), started(1), used(1)]), None);
    assert_eq!(violated(vec![executed(1), executed(2), used(1)]), Some("F3 promises_are_kept"));
}

#[test]
fn pages() {
    let holds = |node, access| Observation::Holds { node, page: 1, access };
    let wrong = Some("D1 one_writer_or_many_readers");
    assert_eq!(violated(vec![holds(1, Access::Read), holds(2, Access::Read)]), None);
    assert_eq!(
        violated(vec![holds(1, Access::Write), holds(1, Access::None), holds(2, Access::Write)]),
        None
    );
    assert_eq!(violated(vec![holds(1, Access::Read), holds(2, Access::Write)]), wrong);
    assert_eq!(violated(vec![holds(1, Access::Write), holds(2, Access::Read)]), wrong);
}
