//! The protocol without a world: messages are passed by hand.

use std::time::Duration;

use stormglass_base::storage::journal::Logged;
use stormglass_base::storage::records;

use super::*;
use crate::bugs::Bugs;
use crate::message::{Change, Config, ConfigStatus, Stamped, State, Status, Store, Update, Version, WriteId};

const SECOND: Duration = Duration::from_secs(1);

fn config(epoch: u64, servers: &[u32]) -> Config {
    Config { epoch, servers: servers.to_vec() }
}

fn append(session: u64, value: &str) -> Update {
    let id = WriteId { session, number: 1 };
    Update { id, key: "k".into(), change: Change::Append(value.into()) }
}

/// Returns servers that have begun epoch 1, with server 0 as the primary.
fn servers(count: u32) -> Vec<Server> {
    let mut servers: Vec<Server> = (0..count).map(|id| Server::new(id, Bugs::NONE)).collect();
    begin(&mut servers, 1, &State::default());
    servers
}

/// Begins an epoch at all servers.
fn begin(servers: &mut [Server], epoch: u64, state: &State) {
    let all: Vec<u32> = (0..servers.len() as u32).collect();
    for server in servers.iter_mut() {
        let written = server.set_state(config(epoch, &all), state.clone()).unwrap();
        server.stored(written);
        server.extend_lease(SECOND);
    }
    servers[0].become_primary(epoch).unwrap();
}

/// Executes an update at the primary.
fn accept(servers: &mut [Server], update: Update) -> Written {
    let written = servers[0].update(update).unwrap();
    servers[0].stored(written);
    written
}

fn update(servers: &mut [Server], update: Update) {
    _ = accept(servers, update);
}

/// Passes all messages of the primary to a backup, and returns their number.
fn replicate(servers: &mut [Server], backup: usize) -> usize {
    let mut messages = 0;
    while let Some(message) = servers[0].next_for(backup as u32) {
        let (epoch, committed) = (message.epoch, message.committed);
        let written = servers[backup].apply_as_backup(message).unwrap();
        servers[backup].stored(written);
        servers[0].applied(epoch, backup as u32, written.last, committed);
        messages += 1;
    }
    messages
}

#[test]
fn an_update_is_committed_and_read_when_all_servers_have_it() {
    let mut servers = servers(3);
    let (id, written) = (append(1, "a").id, accept(&mut servers, append(1, "a")));
    replicate(&mut servers, 1);
    let reading = servers[1].read("k", Duration::ZERO).unwrap();
    assert_eq!(reading.found, Some(Stamped { version: 1, value: "a".into() }));
    assert_eq!((servers[0].outcome(id, written), servers[1].is_readable(&reading)), (None, None));
    assert_eq!(replicate(&mut servers, 2), 2, "the second message says that it is committed");
    assert_eq!((replicate(&mut servers, 1), replicate(&mut servers, 1)), (1, 0));
    assert_eq!((servers[0].outcome(id, written), servers[1].is_readable(&reading)), (Some(true), Some(true)));
    assert_eq!(servers[1].update(append(2, "b")), Err(Some(0)), "a backup names the primary");
    assert_eq!(servers[1].read("k", SECOND), None, "the lease is over");
}

/// The disk of the primary is the slowest.
#[test]
fn an_update_is_not_committed_before_the_primary_has_it_on_disk() {
    let mut servers = servers(2);
    let written = servers[0].update(append(1, "a")).unwrap();
    replicate(&mut servers, 1);
    assert_eq!(servers[0].outcome(append(1, "a").id, written), None);
    servers[0].stored(written);
    assert_eq!(servers[0].outcome(append(1, "a").id, written), Some(true));
}

#[test]
fn the_next_epoch_begins_with_the_state_of_a_sealed_server() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    replicate(&mut servers, 1);
    update(&mut servers, append(2, "b"));
    let message = servers[0].next_for(1).unwrap();
    let written = servers[1].apply_as_backup(message).unwrap();
    servers[1].stored(written);
    let state = servers[1].get_state(2).unwrap();
    assert_eq!((state.store.committed, state.versions.len()), (1, 1));
    assert_eq!((servers[1].get_state(1), servers[1].get_state(3)), (Err(1), Ok(state.clone())));

    let late = accept(&mut servers, append(3, "c"));
    let message = servers[0].next_for(1).unwrap();
    assert_eq!(servers[1].apply_as_backup(message.clone()), Err(1), "it is sealed");
    begin(&mut servers, 2, &state);
    assert_eq!(servers[0].outcome(append(3, "c").id, late), Some(false));
    servers[0].stored(late);
    servers[0].applied(1, 1, 3, 3);
    assert_eq!(servers[0].view().durable, 2, "what was written in the last epoch does not count");
    assert_eq!(servers[1].apply_as_backup(message), Err(2));
    replicate(&mut servers, 1);
    assert_eq!(servers[1].view().store.objects["k"], Stamped { version: 2, value: "ab".into() });

    let again = accept(&mut servers, append(1, "a"));
    assert_eq!(servers[0].outcome(append(1, "a").id, again), Some(true), "it is repeated");
    let mut set = |epoch| servers[0].set_state(config(epoch, &[0, 1]), State::default());
    assert_eq!(set(1), Err(2));
    assert_eq!(set(2).unwrap().last, 2, "a copy of the message changes nothing");
}

/// If power fails while an epoch begins, the server must not have the epoch without all updates: it would not accept them
/// again.
#[test]
fn an_epoch_begins_with_one_record() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    let state = servers[0].get_state(2).unwrap();
    _ = servers[1].take_records();
    begin(&mut servers, 2, &state);
    assert_eq!((state.versions.len(), servers[1].take_records().len()), (1, 1));
}

#[test]
fn a_reading_ends_with_the_epoch() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    let reading = servers[0].read("k", Duration::ZERO).unwrap();
    let state = servers[1].get_state(2).unwrap();
    begin(&mut servers, 2, &state);
    assert_eq!(servers[0].is_readable(&reading), Some(false));
    _ = servers[0].set_state(config(3, &[0, 1]), state).unwrap();
    assert!(servers[0].read("k", Duration::ZERO).is_some(), "the lease goes on");
}

#[test]
fn a_primary_whose_backup_is_sealed_sends_its_clients_elsewhere() {
    let mut servers = servers(2);
    let written = accept(&mut servers, append(1, "a"));
    _ = servers[1].get_state(2).unwrap();
    let message = servers[0].next_for(1).unwrap();
    assert_eq!(servers[1].apply_as_backup(message), Err(1));
    servers[0].replaced(0);
    assert_eq!(servers[0].outcome(append(1, "a").id, written), None, "the reply is of another epoch");
    servers[0].replaced(1);
    assert_eq!(servers[0].outcome(append(1, "a").id, written), Some(false));
    assert_eq!(servers[0].update(append(2, "b")), Err(None));
}

#[test]
fn a_restarted_server_is_sealed_and_not_the_primary() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    replicate(&mut servers, 1);
    update(&mut servers, append(2, "b"));
    let mut records = servers[0].take_records();
    _ = servers[0].get_state(2);
    records.extend(servers[0].take_records());
    assert_eq!(servers[0].take_records(), []);
    for records in [records, servers[0].snapshot()] {
        let mut restarted = Server::new(0, Bugs::NONE);
        records.into_iter().for_each(|record| restarted.replay(record));
        assert_eq!(restarted.status(), Status { epoch: 1, is_primary: false, is_sealed: true });
        assert_eq!(restarted.view().store, servers[0].view().store);
        assert_eq!(restarted.view().pending, servers[0].view().pending);
        assert_eq!(restarted.become_primary(1), Err(1));
    }
}

/// A backup does not force the records of commits. The primary repeats it.
#[test]
fn a_restarted_backup_learns_what_is_committed() {
    let mut servers = servers(2);
    update(&mut servers, append(1, "a"));
    replicate(&mut servers, 1);
    let mut restarted = Server::new(1, Bugs::NONE);
    let records = servers[1].take_records();
    let kept = records.into_iter().filter(|record| !matches!(record, Record::Committed(_)));
    kept.for_each(|record| restarted.replay(record));
    assert_eq!((restarted.view().store.committed, servers[0].next_for(1)), (0, None));
    _ = restarted.apply_as_backup(servers[0].message_for(1).unwrap()).unwrap();
    assert_eq!(restarted.view().store, servers[0].view().store);
    assert_eq!(restarted.become_primary(1), Err(1), "the other server may have updates that it has lost");
}

#[test]
fn a_server_that_has_lost_its_disk_is_no_source_of_the_state() {
    assert_eq!(Server::new(0, Bugs::NONE).get_state(2), Err(0));
}

#[test]
fn a_server_is_removed_when_its_lease_has_ended() {
    let mut service = ConfigService::new(Bugs::NONE);
    let leased = |left| ConfigStatus::Leased(left);
    assert_eq!(service.reserve(), (1, Config::default()));
    assert_eq!(
        service.end_leases(&config(1, &[0, 1]), SECOND),
        leased(Duration::ZERO),
        "there are no servers yet"
    );
    assert_eq!(service.write(config(1, &[0, 1])), ConfigStatus::Written);
    assert_eq!(
        [(0, 1), (1, 2), (0, 0), (2, 1)].map(|(server, epoch)| service.lease(server, epoch)),
        [true, true, false, false]
    );

    assert_eq!(service.reserve(), (2, config(1, &[0, 1])));
    assert_eq!(service.end_leases(&config(2, &[0, 1, 2]), SECOND), leased(Duration::ZERO), "all stay");
    assert_eq!(service.end_leases(&config(2, &[0]), 10 * SECOND), leased(LEASE_WAIT));
    assert!(service.lease(0, 1) && !service.lease(1, 1));
    assert_eq!(service.end_leases(&config(2, &[0]), 11 * SECOND), leased(LEASE_WAIT - SECOND));
    assert_eq!(service.reserve().0, 3);
    assert_eq!(service.end_leases(&config(2, &[0]), 12 * SECOND), ConfigStatus::Stale);
    assert_eq!(service.write(config(2, &[0])), ConfigStatus::Stale);
    assert_eq!(service.end_leases(&config(3, &[1]), 12 * SECOND), leased(LEASE_WAIT), "another one leaves");
    assert_eq!(service.end_leases(&config(3, &[0]), 14 * SECOND), leased(Duration::ZERO));
    assert_eq!(service.write(config(3, &[0])), ConfigStatus::Written);
    // Copies of the messages change nothing.
    assert_eq!(service.end_leases(&config(3, &[0]), 14 * SECOND), ConfigStatus::Written);
    assert_eq!(service.write(config(3, &[0])), ConfigStatus::Written);
    assert!(service.lease(0, 3) && !service.lease(1, 3));

    service.reserve();
    _ = service.end_leases(&config(4, &[1]), 20 * SECOND);
    let mut other = ConfigService::new(Bugs::NONE);
    other.restore(service.state().clone(), 5 * SECOND);
    let left = other.end_leases(&config(4, &[1]), 6 * SECOND);
    assert_eq!(left, leased(LEASE_WAIT - SECOND), "it counts from its own start");
}

#[test]
fn a_reconfigurer_replaces_what_does_not_work() {
    let status = |epoch, is_primary| Status { epoch, is_primary, is_sealed: false };
    let mut alive = [(0, status(1, true)), (1, status(1, false))].into();
    assert_eq!(next_servers(&config(1, &[0, 1]), &alive), None);
    assert_eq!(next_servers(&config(0, &[]), &alive), Some(vec![0, 1]), "there is no configuration yet");
    assert_eq!(next_servers(&config(1, &[1, 0]), &alive), Some(vec![1, 0]), "the primary has restarted");
    assert_eq!(next_servers(&config(1, &[0]), &alive), Some(vec![0, 1]), "a server is back");
    assert_eq!(next_servers(&config(1, &[0, 1, 2]), &alive), Some(vec![0, 1]), "a server is silent");
    assert_eq!(next_servers(&config(2, &[0, 1]), &alive), Some(vec![0, 1]), "another epoch has begun");
    assert_eq!(next_servers(&config(1, &[2]), &alive), None, "no server has the state");
    alive.insert(1, Status { is_sealed: true, ..status(1, false) });
    assert_eq!(next_servers(&config(1, &[0, 1]), &alive), Some(vec![0, 1]), "a server is sealed");
    assert_eq!(next_servers(&config(1, &[]), &[].into()), None);
}

/// A sample of format 1, which `stormglass serve` names in its data directories. If a type changes, the format needs a new
/// number, and this sample must still be read.
#[test]
fn the_stored_format_stays() {
    let id = WriteId { session: 300, number: 2 };
    let mut store = Store::default();
    store.apply(Version { number: 1, id, key: "k".into(), value: "a".into() });
    let version = Version { number: 2, id, key: String::new(), value: "b".into() };
    let log = [
        Record::Began(config(3, &[1, 0]), State { store, versions: vec![version] }),
        Record::Accepted(Version { number: 3, id, key: "é".into(), value: String::new() }),
        Record::Committed(2),
        Record::Sealed,
    ];
    let payloads = log.each_ref().map(stormglass_base::rsm::encode);
    let sample: [&[u8]; 4] = [
        &[0, 3, 2, 1, 0, 1, 1, 1, b'k', 1, 1, b'a', 1, 172, 2, 1, 2, 1, 2, 172, 2, 2, 0, 1, b'b'],
        &[1, 3, 172, 2, 2, 2, 195, 169, 0],
        &[2, 2],
        &[3],
    ];
    assert_eq!(payloads, sample.map(<[u8]>::to_vec));
    let file = records::encode(log.clone(), 0, 0).unwrap();
    assert_eq!(records::decode::<Record>(&file).unwrap().0, log);
}
