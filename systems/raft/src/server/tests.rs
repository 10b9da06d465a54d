//! Situations in the server that stories rarely reach.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use stormglass_base::admission::Roster;
use stormglass_sim::net::{Bandwidth, LinkConfig};
use stormglass_sim::sync::oneshot;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{Instant, sleep};
use stormglass_sim::{NodeId, Seed, Sim, rand};

use super::applier::{Replica, Waiter, Work};
use super::event_loop::EventLoop;
use super::mailbox::{Receiver, Sender, mailbox};
use super::proposal_queue::{Call, Event};
use super::shared::Shared;
use super::transport::Transport;
use super::{Config, Error, ProposalQueue, StateMachine, SubmitError};
use crate::bugs::Bugs;
use crate::message::{
    AppendEntries, Configuration, Entry, InstallSnapshot, Payload, Reply, Request, SnapshotMeta, Vote,
};
use crate::protocol::{self, Input, Raft, Recovered, SendChunk};
use crate::storage::Storage;

/// A state machine without state.
struct Idle;

impl StateMachine for Idle {
    fn apply(&mut self, _: u64, _: u64, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

/// The event loop of server 1 of 3, and the other ends of its channels.
struct Fixture {
    event_loop: EventLoop<Idle>,
    events: Sender<Event>,
    arriving: Receiver<Event>,
    work: Receiver<Work>,
}

impl Fixture {
    /// Creates a server whose protocol has a snapshot up to this entry, and whose disk has none.
    async fn new(snapshot: u64) -> Fixture {
        let peers: BTreeMap<_, _> = (1..=3).map(|id| (id, format!("s{id}:7000"))).collect();
        let config = Rc::new(Config::new(protocol::Config::new(1), peers, || Idle));
        let members = Configuration { voters: (1..=3).collect(), ..Configuration::default() };
        let meta = SnapshotMeta { last_index: snapshot, last_term: snapshot.min(1), config: members };
        let recovered = Recovered { snapshot: meta, ..Recovered::default() };
        let raft = Raft::new(config.protocol.clone(), recovered, Duration::ZERO, Box::new(rand::below));
        let (storage, _) = Storage::open(config.storage.clone(), config.protocol.bugs, true).await.unwrap();
        let shared = Rc::new(Shared::new(1, raft, config.storage.clone(), Roster::new()));
        let replica = Rc::new(Replica { machine: RefCell::new(Idle), applied: Cell::new(snapshot) });
        let (events, arriving) = mailbox(usize::MAX);
        let transport = Rc::new(Transport::new(0, 1, &config.peers, config.patience, events.clone()));
        let (orders, work) = mailbox(usize::MAX);
        let event_loop = EventLoop::new(config, shared, replica, storage, transport, orders, Instant::now());
        Fixture { event_loop, events, arriving, work }
    }
}

/// Runs `test` on a node of a simulated world.
fn on_a_node<F: Future<Output = ()> + 'static>(test: fn() -> F) {
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        let node = world.node("s1", || async {});
        world.spawn_on(node, test()).await.unwrap();
    });
    outcome.unwrap();
}

/// The server is elected by the first event of a group and deposed by the last. The caller in between must
/// get an answer.
#[test]
fn leader_deposed_within_a_group_answers_its_callers() {
    on_a_node(|| async {
        let Fixture { event_loop, events, arriving, mut work } = Fixture::new(0).await;
        let shared = event_loop.shared.clone();
        drop(spawn(event_loop.run(arriving)));
        let send = |event| events.send(event);
        let promise = Vote { term: 1, granted: true };
        while shared.raft.borrow().term() == 0 {
            sleep(Duration::from_millis(10)).await;
            send(Event::Input(Input::Reply(2, Reply::PreVote(promise.clone()))));
        }
        let (reply, mut answer) = oneshot::channel();
        let (asked, _) = oneshot::channel();
        let appended =
            AppendEntries { term: 9, prev_index: 0, prev_term: 0, entries: Vec::new(), commit: 0, round: 1 };
        send(Event::Input(Input::Reply(2, Reply::Vote(promise))));
        send(Event::Call(Call::Submit { command: Bytes::from_static(b"x"), reply }));
        send(Event::Request { from: 3, request: Request::AppendEntries(appended), reply: asked });
        sleep(Duration::from_millis(10)).await;
        assert_eq!(shared.raft.borrow().term(), 9);
        assert!(answer.try_recv().is_err(), "the applier answers");
        let mut scheduled = Vec::new();
        while let Some(work) = work.try_receive() {
            scheduled.push(match work {
                Work::Await { index, term, .. } => format!("await {index} of term {term}"),
                Work::Deposed => "deposed".into(),
                _ => "other".into(),
            });
        }
        assert_eq!(scheduled, ["await 2 of term 1", "deposed"]);
    });
}

#[test]
fn leader_with_an_unreadable_snapshot_stops() {
    on_a_node(|| async {
        let Fixture { event_loop, mut arriving, .. } = Fixture::new(5).await;
        let meta = |last_index| SnapshotMeta { last_index, last_term: 1, ..SnapshotMeta::default() };
        let chunk = |last_index| SendChunk { to: 2, term: 1, meta: meta(last_index), offset: 0, round: 1 };
        // A snapshot that was replaced by a later one may have been deleted.
        event_loop.send_chunk(chunk(3));
        assert!(matches!(arriving.receive().await, Event::Input(Input::Silence(2))));
        event_loop.send_chunk(chunk(5));
        assert!(matches!(arriving.receive().await, Event::Failed(Error::Storage(_))));
    });
}

/// The file of the first snapshot is deleted when the second is on disk.
#[test]
fn follower_restores_the_last_of_two_snapshots_in_a_group() {
    on_a_node(|| async {
        let Fixture { event_loop, events, arriving, mut work } = Fixture::new(0).await;
        let ended = spawn(event_loop.run(arriving));
        for last_index in [5, 9] {
            let meta = SnapshotMeta { last_index, last_term: 1, ..SnapshotMeta::default() };
            let chunk = Bytes::from_static(b"state");
            let request = InstallSnapshot { term: 1, meta, total: 5, offset: 0, chunk, round: 1 };
            let (reply, _answer) = oneshot::channel();
            let request = Request::InstallSnapshot(request);
            events.send(Event::Request { from: 2, request, reply });
        }
        sleep(Duration::from_millis(100)).await;
        assert!(!ended.is_finished(), "the server has stopped");
        let mut restored = Vec::new();
        while let Some(work) = work.try_receive() {
            if let Work::Restore(snapshot) = work {
                restored.push(snapshot.meta.last_index);
            }
        }
        assert_eq!(restored, [9]);
    });
}

/// No leader of its own cluster asks a follower to remove committed entries.
#[test]
fn follower_asked_to_remove_committed_entries_stops() {
    on_a_node(|| async {
        let Fixture { event_loop, events, arriving, .. } = Fixture::new(0).await;
        let storage = event_loop.config.storage.clone();
        let ended = spawn(event_loop.run(arriving));
        let entries = |term| {
            let payload = Payload::Command(Bytes::from(format!("of term {term}")));
            vec![Entry { index: 1, term, payload }]
        };
        for (from, term, commit) in [(2, 1, 1), (3, 2, 0)] {
            let (reply, _answer) = oneshot::channel();
            let (prev_index, prev_term, entries) = (0, 0, entries(term));
            let request = AppendEntries { term, prev_index, prev_term, entries, commit, round: 1 };
            let request = Request::AppendEntries(request);
            events.send(Event::Request { from, request, reply });
            sleep(Duration::from_millis(10)).await;
        }
        let error = ended.await.unwrap();
        let text = error.to_string();
        assert!(text.contains("server 3") && text.contains("up to 1 are committed"), "{text}");
        let (_, found) = Storage::open(storage, Bugs::NONE, true).await.unwrap();
        assert_eq!(found.recovered.entries, entries(1), "the entry is still on disk");
    });
}

/// Returns the terms of two servers after five seconds. They are configured as peers; the first belongs to
/// cluster 5.
fn terms_after(cluster: u64) -> Vec<u64> {
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        let peers: BTreeMap<_, _> = (1..=2).map(|id| (id, format!("s{id}:7000"))).collect();
        let queues: Vec<ProposalQueue> = (1..=2)
            .map(|id| {
                let protocol = protocol::Config::new(id);
                let cluster = if id == 1 { 5 } else { cluster };
                let config = Config { cluster, ..Config::new(protocol, peers.clone(), || Idle) };
                let queue = config.door.clone();
                world.node(&format!("s{id}"), move || {
                    let config = config.clone();
                    async move { drop(super::run(config).await) }
                });
                queue
            })
            .collect();
        sleep(Duration::from_secs(5)).await;
        queues.iter().map(|queue| queue.status().unwrap().term).collect::<Vec<u64>>()
    });
    outcome.unwrap()
}

#[test]
fn servers_of_different_clusters_ignore_each_other() {
    assert!(terms_after(5).iter().all(|term| *term > 0), "two of two elect a leader");
    assert_eq!(terms_after(6), [0, 0], "one of two cannot be elected");
}

/// The transfer of a large entry takes longer than the reply timeout of a small message.
#[test]
fn large_entry_is_sent_once() {
    const BYTES: usize = 4 << 20;
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let peers: BTreeMap<_, _> = (1..=3).map(|id| (id, format!("s{id}:7000"))).collect();
        let server = |id| {
            let config = Config::new(protocol::Config::new(id), peers.clone(), || Idle);
            let queue = config.door.clone();
            let node = world.node(&format!("s{id}"), move || {
                let config = config.clone();
                async move { drop(super::run(config).await) }
            });
            (node, queue)
        };
        let servers: Vec<(NodeId, ProposalQueue)> = (1..=3).map(server).collect();
        let leads = |(_, queue): &&(NodeId, ProposalQueue)| queue.leads();
        while !servers.iter().any(|server| leads(&server)) {
            sleep(Duration::from_millis(10)).await;
        }
        let (leader, queue) = servers.iter().find(leads).unwrap().clone();
        let (slow, _) = servers.iter().find(|(node, _)| *node != leader).unwrap().clone();
        let bandwidth = Bandwidth { bytes_per_second: 2 << 20, queue_bytes: 64 << 20 };
        let line = LinkConfig { bandwidth: Some(bandwidth), ..world.link_config(leader, slow) };
        world.link(leader, slow, line);
        queue.submit(vec![7; BYTES]).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        let link = (world.name(leader), world.name(slow));
        world.counters().links[&link].bytes
    });
    let bytes = outcome.unwrap();
    assert!(bytes < 3 * BYTES as u64 / 2, "{bytes} bytes");
}

/// A replaced command was not executed. The joint half of a replaced membership change may be in force.
#[test]
fn only_replaced_commands_are_certain_to_have_no_effect() {
    let (result, mut command) = oneshot::channel();
    Waiter::Result(result).fail_replaced();
    assert_eq!(command.try_recv().unwrap(), Err(SubmitError::Replaced));
    let (index, mut change) = oneshot::channel();
    Waiter::Index(index).fail_replaced();
    assert_eq!(change.try_recv().unwrap(), Err(SubmitError::Unknown));
}
