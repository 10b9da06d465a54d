//! Tests of the protocol without a world.

use std::time::Duration;

use bytes::Bytes;
use stormglass_base::storage::journal::Logged;

use super::*;
use crate::bugs::Bugs;
use crate::message::{
    GrantLease, Heartbeat, Mutate, Mutation, Orders, PushData, RequestId, RevokeLease, UsedLease,
};

const LEASE: Duration = Duration::from_secs(8);

fn settings() -> Settings {
    Settings { replicas: 2, chunk_size: 1024, lease: LEASE, hidden: Duration::from_secs(100) }
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn heartbeat(server: &str, chunks: &[(u64, u64)], leases: Vec<UsedLease>) -> Heartbeat {
    let (server, sent, chunks) = (server.into(), Duration::ZERO, chunks.to_vec());
    Heartbeat { server, system: 0, session: 1, sent, chunks, leases }
}

fn data(number: u64) -> RequestId {
    RequestId { client: 1, number }
}

/// Returns a master with two files, each of which has a chunk with version 5.
fn master() -> Master {
    let mut master = Master::new(settings(), Bugs::NONE);
    for (path, file, chunk) in [("/a", 100, 1), ("/b", 101, 2)] {
        assert!(master.metadata.create(path, file));
        master.metadata.add(file, chunk, 5);
    }
    master
}

#[test]
fn a_file_is_created_once_and_deleted_by_its_number() {
    let mut files = Metadata::default();
    let create = |files: &mut Metadata, client, file| {
        files.once(RequestId { client, number: 1 }, |files| Some(files.create("/a", file)))
    };
    let created = [(1, 1), (1, 1), (2, 2)].map(|(client, file)| create(&mut files, client, file));
    assert_eq!(created, [Some(true), Some(true), Some(false)]);
    files.delete("/a", 2);
    assert_eq!(files.open("/a", 10).map(|opened| opened.file), Some(1));
    files.delete("/a", 1);
    assert_eq!(files.open("/a", 10), None);
    let created = [(1, 1), (2, 2)].map(|(client, file)| create(&mut files, client, file));
    assert_eq!((created, files.open("/a", 10)), ([Some(true), Some(false)], None), "late copies");
    assert_eq!(files.place(1, None), Place::Next, "it can still be read");
    assert_eq!([files.place(1, Some(1)), files.place(2, None)], [Place::Nowhere; 2]);
}

#[test]
fn a_checkpoint_has_the_state_of_the_log() {
    let mut files = Metadata::default();
    let numbers: Vec<u64> = (0..2000).map(|_| files.next_number()).collect();
    assert_eq!(numbers, (1..=2000).collect::<Vec<_>>());
    files.create("/a", 1);
    files.add(1, 10, 11);
    files.add(1, 12, 13);
    assert_eq!(files.copy(1, "/b", 2), Some(true));
    assert_eq!((files.copy(1, "/b", 3), files.copy(9, "/c", 4)), (Some(false), None));
    files.replace(2, 10, 14, 15);
    files.raise(12, 16);
    files.delete("/a", 1);
    files.once(data(7), |files| Some(files.create("/a", 5)));
    let log = files.take_records();
    let restart = |records: Vec<LogRecord>| {
        let mut files = Metadata::default();
        records.into_iter().for_each(|record| files.replay(record));
        files.restart();
        files
    };
    let mut restarted = restart(log);
    assert_eq!(restart(files.checkpoint()).checkpoint(), restarted.checkpoint());
    assert_eq!(restarted.chunks(), files.chunks());
    assert!(restarted.next_number() > 2000);
    assert_eq!(restarted.once(data(7), |_| None), Some(true));
    assert_eq!(restarted.chunk(12).map(|chunk| chunk.files.len()), Some(2));
    restarted.remove(1);
    restarted.remove(2);
    assert_eq!(restarted.chunks().keys().collect::<Vec<_>>(), [&12, &14], "the second file is not hidden");
}

#[test]
fn stale_and_needless_replicas_are_garbage() {
    let mut master = master();
    let beat = |master: &mut Master, server, time, chunks: &[(u64, u64)]| {
        master.heartbeat(heartbeat(server, chunks, Vec::new()), seconds(time)).garbage
    };
    assert_eq!(beat(&mut master, "a", 1, &[(1, 4), (3, 1)]), [(3, 1)], "no file has chunk 3");
    assert!(master.replicas(1, seconds(1)).is_empty(), "it is stale, but there is no other one");
    assert_eq!(beat(&mut master, "b", 1, &[(1, 5)]), []);
    assert_eq!(beat(&mut master, "a", 2, &[(1, 4)]), [(1, 4)]);
    assert_eq!(beat(&mut master, "b", 2, &[(1, 0)]), [], "the only replica is damaged");
    assert!(master.replicas(1, seconds(2)).is_empty());
    master.reserve(Subject::Chunk(4));
    assert_eq!(beat(&mut master, "b", 3, &[(4, 1)]), [], "it is being created");
}

#[test]
fn a_late_heartbeat_brings_no_replica_back() {
    let mut master = master();
    let beat = |master: &mut Master, server, sent, chunks: &[(u64, u64)]| {
        let heartbeat = Heartbeat { sent: seconds(sent), ..heartbeat(server, chunks, Vec::new()) };
        master.heartbeat(heartbeat, seconds(3)).garbage
    };
    beat(&mut master, "b", 1, &[(1, 5)]);
    assert_eq!(beat(&mut master, "a", 2, &[(1, 0)]), [(1, 0)], "it is damaged");
    assert_eq!(beat(&mut master, "a", 1, &[(1, 5)]), []);
    assert_eq!(master.replicas(1, seconds(3)), ["b"]);
}

#[test]
fn a_master_without_its_disk_removes_nothing() {
    let (mut master, mut replicas) = (master(), Replicas::new(Bugs::NONE));
    master.metadata.found(7);
    master.metadata.found(8);
    let beat = |master: &mut Master, replicas: &Replicas| {
        let heartbeat = heartbeat("a", &[(3, 1)], Vec::new());
        master.heartbeat(Heartbeat { system: replicas.system(), ..heartbeat }, seconds(1))
    };
    let orders = beat(&mut master, &replicas);
    assert_eq!((orders.system, orders.garbage.len()), (7, 1));
    assert!(replicas.join(orders.system));
    assert_eq!(beat(&mut master, &replicas).garbage.len(), 1);
    let mut restarted = Replicas::new(Bugs::NONE);
    replicas.snapshot().into_iter().for_each(|record| restarted.replay(record));
    let mut other = Master::new(settings(), Bugs::NONE);
    other.metadata.found(9);
    assert_eq!(beat(&mut other, &restarted), Orders { system: 9, lease: LEASE, ..Orders::default() });
    assert!(!restarted.join(9));
    assert_eq!(restarted.system(), 7);
}

#[test]
fn the_rarest_chunk_is_copied_first() {
    let mut master = master();
    let now = seconds(10);
    master.settings.replicas = 3;
    for (server, chunks) in [("a", &[(1, 5), (2, 5)][..]), ("b", &[(1, 5)]), ("c", &[]), ("d", &[])] {
        master.heartbeat(heartbeat(server, chunks, Vec::new()), now);
    }
    assert_eq!(master.next_copy(seconds(1)), None, "a new master does not know all replicas");
    let copies = [(); 3].map(|()| master.next_copy(now));
    let chunks = copies.each_ref().map(|copy| copy.as_ref().map(|copy| copy.chunk));
    assert_eq!(chunks, [Some(2), Some(1), None]);
    let [Some(first), ..] = copies else { return };
    assert_eq!(first.sources, ["a"]);
    // A chunkserver that does not carry out its orders gets none for a while.
    master.end_copy(&first);
    for server in ["b", "c", "d"] {
        master.ordered(server, 2, None, now);
    }
    assert_eq!(master.next_copy(now), None);
    for server in ["a", "b", "c", "d"] {
        master.heartbeat(heartbeat(server, &[], Vec::new()), now + seconds(5));
    }
    assert!(master.next_copy(now + seconds(5)).is_some());
}

#[test]
fn a_restarted_master_learns_of_leases() {
    let mut master = master();
    master.restart();
    let limit = lease_limit(LEASE);
    assert!(master.lease(1, limit - seconds(1)).is_some() && master.lease(1, limit).is_none());
    assert_eq!(master.holder(0, 1, seconds(1)), None);
    assert_eq!(master.heartbeat(heartbeat("a", &[], used(4)), seconds(1)).extended, []);
    let extended = master.heartbeat(heartbeat("a", &[], used(5)), seconds(2)).extended;
    assert_eq!(extended, [], "the former master may have ended it, and copied the chunk");
    assert_eq!(master.holder(0, 1, seconds(2)), None);
    let replicas = master.lease(1, seconds(2)).map(|lease| lease.replicas.clone());
    assert_eq!(replicas, Some(vec!["a".into(), "b".into()]), "it can ask the primary to return it");
}

/// Returns the report of a primary that has used its lease of chunk 1.
fn used(version: u64) -> Vec<UsedLease> {
    vec![UsedLease { chunk: 1, version, secondaries: vec!["b".into()] }]
}

#[test]
fn the_master_extends_a_lease_until_it_wants_it_back() {
    let (mut master, limit) = (master(), lease_limit(LEASE));
    master.grant(1, 5, vec!["a".into(), "b".into()], Duration::ZERO);
    assert_eq!(master.heartbeat(heartbeat("a", &[], used(5)), seconds(2)).extended, [(1, 5)]);
    assert_eq!(
        master.heartbeat(heartbeat("b", &[], used(5)), seconds(2)).extended,
        [],
        "it is not the primary"
    );
    let holder = master.holder(0, 1, limit + seconds(1)).map(|holder| holder.replicas);
    assert_eq!(holder, Some(vec!["a".into(), "b".into()]));
    // Once the master wants a lease to end, it does not extend it.
    master.end_lease(1, 5, false);
    assert_eq!(master.heartbeat(heartbeat("a", &[], used(5)), seconds(3)).extended, []);
    assert!(master.holder(0, 1, seconds(3)).is_none() && master.lease(1, seconds(3)).is_some());
    master.end_lease(1, 5, true);
    assert_eq!(master.lease(1, seconds(3)), None);
}

fn grant(leases: &mut Leases, version: u64, now: u64) {
    leases.grant(GrantLease { chunk: 1, version, secondaries: vec!["b".into()] }, seconds(now));
}

#[test]
fn a_lease_counts_from_a_heartbeat() {
    let mut leases = Leases::new(Bugs::NONE);
    let extended = |version| Orders { extended: vec![(1, version)], lease: LEASE, ..Orders::default() };
    let is_valid = |leases: &mut Leases, version, now| leases.secondaries(1, version, seconds(now)).is_some();
    grant(&mut leases, 5, 3);
    assert!(!is_valid(&mut leases, 5, 3), "the master may have ended it");
    leases.extend(&extended(5), seconds(2), seconds(4));
    assert!(!is_valid(&mut leases, 5, 4), "that was an earlier heartbeat");
    assert_eq!(leases.used(seconds(4)).len(), 1);
    leases.extend(&extended(5), seconds(4), seconds(6));
    assert!(leases.used(seconds(6)).is_empty(), "it was not used since");
    assert!(is_valid(&mut leases, 5, 11) && !is_valid(&mut leases, 5, 12) && !is_valid(&mut leases, 6, 11));
    assert_eq!(leases.used(seconds(11)).len(), 1);
    grant(&mut leases, 4, 11);
    leases.revoke(RevokeLease { chunk: 1, version: 4 });
    assert!(is_valid(&mut leases, 5, 11), "an old message changes nothing");
    assert!([2, 1, 2, 3].map(|number| leases.is_new(1, data(number))) == [true, false, false, true]);
    assert!(leases.is_new(1, RequestId { client: 2, number: 1 }));
    leases.revoke(RevokeLease { chunk: 1, version: 5 });
    assert!(!is_valid(&mut leases, 5, 11) && leases.used(seconds(11)).is_empty());
}

#[test]
fn a_new_lease_stays_while_the_first_heartbeat_is_on_its_way() {
    let mut leases = Leases::new(Bugs::NONE);
    grant(&mut leases, 5, 3);
    assert_eq!([leases.used(seconds(3)).len(), leases.used(seconds(3)).len()], [1, 0]);
    let extended = Orders { extended: vec![(1, 5)], lease: LEASE, ..Orders::default() };
    leases.extend(&extended, seconds(3), seconds(4));
    assert!(leases.secondaries(1, 5, seconds(4)).is_some());
}

#[test]
fn a_record_that_does_not_fit_makes_padding() {
    let mut replica = Replica { length: 900, last: (4, 7), ..Replica::new(5, 1000) };
    let order = |replica: &Replica, offset, length| {
        replica.order(&Mutate { chunk: 1, version: 5, data: data(9), offset }, length, Bugs::NONE)
    };
    let mutation =
        |serial, offset, number: Option<u64>| Some(Mutation { serial, offset, data: number.map(data) });
    assert_eq!(order(&replica, None, 100), mutation(1, 900, Some(9)));
    replica.last = (5, 1);
    assert_eq!(order(&replica, Some(0), 1000), mutation(2, 0, Some(9)));
    assert_eq!(order(&replica, Some(1), 1000), None);
    assert_eq!(order(&replica, None, 101), mutation(2, 900, None));
    replica.is_padded = true;
    assert_eq!(order(&replica, None, 0), None);
}

/// Writes data as a chunkserver does, to a file and to its replica.
fn write(replicas: &mut Replicas, file: &mut Vec<u8>, serial: u64, offset: u64, bytes: &[u8]) {
    let replica = replicas.get(1).unwrap().clone();
    let span = replica.span(offset, bytes);
    let range = replica.blocks(span.start, span.end());
    let before = &file[range.start as usize..range.end as usize];
    assert!(replica.is_intact(range.start, before));
    let sums = replica.sums_after(&span, before);
    let (start, end) = (span.start as usize, span.end() as usize);
    file.resize(file.len().max(end), 0);
    file[start..end].copy_from_slice(&span.bytes);
    replicas.write(1, serial, span, sums);
}

#[test]
fn checksums_follow_each_write() {
    let mut replicas = Replicas::new(Bugs::NONE);
    replicas.store(1, Replica::new(5, 1024));
    let mut file = Vec::new();
    let writes = [(0, 10), (10, 54), (64, 1), (65, 200), (3, 4), (60, 10), (250, 100), (500, 7), (0, 507)];
    for (serial, (offset, length)) in writes.into_iter().enumerate() {
        write(&mut replicas, &mut file, serial as u64 + 1, offset, &vec![serial as u8 + 1; length]);
        let replica = replicas.get(1).unwrap();
        assert_eq!(replica.length as usize, file.len());
        assert!(replica.is_intact(0, &file), "after write {serial}");
        for damaged in [0, file.len() - 1] {
            let mut other = file.clone();
            other[damaged] ^= 1;
            assert!(!replica.is_intact(0, &other));
        }
    }
}

#[test]
fn a_restarted_chunkserver_repeats_the_last_write() {
    let mut replicas = Replicas::new(Bugs::NONE);
    replicas.store(1, Replica::new(5, 1024));
    let mut file = Vec::new();
    write(&mut replicas, &mut file, 1, 0, b"lost and");
    write(&mut replicas, &mut file, 2, 4, b"FOUND");
    assert!(replicas.raise(1, 6) && replicas.raise(1, 6) && !replicas.raise(1, 5));
    write(&mut replicas, &mut file, 1, 9, b"!");
    replicas.pad(1, 2);
    let log = replicas.take_records();
    for records in [log, replicas.snapshot()] {
        let mut restarted = Replicas::new(Bugs::NONE);
        records.into_iter().for_each(|record| restarted.replay(record));
        assert_eq!(restarted.get(1), replicas.get(1));
        assert_eq!(restarted.redo(), [(1, Span { start: 9, bytes: "!".into() })]);
        let accepted =
            [(5, 9), (6, 2), (6, 3)].map(|(version, serial)| restarted.accepts(1, version, serial).is_some());
        assert_eq!(accepted, [false, false, true]);
        restarted.synced(1);
        assert_eq!(restarted.redo(), []);
    }
}

#[test]
fn a_damaged_replica_counts_as_none() {
    let mut replicas = Replicas::new(Bugs::NONE);
    replicas.store(1, Replica::new(5, 1024));
    assert!(!replicas.lacks(1, 5) && replicas.lacks(1, 6));
    replicas.damage(1);
    assert_eq!((replicas.report(), replicas.get(1)), (vec![(1, 0)], None));
    assert!(!replicas.raise(1, 6) && replicas.accepts(1, 5, 1).is_none() && replicas.lacks(1, 0));
    assert!(!replicas.remove(1, 5), "the order is for a replica with data");
    assert!(replicas.remove(1, 0) && replicas.report().is_empty() && !replicas.remove(1, 0));
}

#[test]
fn readers_skip_padding_and_remains() {
    let [first, second] = [(1, b"first"), (2, b"other")].map(|(id, payload)| encode(id, payload));
    let torn = &first[..first.len() - 1];
    let chunk: Bytes = [&first[..], &[0; 40], torn, &second, &first, &second[..HEADER]].concat().into();
    let records: Vec<_> = decode(&chunk).into_iter().map(|(at, record)| (at, record.id)).collect();
    assert_eq!(records, [(0, 1), (81, 2), (102, 1)]);
    assert_eq!(decode(&encode(3, b"")).len(), 1, "an empty record");
}

#[test]
fn a_buffer_drops_used_data_and_the_oldest() {
    let mut buffer = Buffer::new(10);
    let push = |number, part, parts, bytes: &'static str| PushData {
        data: data(number),
        part,
        parts,
        bytes: bytes.into(),
        next: Vec::new(),
    };
    buffer.insert(push(1, 1, 2, "cde"));
    buffer.insert(push(1, 1, 2, "cde"));
    assert_eq!(buffer.get(data(1)), None, "a part is missing");
    buffer.insert(push(1, 0, 2, "ab"));
    buffer.insert(push(2, 0, 1, "fghij"));
    assert_eq!([1, 2].map(|number| buffer.get(data(number))), [Some("abcde".into()), Some("fghij".into())]);
    buffer.insert(push(3, 0, 1, "k"));
    let has = |buffer: &Buffer| [1, 2, 3, 4].map(|number| buffer.get(data(number)).is_some());
    assert_eq!(has(&buffer), [false, true, true, false]);
    buffer.remove(data(2));
    buffer.insert(push(4, 0, 1, "lmnopqr"));
    assert_eq!(has(&buffer), [false, false, true, true]);
}
