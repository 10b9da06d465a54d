//! Tests of the storage on simulated disks.

mod crashes;
mod files;

use std::time::Duration;

use bytes::Bytes;
use stormglass_sim::fs::Disk;
use stormglass_sim::net::Latency;

use crate::message::{Entry, Index, Payload, SnapshotMeta, Term};
use crate::protocol::{HardState, Persist};

fn entries(from: Index, to: Index, term: Term) -> Vec<Entry> {
    let entry = |index: Index| {
        let payload = Payload::Command(Bytes::from(vec![index as u8 | 1; 40 * index as usize]));
        Entry { index, term, payload }
    };
    (from..=to).map(entry).collect()
}

fn hard(term: Term, voted_for: Option<u64>) -> Persist {
    Persist::HardState(HardState { term, voted_for })
}

fn meta(last_index: Index, last_term: Term) -> SnapshotMeta {
    SnapshotMeta { last_index, last_term, ..SnapshotMeta::default() }
}

fn chunk(meta: &SnapshotMeta, total: u64, offset: u64, byte: u8) -> Persist {
    Persist::Chunk { meta: meta.clone(), total, offset, bytes: Bytes::from(vec![byte; 3]) }
}

fn quick(disk: &mut Disk) {
    let micros = |n| Latency::Constant(Duration::from_micros(n));
    disk.configure(|config| (config.read, config.write, config.sync) = (micros(1), micros(9), micros(12)));
}
