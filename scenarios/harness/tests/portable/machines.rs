//! Tests clusters of state machines, with a leader that never changes and has a planted bug for each rule.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass::cluster::{Cluster, Input, KvOp, Machines, OpError, Request, Workload};
use stormglass::{Stage, story};

use crate::{Project, assert_has};

type LatestBeats = Rc<RefCell<BTreeMap<u64, (usize, u64)>>>;
type Io = stormglass::cluster::Io<Message, Record>;

#[derive(Clone, Debug)]
enum Message {
    /// A number that rises with each message of one start.
    Beat {
        start: usize,
        number: u64,
    },
    Entries {
        from: usize,
        requests: Vec<Request>,
    },
    Length(usize),
}

#[derive(Clone)]
enum Record {
    Start,
    Entry(Request),
    /// It follows each entry of the leader, so that a restart can find one without it.
    Seal,
}

struct Replica {
    bug: String,
    id: u64,
    start: usize,
    log: Vec<Request>,
    beats: u64,
    /// The latest beat that each machine has got in any of its starts.
    latest_beats: LatestBeats,
    unflushed: u32,
}

impl Replica {
    fn start(io: &mut Io, bug: &str, latest_beats: LatestBeats) -> Replica {
        let (bug, id, log) = (bug.to_owned(), io.id(), Vec::new());
        let mut replica = Replica { bug, id, start: 0, log, beats: 0, latest_beats, unflushed: 0 };
        let saved = io.saved();
        let is_torn = id == 1 && matches!(saved.last(), Some(Record::Entry(_)));
        assert!(!(is_torn && replica.bug == "expects-no-tear"), "an entry has no seal");
        for record in saved {
            match record {
                Record::Start => replica.start += 1,
                Record::Entry(request) => replica.apply(io, request),
                Record::Seal => {}
            }
        }
        io.save(Record::Start);
        io.set_interval("beat", Duration::from_millis(100));
        io.set_timer("never", Duration::from_millis(1));
        io.cancel_timer("never");
        replica
    }

    fn apply(&mut self, io: &mut Io, request: Request) {
        let is_skipped =
            self.bug == "skips-reads" && self.id == 2 && matches!(io.op(request), KvOp::Get { .. });
        io.apply(self.log.len() as u64, (!is_skipped).then_some(request));
        self.log.push(request);
    }

    fn handle(&mut self, io: &mut Io, input: Input<Message>) {
        self.unflushed += 1;
        match input {
            Input::Timer(name) => {
                assert_eq!(name, "beat");
                self.beats += 1;
                if self.id == 1 {
                    io.broadcast(Message::Beat { start: self.start, number: self.beats });
                }
            }
            Input::Message(_, Message::Beat { start, number }) => {
                assert!(self.unflushed == 1 || self.bug != "expects-one-input", "a batch has two inputs");
                let latest = self.latest_beats.borrow_mut().insert(self.id, (start, number));
                assert!(latest < Some((start, number)), "a message is late");
                io.send(1, Message::Length(self.log.len()));
            }
            Input::Message(from, Message::Length(length)) => {
                if let Some(requests @ [_, ..]) = self.log.get(length..) {
                    io.send(from, Message::Entries { from: length, requests: requests.to_vec() });
                }
            }
            Input::Message(_, Message::Entries { from, requests }) => {
                for request in requests.into_iter().skip(self.log.len().wrapping_sub(from)) {
                    io.save(Record::Entry(request));
                    self.apply(io, request);
                }
            }
            Input::Request(request) if self.id != 1 => io.refuse(request),
            Input::Request(request) => self.append(io, request),
        }
    }

    fn append(&mut self, io: &mut Io, request: Request) {
        assert!(!self.log.contains(&request), "a request has arrived twice");
        if self.bug == "replies-early" {
            self.apply(io, request);
        }
        for record in [Record::Entry(request), Record::Seal] {
            if self.bug == "never-syncs" { io.write(record) } else { io.save(record) }
        }
        if self.bug != "replies-early" {
            self.apply(io, request);
        }
    }
}

fn cluster(stage: &Stage) -> Cluster<Machines<Replica, Message, Record, KvOp, Option<String>>> {
    let bug = stage.bug().unwrap_or_default().to_owned();
    let beats = LatestBeats::default();
    let cluster =
        stage.cluster().machines("n", 3, move |io| Replica::start(io, &bug, beats.clone()), Replica::handle);
    cluster.flush(|replica, _| replica.unflushed = 0)
}

#[story(catches = [
    "replies-early", "never-syncs", "expects-no-tear", "expects-one-input", "expects-order", "skips-reads",
    "two-leaders", "expects-no-lag", "never-converges",
])]
#[ignore = "part of another test"]
async fn one_log(stage: Stage) {
    let cluster = match stage.bug() {
        Some("expects-order") => cluster(&stage),
        _ => cluster(&stage).messages_in_order(),
    };
    let lags_little = |replicas: &BTreeMap<u64, &Replica>| match (replicas.get(&1), replicas.get(&3)) {
        (Some(leader), Some(other))
            if leader.bug == "expects-no-lag" && leader.log.len() > other.log.len() + 5 =>
        {
            Err("n3 is six entries behind".to_owned())
        }
        _ => Ok(()),
    };
    cluster
        .leader(|replica| (replica.id == 1 || replica.bug == "two-leaders").then_some(7))
        .always("no replica lags", lags_little)
        .converges(|replica| (replica.log.len(), (replica.bug == "never-converges").then_some(replica.id)))
        .setup(|replica, _| if replica.beats > 2 { Ok(()) } else { Err(OpError::Refused) })
        .action("seal", |_, io| {
            io.save(Record::Seal);
            Ok(())
        })
        .run(Workload::kv())
        .await;
}

fn fuzz(options: &str, code: i32) -> String {
    let command = format!("stormglass fuzz portable/machines/one_log --from 1 --fail-fast {options}");
    Project::new().run(&command.split(' ').collect::<Vec<_>>(), code)
}

#[test]
fn correct_machines_pass() {
    let checks =
        ["one leader (48 times)", "same entries (48 times)", "no replica lags (48 times)", "action seal: "];
    assert_has(&fuzz("--seeds 48 -v", 0), &checks);
}

#[test]
fn a_record_may_be_lost_or_torn_until_it_is_confirmed() {
    for bug in ["replies-early", "never-syncs"] {
        assert_has(&fuzz(&format!("--seeds 300 --bug {bug}"), 1), &["VIOLATED: all machines commit"]);
    }
    assert_has(&fuzz("--seeds 1000 --bug expects-no-tear", 1), &["an entry has no seal"]);
}

#[test]
fn inputs_come_in_batches_and_out_of_order() {
    assert_has(&fuzz("--seeds 100 --bug expects-one-input", 1), &["a batch has two inputs"]);
    assert_has(&fuzz("--seeds 100 --bug expects-order", 1), &["a message is late"]);
}

#[test]
fn a_trace_has_messages_and_requests_as_text() {
    let project = Project::new();
    project.run(&["stormglass", "replay", "portable/machines/one_log:1", "--trace", "run.jsonl"], 0);
    let trace = std::fs::read_to_string(project.0.path().join("run.jsonl")).unwrap();
    assert!(trace.contains(r#""payload":"Beat { start: 0, number: 1 }""#));
    assert!(trace.contains(r#""payload":"Get { key: "#) && trace.contains(r#""payload":"Refused""#));
}

#[test]
fn each_invariant_fails_by_its_own_bug() {
    for (bug, text) in [
        ("skips-reads", "commits none at index"),
        ("two-leaders", "leads term 7, like"),
        ("expects-no-lag", "no replica lags: n3 is six entries behind"),
    ] {
        assert_has(&fuzz(&format!("--seeds 100 --bug {bug}"), 1), &[text]);
    }
    assert_has(&fuzz("--seeds 100 --bug never-converges", 2), &["have the same state", "Some(3)"]);
}
