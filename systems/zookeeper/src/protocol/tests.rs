//! Messages in an order that the stories seldom produce.

use super::*;
use crate::message::{Change, Op, Request, Tree, Txn, Watches};

const ALL: [u32; 3] = [0, 1, 2];

/// Three servers that exchange messages at once.
struct Ensemble {
    servers: Vec<Server>,
    /// All messages so far: from, to, content.
    sent: Vec<(u32, u32, Message)>,
}

impl Ensemble {
    /// Starts the servers, and waits until server 2 leads.
    fn start() -> Ensemble {
        let servers = ALL.map(|id| Server::new(id, 3, 8, Bugs::NONE));
        let mut ensemble = Ensemble { servers: servers.into(), sent: Vec::new() };
        ensemble.servers.iter_mut().for_each(Server::look);
        ensemble.ticks(4, &ALL);
        assert!(ensemble.servers.iter().all(|server| server.is_serving && server.leader == Some(2)));
        ensemble
    }

    /// Lets some ticks pass at these servers. They receive nothing from others.
    fn ticks(&mut self, count: u32, up: &[u32]) {
        for _ in 0..count {
            up.iter().for_each(|id| self.servers[*id as usize].tick());
            self.deliver(up);
        }
    }

    /// Delivers messages between these servers until there is none.
    fn deliver(&mut self, up: &[u32]) {
        loop {
            let mut packets = Vec::new();
            for &from in up {
                let Effects { messages, promises, .. } =
                    std::mem::take(&mut self.servers[from as usize].effects);
                let sent = messages.into_iter().chain(promises).filter(|(to, _)| up.contains(to));
                packets.extend(sent.map(|(to, message)| (from, to, message)));
            }
            if packets.is_empty() {
                return;
            }
            self.sent.extend(packets.clone());
            for (from, to, message) in packets {
                self.servers[to as usize].receive(from, message);
            }
        }
    }

    /// Lets the client of session 1 open its session at server 0, with a timeout of ten ticks, and make a change.
    fn change(&mut self, change: Change) {
        let origin = |xid| Origin { session: 1, connection: 1, xid };
        let opening = Some((Zxid::default(), Watches::new()));
        let open = vec![Op::Write(vec![Change::Open(10, true)])];
        for request in [
            Request { origin: origin(1), opening, ops: open },
            Request { origin: origin(2), opening: None, ops: vec![Op::Write(vec![change])] },
        ] {
            self.servers[0].request(request);
            self.deliver(&ALL);
        }
    }
}

/// Lets a server handle a message, and returns what it sends at once, and what it sends when its records are durable.
fn step(server: &mut Server, from: u32, message: Message) -> [Vec<(u32, Message)>; 2] {
    server.receive(from, message);
    let Effects { messages, promises, .. } = std::mem::take(&mut server.effects);
    [messages, promises]
}

fn txn(zxid: Zxid) -> Txn {
    let origin = Origin { session: 1, connection: 1, xid: zxid.1 };
    Tree::default().execute(zxid, origin, &[Change::Open(10, true)], Bugs::NONE)
}

fn history(txns: Vec<Txn>) -> Difference {
    Difference { snapshot: None, after: Zxid::default(), txns }
}

#[test]
fn late_copies_of_all_messages_change_nothing() {
    let mut ensemble = Ensemble::start();
    ensemble.change(Change::Create("/n".to_owned(), String::new(), true, true));
    ensemble.ticks(3, &ALL);
    let state = |server: &Server| {
        let Server { accepted, current, leader, history, .. } = server;
        (*accepted, *current, *leader, history.applied, history.last(), history.tree.clone())
    };
    let before: Vec<_> = ensemble.servers.iter().map(state).collect();
    assert_eq!(before[0].5.nodes.keys().collect::<Vec<_>>(), ["/", "/n0000000000"]);
    assert!(before.iter().all(|server| server.3 == Zxid(5, 2)), "{before:?}");
    for (from, to, message) in std::mem::take(&mut ensemble.sent).into_iter().rev() {
        ensemble.servers[to as usize].receive(from, message);
        ensemble.deliver(&ALL);
    }
    assert_eq!(ensemble.servers.iter().map(state).collect::<Vec<_>>(), before);
}

#[test]
fn a_new_leader_gives_sessions_their_whole_timeout() {
    let mut ensemble = Ensemble::start();
    ensemble.change(Change::Create("/n".to_owned(), String::new(), true, false));
    ensemble.ticks(8, &ALL);
    let left = [0, 1];
    while ensemble.servers[1].leading.as_ref().is_none_or(|leading| leading.tree.is_none()) {
        ensemble.ticks(1, &left);
    }
    ensemble.ticks(10, &left);
    assert!(ensemble.servers[0].history.tree.nodes.contains_key("/n"));
    ensemble.ticks(1, &left);
    assert!(!ensemble.servers[0].history.tree.nodes.contains_key("/n"), "the client was silent");
}

#[test]
fn no_server_hears_of_an_epoch_before_its_leader_remembers_it() {
    let mut server = Server::new(2, 3, 8, Bugs::NONE);
    step(&mut server, 0, Message::Vote { vote: (0, Zxid::default(), 0), accepted: 4 });
    server.tick();
    server.tick();
    let Effects { messages, promises, .. } = std::mem::take(&mut server.effects);
    assert!(messages.iter().all(|(_, message)| matches!(message, Message::Vote { .. })), "{messages:?}");
    // The remainder of its epochs is its index.
    assert!(promises.contains(&(0, Message::NewEpoch { epoch: 8 })), "{promises:?}");
    let late = Message::Vote { vote: (0, Zxid::default(), 1), accepted: 0 };
    assert_eq!(step(&mut server, 1, late), [vec![], vec![(1, Message::NewEpoch { epoch: 8 })]]);

    // A leader steps down for a later history.
    step(&mut server, 1, Message::AckEpoch { epoch: 8, vote: (5, Zxid(5, 1), 1) });
    assert_eq!((server.leader, server.leading.is_some()), (None, false));
}

#[test]
fn a_follower_leaves_a_leader_that_votes_again() {
    let mut server = Server::new(1, 3, 8, Bugs::NONE);
    step(&mut server, 0, Message::NewEpoch { epoch: 3 });
    let vote = |from, accepted| Message::Vote { vote: (0, Zxid::default(), from), accepted };
    step(&mut server, 0, vote(0, 2));
    step(&mut server, 2, vote(2, 3));
    assert_eq!(server.leader, Some(0), "a vote from before the epoch, and one of another server");
    step(&mut server, 0, vote(0, 3));
    assert_eq!(server.leader, None);
}

#[test]
fn an_old_heartbeat_does_not_open_a_server_to_clients() {
    let mut server = Server::new(1, 3, 8, Bugs::NONE);
    step(&mut server, 0, Message::NewEpoch { epoch: 3 });
    let difference = history(vec![txn(Zxid(1, 1)), txn(Zxid(1, 2))]);
    let synchronize = Message::NewLeader { epoch: 3, last: Zxid::default(), difference };
    let [_, promises] = step(&mut server, 0, synchronize);
    assert_eq!(promises, [(0, Message::Ack { epoch: 3, last: Zxid(1, 2), sessions: vec![] })]);
    step(&mut server, 0, Message::Commit { epoch: 3, committed: Zxid(1, 1) });
    assert!(!server.is_serving);
    step(&mut server, 0, Message::Commit { epoch: 3, committed: Zxid(1, 2) });
    assert!(server.is_serving);
}

#[test]
fn a_follower_drops_what_the_leader_does_not_have() {
    let mut server = Server::new(1, 3, 8, Bugs::NONE);
    server.save(Some(history(vec![txn(Zxid(1, 1)), txn(Zxid(1, 2)), txn(Zxid(1, 3))])));
    let mut leader = Server::new(0, 3, 8, Bugs::NONE);
    leader.save(Some(history(vec![txn(Zxid(1, 1)), txn(Zxid(2, 1))])));
    let difference = leader.history.difference(server.history.last());
    assert_eq!((difference.after, difference.txns.len()), (Zxid(1, 1), 1));
    server.save(Some(difference));
    assert_eq!(server.history.after(Zxid::default()), leader.history.after(Zxid::default()));
    // A restarted server has the same.
    let mut restarted = Server::new(1, 3, 8, Bugs::NONE);
    server.snapshot().into_iter().for_each(|record| restarted.replay(record));
    assert_eq!(restarted.history.content(), server.history.content());
}
