//! Each property has an observation that violates it.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::bugs::Bugs;
use crate::message::{Change, Difference, Origin, Outcome, Part, Tree};

const OPEN: Origin = Origin { session: 1, connection: 1, xid: 1 };
const ZXID: Zxid = Zxid(1, 1);

/// Returns server 0 of 1 with one transaction, which opens a session, after `committed` was applied.
fn server(committed: Zxid) -> Server {
    let mut server = Server::new(0, 1, 8, Bugs::NONE);
    let txn = Tree::default().execute(ZXID, OPEN, &[Change::Open(10, true)], Bugs::NONE);
    server.history.install(Difference { snapshot: None, after: Zxid::default(), txns: vec![txn] });
    (server.accepted, server.current) = (1, 1);
    server.history.deliver(committed);
    server.is_serving = committed == ZXID;
    server
}

fn stepped(server: Server) -> Observation {
    Observation::Stepped(Rc::new(RefCell::new(server)))
}

/// Returns the property that the last of these events violates, after the session was opened; the others must be right.
fn violated(events: Vec<Observation>) -> &'static str {
    let mut past = Ghost::default();
    let opened = [
        Observation::Called(OPEN, vec![Op::Write(vec![Change::Open(10, true)])]),
        stepped(server(Zxid::default())),
        Observation::Promised(0, 1, (1, ZXID)),
        stepped(server(ZXID)),
    ];
    let mut checked = Ok(());
    for event in opened.into_iter().chain(events) {
        assert_eq!(checked, Ok(()));
        checked = past.observe(event);
    }
    checked.err().map_or("", |violation| violation.clause)
}

#[test]
fn each_property_can_fail() {
    let changed = |change: fn(&mut Server)| {
        let mut server = server(ZXID);
        change(&mut server);
        stepped(server)
    };
    assert_eq!(violated(vec![changed(|_| ())]), "");
    let unknown = changed(|server| {
        let txn = Tree::default().execute(Zxid(1, 2), Origin { xid: 2, ..OPEN }, &[], Bugs::NONE);
        server.history.install(Difference { snapshot: None, after: ZXID, txns: vec![txn] });
    });
    assert_eq!(violated(vec![unknown]), "Z1 logs_match");
    assert_eq!(violated(vec![changed(|server| server.history.applied = Zxid(1, 7))]), "Z2 commits_are_final");
    let started = Observation::Started(Rc::new(RefCell::new(Server::new(0, 1, 8, Bugs::NONE))));
    assert_eq!(violated(vec![started]), "Z3 promises_survive_crashes");
    let mut empty = Server::new(0, 1, 8, Bugs::NONE);
    empty.current = 2;
    assert_eq!(violated(vec![stepped(empty)]), "Z4 epochs_include_commits");
    assert_eq!(violated(vec![changed(|server| server.history.tree.nodes.clear())]), "Z5 trees_are_right");

    let origin = |xid| Origin { xid, ..OPEN };
    let root = || Part("/".to_owned(), false);
    let read = |zxid, outcome| Observation::Returned((origin(2), Op::Read(root(), true)), (zxid, outcome));
    let found = || model::read(&Tree::default(), &root());
    let old = vec![read(ZXID, found()), read(Zxid::default(), found())];
    assert_eq!(violated(old), "S1 answers_are_recent");
    assert_eq!(violated(vec![read(ZXID, Outcome::Found(None, Vec::new()))]), "S2 answers_are_right");
    assert_eq!(violated(vec![read(ZXID, found()), Observation::Notified(1, root())]), "S3 events_come_first");
}
