//! Earlier unsynced versions: which states a power loss can leave, found by trying all its decisions.

use super::support::*;
use std::collections::BTreeSet;
use std::time::Duration;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Calm, Change, Disk, Draw, Fault, FaultRule, Handle, PowerLoss};
use stormglass_sim::net::Latency;

struct Choice {
    value: u64,
    bound: u64,
}

/// Passes through all sequences of decisions, depth first.
#[derive(Default)]
struct Odometer {
    choices: Vec<Choice>,
    next: usize,
}

impl Odometer {
    /// Moves to the next sequence. Returns false after the last.
    fn advance(&mut self) -> bool {
        self.next = 0;
        while self.choices.pop_if(|choice| choice.value + 1 == choice.bound).is_some() {}
        self.choices.last_mut().map(|choice| choice.value += 1).is_some()
    }
}

impl Draw for Odometer {
    fn below(&mut self, _: &'static str, bound: u64) -> u64 {
        if self.next == self.choices.len() {
            self.choices.push(Choice { value: 0, bound });
        }
        self.next += 1;
        self.choices[self.next - 1].value
    }
    fn chance(&mut self, kind: &'static str, _: Ratio) -> bool {
        self.below(kind, 2) == 1
    }
    fn latency(&mut self, _: &'static str, _: &Latency) -> Duration {
        Duration::ZERO
    }
}

fn text(content: &[u8]) -> String {
    String::from_utf8_lossy(content).replace('\0', "0")
}

/// Returns all that a power loss without torn blocks can leave of the durable file `/f` after `change`.
fn outcomes(synced: &[u8], change: impl Fn(&mut Disk, Handle)) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut odometer = Odometer::default();
    loop {
        let mut disk = small();
        disk.configure(|config| config.torn = Ratio::ZERO);
        let handle = durable(&mut disk, "/f", synced);
        change(&mut disk, handle);
        let view = disk.durable_view();
        disk.power_loss(PowerLoss::Mixed, 0, &mut odometer);
        let content = disk.content("/f").ok();
        assert!(view.certain("/f").is_none_or(|certain| Some(certain) == content.as_deref()));
        found.insert(content.map_or("no file".to_owned(), |content| text(&content)));
        if !odometer.advance() {
            return found;
        }
    }
}

#[track_caller]
fn exactly(found: &BTreeSet<String>, expected: &[&str]) {
    assert_eq!(*found, expected.iter().map(ToString::to_string).collect());
}

fn overwrite(disk: &mut Disk, handle: Handle, versions: &[u8]) {
    versions.iter().for_each(|version| put(disk, handle, 0, &[*version]));
}

#[test]
fn any_version_of_a_block_may_survive() {
    exactly(&outcomes(b"A", |disk, handle| overwrite(disk, handle, b"BCD")), &["A", "B", "C", "D"]);
}

#[test]
fn head_of_an_append_may_survive_without_its_body() {
    let found = outcomes(b"a", |disk, handle| {
        put(disk, handle, 1, b"H");
        put(disk, handle, 2, b"bb");
    });
    exactly(&found, &["a", "a0", "a000", "aH", "aH00", "aHbb"]);
}

#[test]
fn overwritten_bytes_may_survive_without_the_new_length() {
    exactly(
        &outcomes(b"old", |disk, handle| put(disk, handle, 0, b"newer")),
        &["old", "old00", "new", "newer"],
    );
}

#[test]
fn content_between_two_truncations_may_survive_but_never_mixes() {
    let found = outcomes(b"A", |disk, handle| {
        for content in [&b"BB"[..], b"C"] {
            disk.set_len(handle, 0, &mut Calm).unwrap();
            put(disk, handle, 0, content);
        }
    });
    exactly(&found, &["", "0", "00", "A", "BB", "C"]);
}

#[test]
fn lost_removal_may_leave_unsynced_data() {
    let found = outcomes(b"A", |disk, handle| {
        overwrite(disk, handle, b"B");
        disk.close(handle);
        disk.remove_file("/f", &mut Calm).unwrap();
    });
    exactly(&found, &["A", "B", "no file"]);
}

#[test]
fn fsync_ends_the_versions_before_its_beginning() {
    let found = outcomes(b"A", |disk, handle| {
        overwrite(disk, handle, b"BC");
        let ticket = disk.begin(Change::SyncFile(handle), 0, &mut Calm);
        overwrite(disk, handle, b"DE");
        disk.finish(ticket, &mut Calm).unwrap();
    });
    exactly(&found, &["C", "D", "E"]);
}

#[test]
fn versions_before_a_failed_fsync_never_reach_the_platter() {
    let failing = |later: &'static [u8]| {
        outcomes(b"A", move |disk, handle| {
            overwrite(disk, handle, b"BC");
            disk.fault(FaultRule::new(Fault::SyncError).once());
            assert_eq!(errno(disk.sync_file(handle, &mut Calm)), EIO);
            disk.drop_caches();
            overwrite(disk, handle, later);
        })
    };
    exactly(&failing(b""), &["A"]);
    exactly(&failing(b"DE"), &["A", "D", "E"]);
}

#[test]
fn certain_loss_leaves_no_earlier_version() {
    let found = outcomes(b"A", |disk, handle| {
        disk.configure(|config| config.unsynced_lost = Ratio::ONE);
        overwrite(disk, handle, b"BC");
    });
    exactly(&found, &["A"]);
}

#[test]
fn torn_block_may_mix_with_an_earlier_version() {
    let mut disk = small();
    let handle = durable(&mut disk, "/f", b"aaaa");
    put(&mut disk, handle, 0, b"bbbb");
    put(&mut disk, handle, 0, b"cccc");
    let script = Script::new().with("block torn", &[1]).with("block written back", &[1]);
    lose(&mut disk, script.with("sector lost", &[0, 1]));
    assert_eq!(get(&mut disk, "/f"), b"ccbb");
}

#[test]
fn every_state_since_the_fsync_may_survive() {
    for seed in 0..200 {
        let states = std::cell::RefCell::new(BTreeSet::new());
        let found = outcomes(&b"ABCDEFGHIJ"[..seed as usize % 11], |disk, handle| {
            let mut dice = Dice(seed);
            for letter in b'a'..b'f' {
                let at = dice.below("", 12);
                match dice.below("", 3) {
                    0 => disk.set_len(handle, at, &mut Calm).unwrap(),
                    _ => put(disk, handle, at, &vec![letter; 1 + dice.below("", 5) as usize]),
                }
                states.borrow_mut().insert(text(&disk.content("/f").unwrap()));
            }
        });
        let states = states.into_inner();
        assert!(states.is_subset(&found), "seed {seed}: never {:?}", states.difference(&found));
    }
}
