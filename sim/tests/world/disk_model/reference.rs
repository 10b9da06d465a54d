//! Random operations, compared with a simple model: a map from names to files with their history since the
//! last sync.
//!
//! Without a power loss the disk must equal the map. After a power loss, a name is certain if its directory
//! was synced since the last change, and so is the content of a file that was synced since its last change.
//! In other files, each sector must have a content that it had at some time since the sync, and the length must
//! be one that the file had, or lie where written data ended.

use super::support::*;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::time::Duration;
use stormglass_sim::fs::{Calm, Change, Disk, Fault, FaultRule, FileSystem, OpenOptions, PowerLoss, Ticket};
use stormglass_sim::net::Latency;

const PATHS: [&str; 5] = ["/a", "/b", "/d/a", "/d/b", "/d/c"];
const BLOCK: usize = 8;
const SECTOR: usize = 2;
const DIRS: [&str; 2] = ["/", "/d"];

#[derive(Debug, Clone)]
enum Op {
    Write(usize, u8, Vec<u8>),
    Append(usize, Vec<u8>),
    SetLen(usize, u8),
    Rename(usize, usize),
    Remove(usize),
    Sync(usize),
    BeginSync(usize),
    FinishSync,
    SyncDir(usize),
    ProcessCrash,
    /// Waits until this many seconds have passed since the start.
    Wait(u8),
    PowerLoss(u64),
}

fn op(power: u32) -> impl Strategy<Value = Op> {
    let path = || 0..PATHS.len();
    let data = || prop::collection::vec(1..=255_u8, 1..30);
    prop_oneof![
        6 => (path(), 0..40_u8, data()).prop_map(|(path, offset, data)| Op::Write(path, offset, data)),
        3 => (path(), data()).prop_map(|(path, data)| Op::Append(path, data)),
        3 => (path(), 0..50_u8).prop_map(|(path, len)| Op::SetLen(path, len)),
        4 => (path(), path()).prop_map(|(from, to)| Op::Rename(from, to)),
        2 => path().prop_map(Op::Remove),
        6 => path().prop_map(Op::Sync),
        3 => path().prop_map(Op::BeginSync),
        3 => Just(Op::FinishSync),
        5 => (0..DIRS.len()).prop_map(Op::SyncDir),
        1 => Just(Op::ProcessCrash),
        2 => any::<u8>().prop_map(Op::Wait),
        2 => path().prop_map(|path| Op::SetLen(path, 0)),
        power => any::<u64>().prop_map(Op::PowerLoss),
    ]
}

/// A file, independent of its name.
#[derive(Debug, Clone, Default)]
struct Content {
    now: Vec<u8>,
    /// The content at the last sync and after each change since.
    history: Vec<Vec<u8>>,
    /// The version number of the first entry of `history`.
    first: usize,
}

impl Content {
    fn latest(&self) -> usize {
        self.first + self.history.len() - 1
    }

    /// Records the end of a sync that began at this version.
    fn synced(&mut self, version: usize) {
        if version > self.first {
            self.history.drain(..version - self.first);
            self.first = version;
        }
    }

    fn allows(&self, found: &[u8]) -> Result<(), String> {
        if self.history.len() == 1 {
            return if found == self.history[0] { Ok(()) } else { Err("synced content changed".to_owned()) };
        }
        if !self.history.iter().any(|old| old.len() >= found.len()) {
            return Err("longer than at any time since the sync".to_owned());
        }
        let ends = |old: &Vec<u8>| {
            old.len() == found.len()
                || old.get(found.len().wrapping_sub(1)).is_some_and(|byte| *byte != 0)
                    && old.get(found.len()) == Some(&0)
        };
        if !found.len().is_multiple_of(BLOCK) && !self.history.iter().any(ends) {
            return Err(format!("the length was never {}", found.len()));
        }
        for (number, sector) in found.chunks(SECTOR).enumerate() {
            // A truncation within a sector zeroes its rest, whichever version of it survives.
            let had = |old: &Vec<u8>, kept: usize| {
                let byte =
                    |at: usize| old.get(number * SECTOR + at).copied().filter(|_| at < kept).unwrap_or(0);
                sector.iter().enumerate().all(|(at, found)| *found == byte(at))
            };
            let mut cuts = self.history.iter().map(|old| old.len().saturating_sub(number * SECTOR));
            if !cuts.any(|kept| self.history.iter().any(|old| had(old, kept))) {
                return Err(format!("sector {number} never had the content {sector:?}"));
            }
        }
        Ok(())
    }
}

struct Reference {
    files: Vec<Content>,
    names: BTreeMap<&'static str, usize>,
    /// For each name, the file at the last sync of its directory and after each change since.
    pasts: BTreeMap<&'static str, Vec<Option<usize>>>,
    /// The unfinished syncs: the file, and its version when the sync began.
    syncing: Vec<(Ticket, usize, usize)>,
}

impl Reference {
    fn new() -> Reference {
        let pasts = PATHS.map(|path| (path, vec![None]));
        Reference { files: Vec::new(), names: BTreeMap::new(), pasts: pasts.into(), syncing: Vec::new() }
    }

    fn point(&mut self, path: &'static str, file: Option<usize>) {
        match file {
            Some(file) => self.names.insert(path, file),
            None => self.names.remove(path),
        };
        self.pasts.get_mut(path).unwrap().push(file);
    }

    fn file(&mut self, path: &'static str) -> &mut Content {
        if !self.names.contains_key(path) {
            self.files.push(Content { now: Vec::new(), history: vec![Vec::new()], first: 0 });
            self.point(path, Some(self.files.len() - 1));
        }
        let file = self.names[path];
        &mut self.files[file]
    }

    fn change(&mut self, path: &'static str, change: impl FnOnce(&mut Vec<u8>)) {
        let file = self.file(path);
        change(&mut file.now);
        file.history.push(file.now.clone());
    }

    /// Checks the disk after a power loss, and then adopts its state.
    fn adopt(&mut self, disk: &mut Disk) -> Result<(), String> {
        let mut next = Reference::new();
        for path in PATHS {
            let found = exists(disk, path).then(|| get(disk, path));
            let past = &self.pasts[path];
            let explained = past.iter().any(|file| match (file, &found) {
                (None, None) => true,
                (Some(file), Some(found)) => self.files[*file].allows(found).is_ok(),
                _ => false,
            });
            if !explained {
                let why = past
                    .iter()
                    .flatten()
                    .filter_map(|file| self.files[*file].allows(found.as_deref()?).err());
                return Err(format!("{path} is {found:?}: {:?}", why.collect::<Vec<_>>()));
            }
            if let Some(found) = found {
                let file = next.files.len();
                next.files.push(Content { now: found.clone(), history: vec![found], first: 0 });
                next.names.insert(path, file);
                next.pasts.insert(path, vec![Some(file)]);
            }
        }
        *self = next;
        Ok(())
    }

    fn compare(&self, disk: &mut Disk) -> Result<(), String> {
        let (mut written, mut lengths) = (0, 0);
        for path in PATHS {
            let found = exists(disk, path).then(|| get(disk, path));
            let expected = self.names.get(path).map(|file| self.files[*file].now.clone());
            if found != expected {
                return Err(format!("{path} is {found:?} instead of {expected:?}"));
            }
            // No operation writes zeros, so those may be holes, which are free.
            let content = expected.unwrap_or_default();
            written += content.iter().filter(|byte| **byte != 0).count() as u64;
            lengths += content.len() as u64;
        }
        // A file without a name occupies space until the sync that holds it open has ended.
        let right = disk.used() >= written && (disk.used() <= lengths || !self.syncing.is_empty());
        if right { Ok(()) } else { Err(format!("{} bytes in use, not {written} to {lengths}", disk.used())) }
    }
}

fn step(disk: &mut Disk, reference: &mut Reference, op: &Op) -> Result<(), String> {
    let with = |disk: &mut Disk, path: usize, act: &dyn Fn(&mut Disk, stormglass_sim::fs::Handle)| {
        let handle = open(disk, PATHS[path]);
        act(disk, handle);
        disk.close(handle);
    };
    match op {
        Op::Write(path, offset, data) => {
            with(disk, *path, &|disk, handle| put(disk, handle, u64::from(*offset), data));
            reference.change(PATHS[*path], |content| {
                let end = usize::from(*offset) + data.len();
                content.resize(content.len().max(end), 0);
                content[usize::from(*offset)..end].copy_from_slice(data);
            });
        }
        Op::Append(path, data) => {
            with(disk, *path, &|disk, handle| assert!(disk.append(handle, data, &mut Calm).is_ok()));
            reference.change(PATHS[*path], |content| content.extend(data));
        }
        Op::SetLen(path, len) => {
            with(disk, *path, &|disk, handle| {
                disk.set_len(handle, u64::from(*len), &mut Calm).expect("a calm set_len");
            });
            reference.change(PATHS[*path], |content| content.resize(usize::from(*len), 0));
        }
        Op::Rename(from, to) => {
            let (from, to) = (PATHS[*from], PATHS[*to]);
            let file = reference.names.get(from).copied();
            assert_eq!(disk.rename(from, to, &mut Calm).is_ok(), file.is_some());
            if file.is_some() && from != to {
                reference.point(from, None);
                reference.point(to, file);
            }
        }
        Op::Remove(path) => {
            let there = reference.names.contains_key(PATHS[*path]);
            assert_eq!(disk.remove_file(PATHS[*path], &mut Calm).is_ok(), there);
            if there {
                reference.point(PATHS[*path], None);
            }
        }
        Op::Sync(path) => {
            if let Ok(handle) = disk.open(PATHS[*path], OpenOptions::new().read(true), &mut Calm) {
                sync(disk, handle);
                disk.close(handle);
                let file = reference.file(PATHS[*path]);
                file.synced(file.latest());
            }
        }
        Op::BeginSync(_) | Op::FinishSync => slow_sync(disk, reference, op),
        Op::SyncDir(dir) => {
            sync_dir(disk, DIRS[*dir]);
            for path in PATHS.into_iter().filter(|path| (path.len() > 2) == (*dir == 1)) {
                let now = reference.names.get(path).copied();
                reference.pasts.insert(path, vec![now]);
            }
        }
        Op::Wait(seconds) => disk.settle(u64::from(*seconds) * 1_000_000_000, &mut Calm),
        Op::ProcessCrash => {
            disk.process_crash(0, &mut Calm);
            reference.syncing.clear();
        }
        Op::PowerLoss(seed) => power_loss(disk, reference, *seed)?,
    }
    reference.compare(disk)
}

/// Cuts the power, and checks what is left against the disk's own promise and against the model.
fn power_loss(disk: &mut Disk, reference: &mut Reference, seed: u64) -> Result<(), String> {
    let view = disk.durable_view();
    disk.power_loss(PowerLoss::Drawn, 0, &mut Dice(seed));
    for path in PATHS {
        if view.certain(path).is_some_and(|certain| disk.content(path).ok().as_deref() != Some(certain)) {
            return Err(format!("{path} was certain, and has changed"));
        }
    }
    reference.adopt(disk)
}

/// Begins or ends an fsync that takes time.
fn slow_sync(disk: &mut Disk, reference: &mut Reference, op: &Op) {
    match op {
        Op::BeginSync(path) => {
            if let Ok(handle) = disk.open(PATHS[*path], OpenOptions::new().read(true), &mut Calm) {
                let time = Duration::from_millis(1 + reference.files.len() as u64 * 7 % 5);
                disk.configure(|config| config.sync = Latency::Constant(time));
                let ticket = disk.begin(Change::SyncFile(handle), 0, &mut Script::new());
                disk.close(handle);
                let file = reference.names[PATHS[*path]];
                reference.syncing.push((ticket, file, reference.files[file].latest()));
            }
        }
        Op::FinishSync => {
            if let Some((ticket, file, version)) = reference.syncing.pop() {
                disk.finish(ticket, &mut Calm).expect("a calm fsync");
                reference.files[file].synced(version);
            }
        }
        _ => {}
    }
}

fn run(mut disk: Disk, ops: &[Op]) -> Result<(), String> {
    disk.create_dir("/d", &mut Calm).unwrap();
    sync_dir(&mut disk, "/");
    let mut reference = Reference::new();
    for (at, op) in ops.iter().enumerate() {
        step(&mut disk, &mut reference, op).map_err(|why| format!("after {op:?} (number {at}): {why}"))?;
        certain_is_certain(&disk, &reference)?;
    }
    Ok(())
}

/// Checks that the disk reports as durable what the model knows to be durable.
fn certain_is_certain(disk: &Disk, reference: &Reference) -> Result<(), String> {
    let view = disk.durable_view();
    for (path, file) in &reference.names {
        let file = &reference.files[*file];
        if reference.pasts[path].len() == 1 && file.history.len() == 1 {
            let same = view.certain(path) == Some(&file.now[..]) && disk.is_durable(path).unwrap_or(false);
            if !same {
                return Err(format!("{path} is durable, the disk says {:?}", view.entries.get(*path)));
            }
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn disk_without_power_loss_equals_a_map_of_files(ops in prop::collection::vec(op(1), 1..60)) {
        let ops: Vec<Op> = ops.into_iter().filter(|op| !matches!(op, Op::PowerLoss(_))).collect();
        prop_assert_eq!(run(small(), &ops), Ok(()));
    }

    #[test]
    fn synced_data_survives_power_losses(ops in prop::collection::vec(op(3), 1..60)) {
        prop_assert_eq!(run(small(), &ops), Ok(()));
    }

    #[test]
    fn ext4_keeps_all_guarantees(ops in prop::collection::vec(op(2), 1..200)) {
        let mut disk = small();
        disk.set_file_system(FileSystem::Ext4);
        prop_assert_eq!(run(disk, &ops), Ok(()));
    }

    #[test]
    fn write_back_keeps_all_guarantees(ops in prop::collection::vec(op(3), 1..60)) {
        let mut disk = small();
        disk.configure(|config| config.write_back = stormglass_sim::chance::Ratio::ONE);
        prop_assert_eq!(run(disk, &ops), Ok(()));
    }
}

/// Each of these faults violates a guarantee, and the model must detect it.
#[test]
fn reference_detects_destructive_faults() {
    let write = Op::Write(0, 0, vec![7; 20]);
    let ops = [write, Op::Sync(0), Op::SyncDir(0), Op::PowerLoss(3)];
    assert_eq!(run(small(), &ops), Ok(()));
    for fault in [Fault::LostWrite, Fault::MisdirectedWrite, Fault::BitRot] {
        let mut disk = small();
        disk.fault(FaultRule::new(fault).once());
        let found = run(disk, &ops).expect_err("the fault is detected");
        assert!(found.contains("/a"), "{fault:?}: {found}");
    }
}
