//! Each property fails in a history that breaks it.

use bytes::Bytes;
use stormglass_base::probe::Ghost as _;

use super::{Ghost, Observation};
use crate::message::{ObjectId, WorkerId};
use crate::programs::Program;

/// Returns the name of the property that the last observation violates; all before it are right.
fn violated(history: Vec<Observation>) -> Option<&'static str> {
    let (mut ghost, last) = (Ghost::default(), history.len() - 1);
    let mut results = history.into_iter().map(|seen| ghost.observe(seen)).collect::<Vec<_>>();
    let result = results.remove(last);
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    result.err().map(|violation| violation.clause)
}

#[test]
fn every_property_can_fail() {
    let worker = |number| WorkerId { address: "w".into(), number };
    let object = || ObjectId { owner: worker(1), number: 1 };
    let refers = |refers| Observation::refers(&worker(2), &object(), refers);
    assert_eq!(violated(vec![refers(true), refers(false), Observation::Freed(object())]), None);
    let failed = || Observation::Failed(worker(2));
    assert_eq!(violated(vec![refers(true), failed(), Observation::Freed(object())]), None);
    assert_eq!(violated(vec![refers(true), Observation::Freed(object())]), Some("Y1 objects_in_use_exist"));

    let got = |data| Observation::Got { object: object(), data: Bytes::from_static(data) };
    assert_eq!(violated(vec![got(b"a"), got(b"a")]), None);
    assert_eq!(violated(vec![got(b"a"), got(b"b")]), Some("Y2 values_stay_the_same"));

    let finished = |attempt| Observation::Finished { object: object(), attempt, last: 2 };
    assert_eq!(violated(vec![failed(), finished(2)]), None);
    assert_eq!(violated(vec![failed(), finished(1)]), Some("Y3 results_are_of_the_last_attempt"));

    let program = Program { height: 2, seed: 1 };
    assert_eq!(violated(vec![Observation::Returned(program, program.expected())]), None);
    let wrong = Observation::Returned(program, Bytes::new());
    assert_eq!(violated(vec![wrong]), Some("Y4 programs_have_their_result"));

    let began = |running| Observation::Began { object: object(), running, slots: 2 };
    assert_eq!(violated(vec![began(1)]), None);
    assert_eq!(violated(vec![began(2)]), Some("Y5 workers_keep_their_limit"));

    let started = |number| Observation::Started(worker(number));
    assert_eq!(violated(vec![started(1), started(2), finished(2)]), None);
    assert_eq!(violated(vec![started(1), finished(2)]), Some("Y6 only_failures_repeat_tasks"));
    assert_eq!(violated(vec![Observation::Repeated(program)]), Some("Y6 only_failures_repeat_tasks"));
}
