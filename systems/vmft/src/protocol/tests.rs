//! The protocol without a world: messages are passed by hand.

use std::time::Duration;

use stormglass_base::storage::journal::Logged;

use super::*;
use crate::bugs::Bugs;
use crate::message::{Change, DiskWrite, Event, Object, Query, Received, TestAndSet, Update, WriteId};

const NOW: Duration = Duration::from_secs(1);

fn append(session: u64, value: &str) -> Event {
    let id = WriteId { session, number: 1 };
    Event::Update(Update { id, key: "k".into(), change: Change::Append(value.into()) })
}

fn query() -> Event {
    Event::Query(Query { key: "k".into() })
}

fn host(id: u32) -> Host {
    Host::new(id, 100 + u64::from(id), Bugs::NONE)
}

/// Returns a host that has started the machine.
fn first() -> Host {
    let mut host = host(0);
    let test = host.test(NOW).unwrap();
    host.decide(test, true, NOW);
    host
}

/// Lets the second host become the backup of the first.
fn join(hosts: &mut [Host; 2]) {
    hosts[1].offer(7).unwrap();
    let (generation, machine) = hosts[0].primary().unwrap().start_backup().unwrap();
    assert!(hosts[1].become_backup(7, 0, generation, machine, NOW));
    hosts[0].primary().unwrap().copied(1, true, NOW);
}

/// Returns a primary and its backup.
fn pair() -> [Host; 2] {
    let mut hosts = [first(), host(1)];
    join(&mut hosts);
    hosts
}

/// Passes the next message to the backup, and its reply to the primary.
fn log(hosts: &mut [Host; 2]) -> Option<Received> {
    let sent = hosts[0].primary()?.next_log(true)?;
    let reply = hosts[1].receive(sent.log.clone(), NOW);
    hosts[0].primary()?.acknowledged(&sent, reply, NOW);
    reply
}

fn execute(host: &mut Host, event: Event) -> Output {
    host.primary().unwrap().execute(event, 6, NOW)
}

#[test]
fn output_waits_until_the_backup_has_the_log() {
    let mut hosts = pair();
    let output = execute(&mut hosts[0], append(1, "a"));
    let primary = hosts[0].primary().unwrap();
    let sent = primary.next_log(false).unwrap();
    assert_eq!((primary.releases(&output), primary.next_writes()), (None, None));
    assert_eq!(primary.next_log(false), None, "each entry is sent once");
    let reply = hosts[1].receive(sent.log.clone(), NOW);
    let primary = hosts[0].primary().unwrap();
    primary.acknowledged(&sent, reply, NOW);
    assert_eq!(primary.releases(&output), Some(true));
    assert_eq!(primary.next_writes().unwrap().len(), 1);
    hosts[1].replay(Duration::ZERO, NOW);
    assert!(!hosts[1].has_log());
    assert_eq!(hosts[0].view().machine, hosts[1].view().machine, "the replay is exact");
}

#[test]
fn one_host_goes_on_and_the_other_halts() {
    let mut hosts = pair();
    let output = execute(&mut hosts[0], append(1, "a"));
    log(&mut hosts).unwrap();
    assert_eq!(hosts.each_mut().map(|host| host.test(NOW + DETECT)), [None, None]);
    let later = NOW + DETECT + TICK;
    let [first, second] = hosts.each_mut().map(|host| host.test(later).unwrap());
    let mut disk = Disk::new(Bugs::NONE);
    assert!(disk.test_and_set(TestAndSet { generation: 0, host: 0, process: 100 }).0);
    assert_eq!((disk.test_and_set(second).0, disk.test_and_set(first).0), (true, false));
    assert_eq!(disk.test_and_set(second), (true, None), "the reply was lost");
    let restarted = TestAndSet { process: 5, ..second };
    assert_eq!(disk.test_and_set(restarted), (false, None), "it has lost the machine");

    hosts[1].decide(second, true, later);
    assert_eq!(hosts[1].view().role, Role::Backup, "it has not replayed the log");
    assert_eq!(log(&mut hosts), None, "it has left the primary");
    hosts[0].decide(first, false, later);
    assert!(hosts[0].primary().is_none());
    hosts[1].replay(Duration::ZERO, later);
    let primary = hosts[1].primary().unwrap();
    assert_eq!(primary.releases(&output), Some(false), "it belongs to the other host");
    let found = primary.execute(query(), 0, later);
    assert_eq!((primary.releases(&found), found.value), (Some(true), Some("a".into())));
    assert_eq!(primary.next_writes().unwrap().len(), 1, "the write is sent again");
}

#[test]
fn a_new_backup_goes_on_only_with_all_that_the_world_has_seen() {
    let mut hosts = [first(), host(1)];
    hosts[1].offer(7).unwrap();
    let (_, machine) = hosts[0].primary().unwrap().start_backup().unwrap();
    let output = execute(&mut hosts[0], append(1, "a"));
    assert_eq!(hosts[0].primary().unwrap().releases(&output), Some(true), "no output waits for the copy");
    for _ in 0..2 {
        assert!(hosts[1].become_backup(7, 0, 1, machine.clone(), NOW));
    }
    hosts[0].primary().unwrap().copied(1, true, NOW);
    let later = NOW + 2 * DETECT;
    assert!(hosts[1].is_useless(later) && hosts[1].test(later).is_none());
    log(&mut hosts).unwrap();
    assert!(!hosts[1].is_useless(later) && hosts[1].test(later).is_some());
}

#[test]
fn a_host_refuses_an_old_copy_of_the_machine() {
    let (mut first, mut backup) = (first(), host(1));
    let offer = backup.offer(7).unwrap();
    assert_eq!(backup.offer(8), Some(offer));
    let (_, old) = first.primary().unwrap().start_backup().unwrap();
    let mut restarted = host(1);
    assert!(!restarted.become_backup(7, 0, 1, old.clone(), NOW));
    _ = restarted.offer(8);
    assert!(!restarted.become_backup(7, 0, 1, old.clone(), NOW));

    assert_eq!(first.primary().unwrap().start_backup(), None, "one copy at a time");
    first.primary().unwrap().copied(1, false, NOW);
    execute(&mut first, Event::Timer);
    let (_, new) = first.primary().unwrap().start_backup().unwrap();
    for (machine, accepts) in [(&old, true), (&new, true), (&old, false)] {
        assert_eq!(backup.become_backup(7, 0, 1, machine.clone(), NOW), accepts);
    }
    assert_eq!(*backup.view().machine, new);
}

#[test]
fn a_primary_asks_at_once_when_the_other_host_is_no_backup() {
    let mut hosts = pair();
    hosts[1].halt();
    assert_eq!((log(&mut hosts), hosts[0].test(NOW).is_some()), (None, true));
}

#[test]
fn a_host_asks_until_it_knows_the_answer() {
    let mut hosts = pair();
    let test = hosts[0].test(2 * NOW);
    log(&mut hosts).unwrap();
    assert!(
        test.is_some() && hosts[0].test(NOW) == test,
        "the backup answers again, but the flag may be set"
    );
    hosts[0].decide(test.unwrap(), true, NOW);
    assert_eq!((hosts[0].test(9 * NOW), hosts[0].view().other), (None, None));
}

#[test]
fn lost_entries_are_sent_again_once() {
    let mut hosts = pair();
    let send = |hosts: &mut [Host; 2]| {
        execute(&mut hosts[0], Event::Timer);
        hosts[0].primary().unwrap().next_log(false).unwrap()
    };
    let sent = [(); 4].map(|()| send(&mut hosts));
    // The first message is lost.
    let replies = [1, 2, 3].map(|at: usize| hosts[1].receive(sent[at].log.clone(), NOW));
    let primary = hosts[0].primary().unwrap();
    primary.acknowledged(&sent[1], replies[0], NOW);
    let again = primary.next_log(false).unwrap();
    assert_eq!((again.log.after, again.log.entries.len()), (0, 4));
    primary.acknowledged(&sent[2], replies[1], NOW);
    primary.acknowledged(&sent[3], replies[2], NOW);
    assert_eq!(primary.next_log(false), None);
    assert_eq!(hosts[1].receive(again.log, NOW), Some(Received { received: 4, replayed: 0, time: 0 }));
}

#[test]
fn the_primary_waits_for_a_backup_that_lags() {
    let mut hosts = pair();
    for _ in 0..BUFFER {
        assert!(hosts[0].primary().unwrap().is_running());
        execute(&mut hosts[0], Event::Timer);
    }
    assert!(!hosts[0].primary().unwrap().is_running());
    log(&mut hosts).unwrap();
    hosts[1].replay(Duration::ZERO, NOW);
    assert_eq!(log(&mut hosts), Some(Received { received: BUFFER as u64, replayed: 1, time: 0 }));
    assert!(hosts[0].primary().unwrap().is_running());
}

#[test]
fn a_long_copy_does_not_stop_the_machine() {
    let mut hosts = [first(), host(1)];
    hosts[1].offer(7).unwrap();
    let (_, machine) = hosts[0].primary().unwrap().start_backup().unwrap();
    for _ in 0..3 * BUFFER {
        execute(&mut hosts[0], Event::Timer);
    }
    assert!(hosts[1].become_backup(7, 0, 1, machine, NOW));
    hosts[0].primary().unwrap().copied(1, true, NOW);
    for _ in 0..3 {
        log(&mut hosts).unwrap();
    }
    // The backup needs 10 ms for each entry.
    let mut now = NOW;
    let mut replay = |hosts: &mut [Host; 2], count: usize| {
        for _ in 0..count {
            now += Duration::from_millis(10);
            hosts[1].replay(Duration::from_millis(10), now);
        }
        log(hosts).unwrap();
        execute(&mut hosts[0], Event::Timer);
        let primary = hosts[0].primary().unwrap();
        (primary.is_running(), primary.pause().as_millis())
    };
    assert_eq!(replay(&mut hosts, 100), (true, 19), "it runs at half the speed of the backup");
    assert_eq!(replay(&mut hosts, 2 * BUFFER + BUFFER / 2), (true, 9), "the backup has almost caught up");
    for _ in 0..BUFFER {
        execute(&mut hosts[0], Event::Timer);
    }
    assert!(!hosts[0].primary().unwrap().is_running(), "from now on it waits");
}

#[test]
fn the_primary_is_slowed_while_the_backup_falls_behind() {
    let mut hosts = pair();
    let tick = |hosts: &mut [Host; 2]| {
        execute(&mut hosts[0], Event::Timer);
        hosts[0].primary().unwrap().pause()
    };
    assert_eq!([(); 200].map(|()| tick(&mut hosts)), [Duration::ZERO; 200]);
    log(&mut hosts).unwrap();
    // The backup needs 10 ms for each entry.
    let mut now = NOW;
    let mut replay = |hosts: &mut [Host; 2], count: u32| {
        for _ in 0..count {
            now += Duration::from_millis(10);
            hosts[1].replay(Duration::from_millis(10), now);
        }
        log(hosts).unwrap();
    };
    replay(&mut hosts, 50);
    let slowed = tick(&mut hosts);
    assert!(slowed > Duration::from_millis(9) && tick(&mut hosts) == slowed, "{slowed:?}");
    replay(&mut hosts, 70);
    assert_eq!(tick(&mut hosts), slowed, "it would need less than a second, and more than a half");
    replay(&mut hosts, 80);
    assert!(tick(&mut hosts) < slowed);
}

#[test]
fn the_clock_goes_on_where_the_log_ends() {
    let mut hosts = pair();
    hosts[0].primary().unwrap().execute(Event::Timer, 0, NOW * 50);
    log(&mut hosts).unwrap();
    let before = hosts[0].view().machine.clock;
    let test = hosts[1].test(2 * NOW).unwrap();
    hosts[1].decide(test, true, 2 * NOW);
    hosts[1].replay(Duration::ZERO, 2 * NOW);
    hosts[1].primary().unwrap().execute(Event::Timer, 0, 3 * NOW);
    assert_eq!(hosts[1].view().machine.clock, before + 1000);
}

#[test]
fn a_restarted_disk_has_what_its_log_says() {
    let write = |number: u64, key: &str| {
        let object = Object { value: number.to_string(), ..Object::default() };
        DiskWrite { number, entry: number, key: key.into(), object }
    };
    let mut disk = Disk::new(Bugs::NONE);
    let mut records = disk.write(vec![write(1, "b"), write(2, "a")]).unwrap();
    assert_eq!(disk.write(vec![write(2, "a"), write(3, "b")]).map(|new| new.len()), Some(1));
    records.push(Record::Written(write(3, "b")));
    records.extend(disk.test_and_set(TestAndSet { generation: 0, host: 1, process: 1 }).1);
    assert_eq!(disk.write(vec![write(5, "a")]), None, "one is missing");
    for records in [records, disk.snapshot()] {
        let mut restarted = Disk::new(Bugs::NONE);
        records.into_iter().for_each(|record| restarted.replay(record));
        assert_eq!(["a", "b"].map(|key| restarted.object(key)), ["a", "b"].map(|key| disk.object(key)));
        assert_eq!(restarted.write(vec![write(3, "b")]), Some(vec![]));
        assert!(restarted.write(vec![write(4, "b")]).is_some());
        assert!(!restarted.test_and_set(TestAndSet { generation: 0, host: 0, process: 0 }).0);
    }
}
