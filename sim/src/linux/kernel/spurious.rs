//! Spurious wake-ups: futex waits that return although no thread has woken them.
//!
//! futex(2) allows this, and so do the condition variables built on it. It is rare on Linux, so
//! only schedules that search for rare interleavings inject it. Each wait draws one decision from
//! the stream `switches/NODE/TID-spurious`, so `shrink` can remove the wake-ups that a failure does
//! not need.

use std::cell::Cell;

use super::caller::Caller;
use crate::engine::with_world;
use crate::model::random::{DecisionKind, StreamId, StreamName, name_hash};
use crate::schedule::strategy::Schedule;

/// Initially, one in this many futex waits ends spuriously. A higher rate would hide lost wake-ups,
/// because a woken thread checks its condition again.
const FIRST_WAITS_ONE_IN: u64 = 8;
/// The spurious wake-up rate falls as a thread keeps waiting, and reaches half after this many
/// waits.
const HALVING_WAITS: u64 = 8;
/// A thread gets no more spurious wake-ups after this many waits.
const MAX_WAITS: u64 = 256;

/// The state that a thread needs to decide on spurious wake-ups.
#[derive(Default)]
pub(super) struct SpuriousWakeUps {
    stream: Cell<Option<StreamId>>,
    waits: Cell<u64>,
}

impl Caller<'_> {
    /// Decides whether the futex wait that begins now returns at once.
    pub(super) fn wakes_spuriously(&self) -> bool {
        let SpuriousWakeUps { stream, waits } = &self.thread.spurious;
        let (node, tid) = (self.process.node, self.thread.tid);
        with_world(|world| {
            if matches!(world.schedule, Schedule::Fifo | Schedule::Random | Schedule::Asynchronous)
                || world.stalls.have_ended
                || waits.get() >= MAX_WAITS
            {
                return false;
            }
            let id = stream.get().unwrap_or_else(|| {
                let name = format!("switches/{}/{tid}-spurious", world.node_name(node));
                world.chance.open(name_hash(&name), || StreamName::Named(&name))
            });
            stream.set(Some(id));
            let one_in = FIRST_WAITS_ONE_IN * (1 + waits.replace(waits.get() + 1) / HALVING_WAITS);
            let wakes =
                world.chance.decide(id, DecisionKind::Below, 0, |bits| bits.is_multiple_of(one_in).into())
                    != 0;
            if wakes {
                world.annotate("thread", node, |line| {
                    let message = format!("thread {tid} wakes up spuriously from a futex wait");
                    line.text("what", "preempted").text("message", &message);
                });
            }
            wakes
        })
    }
}
