//! Each property fails in a history that breaks it.

use bytes::Bytes;
use stormglass_base::probe::Ghost as _;

use super::{Ghost, Observation};
use crate::message::Name;
use crate::protocol::chunk;

/// Returns the name of the property that the last observation violates; all before it are right.
fn violated(history: Vec<Observation>) -> Option<&'static str> {
    let (mut ghost, last) = (Ghost::default(), history.len() - 1);
    let mut results = history.into_iter().map(|seen| ghost.observe(seen)).collect::<Vec<_>>();
    let result = results.remove(last);
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    result.err().map(|violation| violation.clause)
}

fn sealed(root: u64, names: &[u8]) -> Observation {
    let names = names.iter().map(|name| Name([*name; 32])).collect();
    Observation::Sealed {
        root,
        layers: Bytes::new(),
        chunks: vec![Bytes::from("a"), Bytes::from("b")],
        names,
    }
}

#[test]
fn images() {
    let read = |index, content| Observation::Read {
        image: vec![Name([1; 32]), Name([2; 32])],
        index,
        content: Bytes::from_static(content),
    };
    assert_eq!(violated(vec![sealed(1, &[1, 2]), read(0, b"a"), read(1, b"b")]), None);
    assert_eq!(violated(vec![sealed(1, &[1, 2]), read(1, b"a")]), Some("L1 functions_read_their_image"));

    assert_eq!(violated(vec![sealed(1, &[1, 2]), sealed(1, &[1, 2]), sealed(2, &[3, 4])]), None);
    let shared = Some("L3 chunks_are_shared_within_a_root");
    assert_eq!(violated(vec![sealed(1, &[1, 2]), sealed(1, &[1, 3])]), shared);
    assert_eq!(violated(vec![sealed(1, &[1, 2]), sealed(2, &[3, 1])]), shared);
    let other = Observation::Sealed {
        root: 1,
        layers: Bytes::from("other"),
        chunks: vec![Bytes::from("b")],
        names: vec![Name([3; 32])],
    };
    assert_eq!(violated(vec![sealed(1, &[1, 2]), other]), shared, "the root has another salt");
}

#[test]
fn workers() {
    let bytes = Bytes::from("sealed");
    let kept = |name| Observation::Kept { name, sealed: bytes.clone() };
    assert_eq!(violated(vec![kept(chunk::name(&bytes))]), None);
    assert_eq!(violated(vec![kept(Name([0; 32]))]), Some("L4 workers_keep_what_names_say"));

    let wrote = |after| Observation::Wrote {
        before: Bytes::from("before"),
        input: Bytes::from("xy"),
        after: Bytes::from_static(after),
    };
    assert_eq!(violated(vec![wrote(b"xyfore")]), None);
    assert_eq!(violated(vec![wrote(b"before")]), Some("L6 functions_see_what_they_wrote"));
}

#[test]
fn the_origin() {
    let origin = |version, damaged: Option<&str>, expired: &[u64]| Observation::Origin {
        versions: [("f".to_owned(), version)].into(),
        damaged: damaged.map(|function| (function.to_owned(), Name([1; 32]))),
        expired: expired.to_vec(),
        chunks: 1,
    };
    let accepted = || Observation::Accepted { function: "f".into(), version: 2 };
    assert_eq!(violated(vec![accepted(), origin(2, None, &[])]), None);
    assert_eq!(violated(vec![accepted(), origin(1, None, &[])]), Some("L5 images_survive_crashes"));
    assert_eq!(violated(vec![origin(1, Some("f"), &[])]), Some("L2 images_are_complete"));

    let (read, deleted) = (|| Observation::RootRead { root: 1 }, || Observation::Deleted { root: 1 });
    let (expired, retired) = (|| origin(1, None, &[1]), || origin(1, None, &[]));
    assert_eq!(violated(vec![read(), expired(), deleted()]), None);
    assert_eq!(violated(vec![expired(), read(), retired(), expired(), deleted()]), None);
    assert_eq!(violated(vec![expired(), read(), deleted()]), Some("L7 roots_in_use_stay"));
}
