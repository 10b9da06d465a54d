//! The protocol without a world: messages are passed by hand.

use std::time::Duration;

use stormglass_base::storage::journal::Logged;

use super::*;
use crate::bugs::Bugs;
use crate::message::{
    Ack, Chain, Change, Forward, Heartbeat, Received, Stamped, Update, Updates, VersionQuery, WriteId,
};

const SECOND: Duration = Duration::from_secs(1);

fn chain(epoch: u64, servers: &[u32]) -> Chain {
    Chain { epoch, servers: servers.to_vec(), is_extending: false }
}

fn append(session: u64, value: &str) -> Update {
    let id = WriteId { session, number: 1 };
    Update { id, key: "k".into(), change: Change::Append(value.into()) }
}

/// Returns servers of one chain, in which they have the indices 0, 1, ….
fn servers(count: u32) -> Vec<Server> {
    let all: Vec<u32> = (0..count).collect();
    let server = |id| {
        let mut server = Server::new(id, true, Bugs::NONE);
        server.adopt(chain(1, &all), SECOND);
        server
    };
    (0..count).map(server).collect()
}

/// Executes an update at the head.
fn accept(servers: &mut [Server], update: Update) -> Written {
    let written = servers[0].update(update).unwrap();
    servers[0].stored(written);
    written
}

fn update(servers: &mut [Server], update: Update) {
    _ = accept(servers, update);
}

/// Passes messages from this server to its successor, and returns whether there was one.
fn pass(servers: &mut [Server], from: usize) -> bool {
    let mut is_done = false;
    while let Some((to, forward)) = servers[from].forward() {
        let (epoch, to) = (forward.epoch, to as usize);
        let Ok(written) = servers[to].receive(forward) else { break };
        servers[to].stored(written);
        let received = servers[to].received(written).unwrap();
        servers[from].forwarded(epoch, received);
        is_done = true;
    }
    is_done
}

/// Passes all messages.
fn settle(servers: &mut [Server]) {
    for from in 0..servers.len() {
        pass(servers, from);
    }
    for from in (0..servers.len()).rev() {
        while let Some((to, ack)) = servers[from].acknowledge() {
            servers[to as usize].receive_ack(ack).unwrap();
            servers[from].acknowledged(ack.epoch, ack.committed);
        }
    }
}

fn value(server: &Server) -> Answer {
    server.query("k", Duration::ZERO)
}

fn version_query(epoch: u64) -> VersionQuery {
    VersionQuery { epoch, key: "k".into() }
}

fn found(version: u64, value: &str) -> Answer {
    Answer::Value(Some(Stamped { version, value: value.into() }))
}

#[test]
fn an_update_is_committed_by_the_tail_and_acknowledged_to_the_head() {
    let mut servers = servers(3);
    let (first, id) = (accept(&mut servers, append(1, "a")), append(1, "a").id);
    assert_eq!(value(&servers[0]), Answer::Ask(2), "the object has an update in process");
    assert_eq!(servers[2].committed_version(&version_query(1), Duration::ZERO), Some(0));
    assert_eq!((servers[0].read_at("k", 0), servers[0].read_at("k", 2)), (Some(None), None));
    pass(&mut servers, 0);
    pass(&mut servers, 1);
    assert_eq!(value(&servers[2]), found(1, "a"));
    assert_eq!(servers[0].outcome(id, first), None);
    assert_eq!(servers[0].read_at("k", 1), Some(Some(Stamped { version: 1, value: "a".into() })));
    settle(&mut servers);
    assert_eq!(servers[0].outcome(id, first), Some(true));
    assert_eq!(value(&servers[0]), found(1, "a"));
    assert!(!(0..2).any(|from| pass(&mut servers, from)), "no message is sent without need");
    assert_eq!(value(&servers[0]), servers[0].query("k", SECOND - Duration::from_nanos(1)));
    assert_eq!(servers[0].query("k", SECOND), Answer::Elsewhere(Some(2)), "the lease is over");
}

#[test]
fn only_the_tail_answers_if_queries_are_not_apportioned() {
    let mut server = Server::new(0, false, Bugs::NONE);
    assert_eq!(value(&server), Answer::Elsewhere(None));
    server.adopt(chain(1, &[0, 1]), SECOND);
    assert_eq!(value(&server), Answer::Elsewhere(Some(1)));
    server.adopt(chain(2, &[0]), SECOND);
    assert_eq!(value(&server), Answer::Value(None));
}

#[test]
fn late_replies_and_acknowledgements_change_nothing() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    servers[0].adopt(chain(2, &[0, 1]), SECOND);
    servers[0].forwarded(1, Received { last: 1, committed: 1 });
    assert_eq!(servers[0].receive_ack(Ack { epoch: 1, committed: 1 }), Err(2));
    assert_eq!(value(&servers[0]), Answer::Ask(1));
    let asks = Forward { epoch: 2, updates: Updates { after: 1, ..Updates::default() } };
    assert_eq!(servers[0].forward(), Some((1, asks)));
}

#[test]
fn the_neighbours_of_a_failed_server_exchange_what_it_had_not_passed_on() {
    let mut servers = servers(4);
    settle(&mut servers);
    update(&mut servers, append(1, "a"));
    pass(&mut servers, 0);
    update(&mut servers, append(2, "b"));
    // Servers 1 and 2 fail at once. Server 1 had the first update.
    for server in [0, 3] {
        servers[server].adopt(chain(2, &[0, 3]), SECOND);
    }
    settle(&mut servers);
    assert_eq!(value(&servers[0]), found(2, "ab"));
    assert_eq!(value(&servers[3]), found(2, "ab"));
    let late = servers[2].forward().map(|(_, forward)| forward);
    assert_eq!(late.map(|forward| servers[3].receive(forward)), Some(Err(2)));
}

/// The version of another chain may have the number of an update that the asking server has in process.
#[test]
fn the_tail_names_no_version_to_a_server_of_another_chain() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "x"));
    servers[1].adopt(chain(2, &[1]), SECOND);
    let written = servers[1].update(append(2, "y")).unwrap();
    servers[1].stored(written);
    assert_eq!(servers[1].committed_version(&version_query(1), Duration::ZERO), None);
    assert_eq!(servers[1].committed_version(&version_query(2), Duration::ZERO), Some(1));
}

#[test]
fn a_new_head_recognises_a_repeated_update() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    pass(&mut servers, 0);
    servers[1].adopt(chain(2, &[1]), SECOND);
    let written = servers[1].update(append(1, "a")).unwrap();
    assert_eq!(servers[1].outcome(append(1, "a").id, written), Some(true));
    assert_eq!(value(&servers[1]), found(1, "a"));
}

#[test]
fn a_late_copy_of_an_earlier_update_is_not_executed() {
    let mut servers = servers(2);
    let mut later = append(1, "b");
    later.id.number = 2;
    update(&mut servers, later);
    update(&mut servers, append(1, "a"));
    settle(&mut servers);
    assert_eq!(value(&servers[0]), found(1, "b"));
}

#[test]
fn a_removed_head_drops_its_updates_and_joins_at_the_tail() {
    let mut servers = servers(2);
    settle(&mut servers);
    let lost = accept(&mut servers, append(1, "lost"));
    servers[1].adopt(chain(2, &[1]), SECOND);
    let written = servers[1].update(append(2, "a")).unwrap();
    servers[1].stored(written);

    servers[0].adopt(chain(2, &[1]), SECOND);
    assert_eq!(servers[0].outcome(append(1, "lost").id, lost), Some(false));
    // The update was written before it was dropped, and that is known after it.
    servers[0].stored(lost);
    assert_eq!((servers[0].view().durable, servers[0].received(lost)), (0, Err(2)));
    let (source, fetch) = servers[0].fetch().unwrap();
    assert_eq!((source, fetch.after), (1, 0));
    let updates = servers[1].updates(fetch.after);
    let written = servers[0].fetched(2, updates);
    servers[0].stored(written);
    assert_eq!(servers[0].heartbeat(), Heartbeat { server: 0, epoch: 2, is_ready: true, has_updates: true });

    // Updates that it has fetched for an earlier chain do not make it ready.
    let late = servers[0].fetched(2, Updates::default());
    let extended = Chain { epoch: 3, servers: vec![1, 0], is_extending: true };
    servers.iter_mut().for_each(|server| server.adopt(extended.clone(), SECOND));
    servers[0].stored(late);
    assert_eq!(value(&servers[0]), Answer::Elsewhere(None), "it may lack updates");
    let updates = servers[1].updates(1);
    let written = servers[0].fetched(3, updates);
    servers[0].stored(written);
    assert_eq!(value(&servers[0]), found(1, "a"));
}

#[test]
fn a_restarted_server_has_what_its_log_says() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    settle(&mut servers);
    update(&mut servers, append(2, "b"));
    let mut records = servers[0].take_records();
    assert!(servers[0].take_records().is_empty());
    for records in [std::mem::take(&mut records), servers[0].snapshot()] {
        let mut restarted = Server::new(0, true, Bugs::NONE);
        records.into_iter().for_each(|record| restarted.replay(record));
        assert_eq!(restarted.view(), servers[0].view());
    }
}

/// A server does not force the records of commits. Its successor knows them.
#[test]
fn a_restarted_server_learns_what_is_committed() {
    let mut servers = servers(3);
    update(&mut servers, append(1, "a"));
    settle(&mut servers);
    let chain = servers[1].chain().clone();
    let mut restarted = Server::new(1, true, Bugs::NONE);
    let records = servers[1].take_records();
    records
        .into_iter()
        .filter(|record| !matches!(record, Record::Committed(_)))
        .for_each(|record| restarted.replay(record));
    restarted.adopt(chain, SECOND);
    assert_eq!(value(&restarted), Answer::Ask(2));
    servers[1] = restarted;
    settle(&mut servers);
    assert_eq!(value(&servers[1]), found(1, "a"));
}

#[test]
fn the_master_removes_silent_servers_but_not_the_last_complete_one() {
    let mut master = Master::new(3, Bugs::NONE);
    let beat = |server, epoch, is_ready| Heartbeat { server, epoch, is_ready, has_updates: true };
    assert!(!master.suspect(SECOND), "a restarted master waits for heartbeats");
    assert!(!master.heartbeat(beat(0, 1, true), 2 * SECOND));
    assert!(!master.suspect(SECOND + SUSPECT_AFTER));
    assert!(master.suspect(2 * SECOND + SUSPECT_AFTER));
    assert_eq!(*master.chain(), chain(2, &[0]));

    assert!(!master.heartbeat(beat(1, 1, true), 5 * SECOND), "it does not know that it was removed");
    assert!(!master.heartbeat(beat(1, 2, false), 5 * SECOND), "it has not fetched updates");
    assert!(!master.heartbeat(beat(3, 2, true), 5 * SECOND), "there is no such server");
    assert!(master.heartbeat(beat(1, 2, true), 5 * SECOND));
    assert!(!master.suspect(5 * SECOND), "only server 0 has all updates");
    assert!(!master.heartbeat(beat(2, 3, true), 5 * SECOND), "one joins at a time");
    assert!(master.heartbeat(beat(1, 3, true), 5 * SECOND));
    assert_eq!(*master.chain(), chain(4, &[0, 1]));
    assert!(master.suspect(5 * SECOND));
    assert_eq!(*master.chain(), chain(5, &[1]));
}
