//! Tests of the protocol without a world.

use std::time::Duration;

use stormglass_base::storage::journal::Logged;

use super::files::Files;
use super::pages::{Copy, Page};
use super::promises::{PROMISE, Promises};
use crate::bugs::Bugs;
use crate::message::{Access, Action, Cells, ChangeFile, Fault, Grant, Restrict, WriteId};

fn change(number: u64, path: &str, action: Action) -> ChangeFile {
    ChangeFile { id: WriteId { session: 1, number }, path: path.into(), action }
}

#[test]
fn calls_have_the_results_of_a_directory() {
    let mut files = Files::new(Bugs::NONE);
    let calls = [
        ("a", Action::Create, true),
        ("a", Action::Create, false),
        ("a", Action::Write("x".into()), true),
        ("a", Action::Rename("b".into()), true),
        ("a", Action::Rename("b".into()), false),
        ("b", Action::Rename("b".into()), true),
        ("a", Action::Remove, false),
        ("c", Action::Write("y".into()), true),
        ("c", Action::Remove, true),
    ];
    for (number, (path, action, expected)) in (1..).zip(calls) {
        assert_eq!(files.execute(change(number, path, action.clone())).0, expected, "{number}: {action:?}");
    }
    let mut again = Files::new(Bugs::NONE);
    files.snapshot().into_iter().for_each(|record| again.replay(record));
    for files in [files, again] {
        assert_eq!(files.get("b").map(|file| file.content.as_str()), Some("x"));
        assert_eq!([files.get("a"), files.get("c")], [None, None]);
        assert_eq!(files.last(), 6);
        assert_eq!(files.executed(WriteId { session: 1, number: 9 }), Some(true));
        assert_eq!(files.executed(WriteId { session: 1, number: 10 }), None);
    }
}

#[test]
fn nothing_is_promised_while_a_file_changes() {
    let (mut promises, client) = (Promises::default(), 7);
    let now = Duration::from_secs(5);
    assert_eq!(promises.make("f", client, now), (1, PROMISE));
    assert_eq!(promises.begin_change("f", now), [(client, 1, now + PROMISE)]);
    assert_eq!(promises.begin_change("f", now + PROMISE), [], "it has ended");
    promises.end_change("f");
    assert_eq!(promises.make("f", client, now).1, Duration::ZERO, "the second change has not ended");
    promises.end_change("f");
    assert_eq!(promises.begin_change("f", now), []);
    promises.end_change("f");
    assert_eq!(promises.make("f", client, now), (3, PROMISE));
    assert_eq!(promises.make("f", 8, now + PROMISE), (4, PROMISE));
    assert_eq!(promises.begin_change("f", now), [(8, 4, now + 2 * PROMISE)], "the first one is forgotten");
}

fn fault(node: u64, number: u64, access: Access) -> Fault {
    Fault { node, number, page: 0, access }
}

fn cells(value: &str) -> Cells {
    [("cell".to_owned(), value.to_owned())].into()
}

#[test]
fn a_page_has_one_writer_or_many_readers() {
    let mut page = Page::new(Bugs::NONE);
    let first = page.grant(&fault(1, 1, Access::Write));
    assert_eq!(page.repeated(&fault(1, 1, Access::Write)), Some(Some(first)), "the reply was lost");
    assert!(!page.is_free());
    page.confirm(1);
    assert!(page.is_free());

    let restrict = |access| Restrict { page: 0, grant: 1, access };
    assert_eq!(page.restrictions(&fault(2, 1, Access::Read), 0), [(1, restrict(Access::Read))]);
    page.restrict(1, Access::Read, Some(cells("x")));
    assert_eq!(page.grant(&fault(2, 1, Access::Read)).cells, cells("x"));
    assert_eq!(page.repeated(&fault(1, 1, Access::Write)), Some(None), "an old request");
    assert_eq!(page.restrictions(&fault(3, 1, Access::Read), 0), []);
    assert_eq!(
        page.restrictions(&fault(2, 2, Access::Write), 0),
        [(1, Restrict { grant: 2, ..restrict(Access::None) })]
    );
}

#[test]
fn a_copy_ignores_late_messages() {
    let mut copy = Copy::default();
    assert!(copy.receive(Access::Write, Grant { grant: 3, cells: cells("x") }));
    let restrict = |grant| Restrict { page: 0, grant, access: Access::Read };
    assert_eq!(copy.restrict(&restrict(2), Bugs::NONE), None);
    assert_eq!(copy.access, Access::Write);
    for _ in 0..2 {
        assert_eq!(copy.restrict(&restrict(3), Bugs::NONE), Some(cells("x")), "also if the reply was lost");
    }
    assert_eq!(copy.access, Access::Read);
    assert!(!copy.receive(Access::Write, Grant { grant: 3, cells: cells("y") }));
}

#[test]
fn files_without_promises_are_forgotten() {
    let mut promises = Promises::default();
    promises.make("read once", 1, Duration::ZERO);
    promises.make("still promised", 1, PROMISE);
    (0..1000).for_each(|_| _ = promises.make("other", 1, PROMISE));
    assert!(!format!("{promises:?}").contains("read once"));
    assert_eq!(promises.begin_change("still promised", PROMISE).len(), 1);
}
