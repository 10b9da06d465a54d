//! Disk faults: the effect of each, and the operations that it affects.

use super::support::*;
use std::time::Duration;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Calm, Change, Disk, DiskConfig, Fault, FaultRule, OpenOptions, PowerLoss};

const A: &[u8] = b"aaaaaaaa";
const B: &[u8] = b"bbbbbbbb";

#[test]
fn failed_fsync_loses_its_pages_and_the_next_one_succeeds() {
    let mut disk = small();
    let handle = durable(&mut disk, "/log", A);
    disk.fault(FaultRule::new(Fault::SyncError).once());
    put(&mut disk, handle, 8, B);
    assert_eq!(errno(disk.sync_file(handle, &mut Calm)), EIO);
    sync(&mut disk, handle);
    assert_eq!(get(&mut disk, "/log"), [A, B].concat(), "still in the page cache");
    disk.process_crash(0, &mut Calm);
    assert_eq!(get(&mut disk, "/log"), [A, B].concat(), "and after a process crash");
    // The page is marked clean, so it is not written even if the power loss keeps all dirty pages.
    disk.power_loss(PowerLoss::KeepAll, 0, &mut Calm);
    assert_eq!(get(&mut disk, "/log"), [A, &[0; 8]].concat(), "but it never reached the platter");
}

#[test]
fn page_of_a_failed_fsync_is_lost_when_the_cache_is_dropped() {
    let mut disk = small();
    let handle = durable(&mut disk, "/log", A);
    disk.fault(FaultRule::new(Fault::SyncError).once());
    put(&mut disk, handle, 0, B);
    assert_eq!(errno(disk.sync_file(handle, &mut Calm)), EIO);
    disk.drop_caches();
    assert_eq!(get(&mut disk, "/log"), A);
    put(&mut disk, handle, 0, B);
    sync(&mut disk, handle);
    lose_all(&mut disk);
    assert_eq!(get(&mut disk, "/log"), B, "durable after another write: the fault occurred only once");
}

#[test]
fn failed_fsync_of_a_directory_leaves_its_changes_pending() {
    let mut disk = small();
    open(&mut disk, "/log");
    disk.fault(FaultRule::new(Fault::SyncError).once());
    assert_eq!(errno(disk.sync_dir("/", &mut Calm)), EIO);
    assert_eq!(disk.pending_changes(), 1);
    sync_dir(&mut disk, "/");
    assert_eq!(disk.pending_changes(), 0);
}

#[test]
fn disk_can_be_full_at_any_byte() {
    for room in 0..=20 {
        let mut disk = small();
        let handle = durable(&mut disk, "/old", A);
        disk.leave_room(room);
        let log = open(&mut disk, "/log");
        let written = disk.write_at(log, &[7; 20], 0, &mut Calm);
        match room {
            0 => assert_eq!(errno(written), ENOSPC),
            _ => assert_eq!(written.unwrap() as u64, room, "short at exactly that byte"),
        }
        let rest = disk.write_all_at(log, &[7; 20], 0, &mut Calm);
        assert_eq!(rest.is_ok(), room == 20);
        assert_eq!(get(&mut disk, "/log"), vec![7; room as usize]);
        disk.write_all_at(handle, B, 0, &mut Calm).expect("overwriting needs no room");
        disk.set_len(handle, 0, &mut Calm).unwrap();
        assert_eq!(disk.write_at(log, B, room, &mut Calm).unwrap(), 8, "what was freed can be used");
        disk.close(log);
        disk.remove_file("/log", &mut Calm).unwrap();
        assert_eq!(disk.used(), 0);
    }
}

#[test]
fn faults_only_affect_the_paths_of_their_rule() {
    let mut disk = small();
    disk.create_dir("/wal", &mut Calm).unwrap();
    let wal = durable(&mut disk, "/wal/1", A);
    let other = durable(&mut disk, "/walrus", A);
    let rule = disk.fault(FaultRule::new(Fault::ReadError).under("/wal"));
    disk.fault(FaultRule::new(Fault::WriteError).when(|path| path.ends_with("1")).nth(2));
    let mut buffer = [0; 8];
    assert_eq!(errno(disk.read_at(wal, &mut buffer, 0, &mut Calm)), EIO);
    assert_eq!(disk.read_at(other, &mut buffer, 0, &mut Calm).unwrap(), 8);
    assert!(disk.remove_fault(rule));
    assert_eq!(disk.read_at(wal, &mut buffer, 0, &mut Calm).unwrap(), 8);
    disk.write_at(wal, B, 0, &mut Calm).expect("the first write");
    assert_eq!(errno(disk.write_at(wal, A, 0, &mut Calm)), EIO, "the second");
    assert_eq!(get(&mut disk, "/wal/1"), B, "the calm value leaves nothing of the failed write");
    disk.write_at(wal, A, 0, &mut Calm).expect("the third");
}

#[test]
fn failed_write_ends_between_blocks() {
    for (drawn, content) in [(5, "aaaaaaaaaaaaaaaa"), (6, "aabbbbbbaaaaaaaa"), (11, "aabbbbbbaaaaaaaa")] {
        let mut disk = small();
        let handle = durable(&mut disk, "/log", &[A, A].concat());
        disk.fault(FaultRule::new(Fault::WriteError).once());
        let mut script = Script::new().with("bytes of a failed write", &[drawn]);
        assert_eq!(errno(disk.write_all_at(handle, &[b'b'; 12], 2, &mut script)), EIO);
        assert_eq!(get(&mut disk, "/log"), content.as_bytes());
    }
}

#[test]
fn failed_fsync_is_reported_once_to_each_handle_that_was_open() {
    let mut disk = small();
    let (one, other) = (durable(&mut disk, "/log", A), open(&mut disk, "/log"));
    let unrelated = open(&mut disk, "/unrelated");
    disk.fault(FaultRule::new(Fault::SyncError).once());
    put(&mut disk, other, 0, B);
    assert_eq!(errno(disk.sync_file(one, &mut Calm)), EIO);
    let later = open(&mut disk, "/log");
    put(&mut disk, other, 8, B);
    assert_eq!(errno(disk.sync_file(other, &mut Calm)), EIO);
    assert_eq!(disk.platter_content("/log").unwrap(), [A, B].concat(), "that sync has written its own page");
    for handle in [one, other, later, unrelated] {
        sync(&mut disk, handle);
    }
}

#[test]
fn full_disk_counts_blocks() {
    let mut disk = small();
    let (log, sparse) = (durable(&mut disk, "/log", b"aaa"), open(&mut disk, "/sparse"));
    disk.leave_blocks(Some(0));
    assert_eq!(disk.write_at(log, B, 3, &mut Calm).unwrap(), 5, "the rest of the last block");
    assert_eq!(errno(disk.write_at(log, B, 8, &mut Calm)), ENOSPC);
    disk.set_len(sparse, 100, &mut Calm).expect("a hole needs no space");
    assert_eq!(errno(disk.write_at(sparse, B, 20, &mut Calm)), ENOSPC);
    assert_eq!(errno(disk.create_dir("/dir", &mut Calm)), ENOSPC);
    disk.set_len(log, 0, &mut Calm).unwrap();
    assert_eq!(disk.write_at(sparse, B, 20, &mut Calm).unwrap(), 4, "one block was freed");
    lose_all(&mut disk);
    assert_eq!(disk.used(), 3, "the log has its block again, and the other file is gone");
    assert_eq!(errno(disk.create_dir("/dir", &mut Calm)), ENOSPC);
    disk.leave_blocks(None);
    disk.create_dir("/dir", &mut Calm).unwrap();
}

#[test]
fn write_errors_prevent_directory_changes() {
    let mut disk = small();
    durable(&mut disk, "/log", A);
    disk.fault(FaultRule::new(Fault::WriteError));
    assert_eq!(errno(disk.rename("/log", "/new", &mut Calm)), EIO);
    assert_eq!(errno(disk.remove_file("/log", &mut Calm)), EIO);
    assert_eq!(errno(disk.create_dir("/dir", &mut Calm)), EIO);
    let create = OpenOptions::new().write(true).create(true).clone();
    assert_eq!(errno(disk.open("/new", &create, &mut Calm)), EIO);
    disk.open("/log", &create, &mut Calm).expect("opening what exists writes nothing");
    disk.clear_faults();
    assert_eq!(disk.read_dir("/", &mut Calm).unwrap().len(), 1);
}

#[test]
fn short_reads_end_at_any_byte_and_short_writes_between_blocks() {
    let mut disk = small();
    let handle = durable(&mut disk, "/log", A);
    disk.fault(FaultRule::new(Fault::ShortRead));
    disk.fault(FaultRule::new(Fault::ShortWrite));
    let mut buffer = [0; 8];
    let mut script = Script::new().with("bytes not read", &[7]).with("bytes not written", &[23, 5, 15]);
    assert_eq!(disk.read_at(handle, &mut buffer, 0, &mut script).unwrap(), 1);
    assert_eq!(disk.write_at(handle, B, 0, &mut script).unwrap(), 8, "a single block is never cut");
    let data = [b'c'; 24];
    assert_eq!(disk.write_at(handle, &data, 3, &mut script).unwrap(), 5);
    assert_eq!(disk.write_at(handle, &data, 3, &mut script).unwrap(), 13);
    disk.write_all_at(handle, &data, 0, &mut script).unwrap();
    assert_eq!(get(&mut disk, "/log"), data, "write_all_at continues after a short write");
}

#[test]
fn faults_follow_their_rate_and_end_after_their_count() {
    let mut disk = small();
    let handle = durable(&mut disk, "/log", A);
    disk.fault(FaultRule::new(Fault::ReadError).rate(Ratio::percent(50)).times(2));
    let mut script = Script::new().with("read error", &[0, 1, 1, 1]);
    let mut buffer = [0; 8];
    let failed: Vec<bool> =
        (0..5).map(|_| disk.read_at(handle, &mut buffer, 0, &mut script).is_err()).collect();
    assert_eq!(failed, [false, true, true, false, false]);
}

#[test]
fn bit_rot_appears_when_the_page_cache_is_lost() {
    let mut disk = small();
    durable(&mut disk, "/log", A);
    assert!(disk.flip_bit("/log", 3, 1).unwrap());
    assert_eq!(get(&mut disk, "/log"), A, "the page cache still has it");
    disk.process_crash(0, &mut Calm);
    assert_eq!(get(&mut disk, "/log"), A, "a process crash leaves the cache warm");
    disk.power_loss(PowerLoss::KeepAll, 0, &mut Calm);
    assert_eq!(get(&mut disk, "/log"), b"aaacaaaa");
    assert!(!disk.flip_bit("/log", 8, 0).unwrap(), "there is no ninth byte");
}

#[test]
fn bit_rot_occurs_when_a_read_loads_a_block() {
    let mut disk = small();
    durable(&mut disk, "/log", &[A, A].concat());
    disk.fault(FaultRule::new(Fault::BitRot).nth(2));
    let mut script = Script::new().with("rotten bit", &[17]);
    let handle = open(&mut disk, "/log");
    let mut buffer = [0; 16];
    disk.read_at(handle, &mut buffer, 0, &mut script).unwrap();
    assert_eq!(&buffer[..], [A, A].concat(), "the data came from the cache, not from the platter");
    disk.drop_caches();
    disk.read_at(handle, &mut buffer, 0, &mut script).unwrap();
    assert_eq!(&buffer, b"aaaaaaaaaacaaaaa", "the second block that was loaded");
    lose_all(&mut disk);
    // Bit rot is permanent.
    assert_eq!(get(&mut disk, "/log"), b"aaaaaaaaaacaaaaa");
}

#[test]
fn lost_write_is_acknowledged_but_not_durable() {
    let mut disk = small();
    let handle = durable(&mut disk, "/log", &[A, A].concat());
    disk.fault(FaultRule::new(Fault::LostWrite).nth(2));
    put(&mut disk, handle, 0, &[B, B].concat());
    sync(&mut disk, handle);
    assert_eq!(get(&mut disk, "/log"), [B, B].concat());
    assert_eq!(disk.durable_view().content("/log").unwrap(), [B, A].concat());
    disk.power_loss(PowerLoss::KeepAll, 0, &mut Calm);
    assert_eq!(get(&mut disk, "/log"), [B, A].concat());
}

#[test]
fn misdirected_write_overwrites_another_file() {
    let build = || {
        let mut disk = small();
        durable(&mut disk, "/victim", A);
        let handle = durable(&mut disk, "/log", A);
        disk.fault(FaultRule::new(Fault::MisdirectedWrite).under("/log").once());
        put(&mut disk, handle, 0, B);
        (disk, handle)
    };
    let (mut disk, handle) = build();
    sync(&mut disk, handle);
    assert_eq!((get(&mut disk, "/log"), get(&mut disk, "/victim")), (B.to_vec(), A.to_vec()));
    disk.power_loss(PowerLoss::KeepAll, 0, &mut Calm);
    assert_eq!((get(&mut disk, "/log"), get(&mut disk, "/victim")), (A.to_vec(), B.to_vec()));
    let mut alone = small();
    let handle = durable(&mut alone, "/log", A);
    alone.fault(FaultRule::new(Fault::MisdirectedWrite));
    put(&mut alone, handle, 0, B);
    sync(&mut alone, handle);
    assert_eq!(alone.durable_view().content("/log"), Some(A), "without another block the write is lost");
    let (mut disk, handle) = build();
    disk.clear_faults();
    sync(&mut disk, handle);
    lose_all(&mut disk);
    assert_eq!((get(&mut disk, "/log"), get(&mut disk, "/victim")), (B.to_vec(), A.to_vec()));
}

#[test]
fn protected_disk_keeps_synced_data() {
    let mut disk = small();
    disk.protect(true);
    for fault in [Fault::LostWrite, Fault::MisdirectedWrite, Fault::BitRot, Fault::SyncError] {
        disk.fault(FaultRule::new(fault).times(4));
    }
    let handle = open(&mut disk, "/log");
    put(&mut disk, handle, 0, A);
    assert_eq!(errno(disk.sync_file(handle, &mut Calm)), EIO, "errors are not destructive");
    disk.remove_file("/log", &mut Calm).unwrap();
    disk.clear_faults();
    disk.fault(FaultRule::new(Fault::LostWrite));
    disk.fault(FaultRule::new(Fault::BitRot));
    durable(&mut disk, "/log", A);
    assert!(!disk.flip_bit("/log", 0, 0).unwrap());
    lose_all(&mut disk);
    assert_eq!(get(&mut disk, "/log"), A);
    disk.protect(false);
    disk.drop_caches();
    assert_ne!(get(&mut disk, "/log"), A, "the fault occurs once the protection ends");
}

#[test]
fn stall_delays_all_operations() {
    let mut disk = Disk::default();
    let log = durable(&mut disk, "/log", A);
    let mut script = Script::new();
    assert_eq!(disk.handle_read_time(log, 0, &mut script), Duration::from_micros(50));
    disk.stall(0, Duration::from_millis(3));
    assert_eq!(disk.handle_read_time(log, 1_000_000, &mut script), Duration::from_micros(2_050));
    assert_eq!(disk.begin(Change::SetLen(log, 0), 2_000_000, &mut script).due, 3_005_000);
    assert_eq!(disk.handle_read_time(log, 3_000_000, &mut script), Duration::from_micros(50));
    disk.fault(FaultRule::new(Fault::Stall(Duration::from_secs(1))).under("/log").once());
    assert_eq!(disk.read_time("/", 4_000_000, &mut script), Duration::from_micros(50));
    assert_eq!(disk.read_time("/log", 4_000_000, &mut script), Duration::from_micros(1_000_050));
    assert_eq!(
        disk.read_time("/", 4_000_000, &mut script),
        Duration::from_micros(1_000_050),
        "the whole disk"
    );
}

#[test]
fn page_cache_may_write_back_without_fsync() {
    let mut disk = Disk::new(DiskConfig { write_back: Ratio::ONE, block_size: 8, ..DiskConfig::default() });
    let handle = durable(&mut disk, "/log", &[A, A].concat());
    disk.write_at(handle, B, 8, &mut Script::new().with("block written back", &[1])).unwrap();
    lose_all(&mut disk);
    assert_eq!(get(&mut disk, "/log"), [A, B].concat(), "written back without an fsync");
}

#[test]
fn events_are_recorded_in_order() {
    let mut disk = small();
    disk.record_events(true);
    let handle = open(&mut disk, "/log");
    put(&mut disk, handle, 0, A);
    disk.fault(FaultRule::new(Fault::SyncError).once());
    assert!(disk.sync_file(handle, &mut Calm).is_err());
    disk.rename("/log", "/new", &mut Calm).unwrap();
    lose_all(&mut disk);
    let events = disk.take_events();
    let recorded: Vec<_> = events.iter().map(|event| (event.op, &*event.path, event.result)).collect();
    assert_eq!(
        recorded,
        [
            ("open", "/log", Ok(0)),
            ("write", "/log", Ok(8)),
            ("fault", "/log", Ok(0)),
            ("sync_file", "/log", Err(EIO)),
            ("rename", "/log", Ok(0)),
            ("rename_to", "/new", Ok(0)),
            ("power_loss", "/", Ok(0)),
        ]
    );
    assert_eq!(events[2].fault, Some(Fault::SyncError));
    assert!(disk.take_events().is_empty());
}
