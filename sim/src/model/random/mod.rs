//! Random decisions: streams, recording, overrides. The public part is the module `chance`.
//!
//! The key of a stream is read from `ChaCha8(seed)` at the position given by the hash of the stream's name. A
//! decision is a keyed hash of its index. So it depends only on the seed, the name and the index, and single
//! decisions can be overridden.

mod branch;
mod kind;
mod listener;
mod overrides;
mod ratio;
mod stream_name;
#[cfg(test)]
mod tests;

pub use kind::{DecisionKind, DiskDetail, FaultKind};
pub use listener::DecisionListener;
pub use overrides::{Decision, Overrides, Redraw};
pub use ratio::Ratio;
pub use stream_name::StreamName;

use std::rc::Rc;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::Seed;

/// The index of a stream in [`Chance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamId(u32);

impl StreamId {
    /// A stream that has not been opened yet.
    pub(crate) const NONE: StreamId = StreamId(u32::MAX);
}

struct Source {
    key: [u64; 2],
    next: u64,
    /// Set if decisions are recorded or may be overridden.
    watched: Option<Box<Watched>>,
}

struct Watched {
    name: Rc<str>,
    calm: bool,
    points: std::collections::BTreeMap<u64, u64>,
}

impl Watched {
    fn new(name: Rc<str>, overrides: &Overrides) -> Box<Watched> {
        let calm = overrides.calms(&name);
        let points = overrides.points.get(&*name).cloned().unwrap_or_default();
        Box::new(Watched { name, calm, points })
    }

    /// Applies the overrides to a decision.
    fn value(&self, index: u64, drawn: u64, calm: u64) -> u64 {
        self.points.get(&index).copied().unwrap_or(if self.calm { calm } else { drawn })
    }
}

/// All random streams of a run.
pub(crate) struct Chance {
    /// The root key, from which the keys of the streams are derived.
    root: [u8; 32],
    sources: Vec<Source>,
    overrides: Overrides,
    record: Option<Vec<Decision>>,
    witness: Option<DecisionListener>,
    /// The decisions so far, if the overrides may be replaced.
    past: Option<Vec<branch::Past>>,
    /// The number of decisions until the next redraw.
    kept: u64,
    /// The number of redraws so far.
    redrawn: usize,
    /// The value that redraws mix into the keys of all streams; 0 before the first.
    salt: [u64; 2],
    /// Returns the number of the event that is being handled.
    cause: fn() -> u64,
}

impl Chance {
    pub(crate) const fn new() -> Chance {
        let overrides = Overrides {
            calm_streams: std::collections::BTreeSet::new(),
            points: std::collections::BTreeMap::new(),
            redraws: Vec::new(),
        };
        Chance {
            root: [0; 32],
            sources: Vec::new(),
            overrides,
            record: None,
            witness: None,
            past: None,
            kept: 0,
            redrawn: 0,
            salt: [0; 2],
            cause: || 0,
        }
    }

    /// Starts again with another seed. Memory is kept.
    pub(crate) fn reset(
        &mut self,
        seed: Seed,
        overrides: Overrides,
        record: bool,
        witness: Option<DecisionListener>,
    ) {
        self.root = root(seed.0, b"stormglass chance\x01");
        self.sources.clear();
        self.overrides = overrides;
        self.record = record.then(Vec::new);
        self.witness = witness;
        self.past = None;
        self.salt = [0; 2];
        self.redrawn = 0;
        self.keep(0);
    }

    /// Returns bits that depend only on the seed, for hashes that must not change during a run.
    pub(crate) fn hash_key(&self) -> u64 {
        u64::from_le_bytes(self.root.as_chunks().0[0]).rotate_left(32)
    }

    /// Performs the redraws that are due after `done` decisions, and updates the countdown to the next.
    fn keep(&mut self, done: u64) {
        self.kept = u64::MAX;
        while let Some(redraw) = self.overrides.redraws.get(self.redrawn) {
            if redraw.after > done {
                self.kept = redraw.after - done;
                return;
            }
            self.redraw();
        }
    }

    /// Rekeys all streams, so that all further decisions are drawn again.
    #[cold]
    fn redraw(&mut self) {
        let Some(&Redraw { salt, .. }) = self.overrides.redraws.get(self.redrawn) else { return };
        self.redrawn += 1;
        let points = std::mem::take(&mut self.overrides.points);
        self.overrides
            .calm_streams
            .retain(|stream| !points.contains_key(stream) && stream != Overrides::SWITCHES);
        for watched in self.sources.iter_mut().filter_map(|source| source.watched.as_mut()) {
            watched.points.clear();
            watched.calm = self.overrides.calms(&watched.name);
        }
        self.add_salt(&root(salt, b"stormglass redraw\x01"));
    }

    /// Changes the keys of the open streams, and of those that are opened later.
    fn add_salt(&mut self, key: &[u8; 32]) {
        let more = first_bits(key, 0);
        for source in &mut self.sources {
            source.key = [source.key[0] ^ more[0], source.key[1] ^ more[1]];
        }
        self.salt = [self.salt[0] ^ more[0], self.salt[1] ^ more[1]];
    }

    /// Opens the stream whose name has the hash `id`. `name` is only called if decisions are recorded or
    /// overridden.
    pub(crate) fn open<'a>(&mut self, id: u64, name: impl FnOnce() -> StreamName<'a>) -> StreamId {
        let bits = first_bits(&self.root, id);
        let key = [bits[0] ^ self.salt[0], bits[1] ^ self.salt[1]];
        let watching = self.record.is_some() || self.witness.is_some() || !self.overrides.is_empty();
        let watched = watching.then(|| Watched::new(name().to_string().into(), &self.overrides));
        self.sources.push(Source { key, next: 0, watched });
        StreamId(self.sources.len() as u32 - 1)
    }

    /// Makes a decision: `value` maps 64 uniform bits to its value, and `calm` is its value in a run without
    /// faults.
    #[inline]
    pub(crate) fn decide(
        &mut self,
        stream: StreamId,
        kind: impl Into<DecisionKind>,
        calm: u64,
        value: impl FnOnce(u64) -> u64,
    ) -> u64 {
        let source = &mut self.sources[stream.0 as usize];
        let index = source.next;
        source.next += 1;
        let value = value(hash(source.key, index));
        match &source.watched {
            None => value,
            Some(_) => self.watched(stream, index, kind.into(), value, calm),
        }
    }

    /// Returns whether the decisions of a stream are recorded or may be overridden.
    pub(crate) fn is_watched(&self, stream: StreamId) -> bool {
        self.sources[stream.0 as usize].watched.is_some()
    }

    /// Returns 64 uniform bits for the next decision of a stream that is not watched.
    #[inline(always)]
    pub(crate) fn next_bits(&mut self, stream: StreamId) -> u64 {
        let source = &mut self.sources[stream.0 as usize];
        debug_assert!(source.watched.is_none());
        source.next += 1;
        hash(source.key, source.next - 1)
    }

    #[cold]
    fn watched(&mut self, stream: StreamId, index: u64, kind: DecisionKind, value: u64, calm: u64) -> u64 {
        if let Some(past) = &mut self.past {
            past.push(branch::Past { stream, index, drawn: value, calm });
        }
        let watched =
            self.sources[stream.0 as usize].watched.as_ref().expect("only watched streams come here");
        let value = watched.value(index, value, calm);
        if self.record.is_some() || self.witness.is_some() {
            let cause = (self.cause)();
            let (stream, kind) = (watched.name.to_string(), kind.name().to_owned());
            let decision = Decision { stream, index, kind, value, calm, cause };
            if let Some(witness) = &self.witness {
                witness.call(&decision);
            }
            if let Some(record) = &mut self.record {
                record.push(decision);
            }
        }
        self.kept -= 1;
        if self.kept == 0 {
            let done = self.overrides.redraws.get(self.redrawn).map_or(0, |redraw| redraw.after);
            self.keep(done);
        }
        value
    }

    /// Sets the function that returns the number of the event that is being handled, for recorded decisions.
    pub(crate) fn set_cause(&mut self, cause: fn() -> u64) {
        self.cause = cause;
    }

    /// Returns whether overrides say at which points threads switch, as those of a shrunk run do.
    pub(crate) fn has_chosen_switches(&self) -> bool {
        self.overrides.points.keys().any(|stream| stream.starts_with(Overrides::SWITCHES))
    }

    pub(crate) fn has_redrawn(&self) -> bool {
        self.redrawn > 0
    }

    /// Returns the number of decisions so far.
    pub(crate) fn drawn(&self) -> u64 {
        self.sources.iter().map(|source| source.next).sum()
    }

    /// Peeks at the bits of a stream's next decision.
    pub(crate) fn ahead(&self, stream: StreamId) -> u64 {
        let source = &self.sources[stream.0 as usize];
        hash(source.key, source.next)
    }

    /// Returns 64 uniform bits. The calm value is a number below 2^40 that depends on the stream and the
    /// index, so that identifiers which nodes draw stay distinct when the stream is calm. Scaled to a range
    /// below 2^24 it is 0.
    #[inline]
    pub(crate) fn bits(&mut self, stream: StreamId) -> u64 {
        let calm = if self.is_watched(stream) { self.ahead(stream) >> 24 } else { 0 };
        self.decide(stream, DecisionKind::U64, calm, |raw| raw)
    }

    /// Returns a uniform number in `0..n`. The calm value is 0.
    #[inline]
    pub(crate) fn below(&mut self, stream: StreamId, kind: impl Into<DecisionKind>, n: u64) -> u64 {
        debug_assert!(n > 0, "nothing to choose from");
        let value = self.decide(stream, kind, 0, |raw| scale(raw, n));
        // An override may come from another version of the program, in which `n` was larger.
        value.min(n - 1)
    }

    /// Returns true with probability `ratio`. The calm value is false. A probability of 0 takes no decision.
    #[inline]
    pub(crate) fn chance(&mut self, stream: StreamId, kind: impl Into<DecisionKind>, ratio: Ratio) -> bool {
        !ratio.is_zero() && self.decide(stream, kind, 0, |raw| ratio.admits(raw) as u64) != 0
    }

    /// Takes the decisions recorded so far.
    pub(crate) fn take_record(&mut self) -> Option<Vec<Decision>> {
        self.record.take()
    }
}

/// Returns the ChaCha key for a number and its purpose.
fn root(number: u64, purpose: &[u8; 18]) -> [u8; 32] {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&number.to_le_bytes());
    key[8..26].copy_from_slice(purpose);
    key
}

/// Returns the first 128 bits of a ChaCha8 stream.
pub(crate) fn first_bits(key: &[u8; 32], stream: u64) -> [u64; 2] {
    let mut generator = ChaCha8Rng::from_seed(*key);
    generator.set_stream(stream);
    [generator.next_u64(), generator.next_u64()]
}

/// The id of the stream [`StreamName::Schedule`].
pub(crate) const SCHEDULE: u64 = name_hash("world/schedule");

/// Maps 64 uniform bits to `0..n`, by Lemire's multiplication without rejection: the bias is below n/2⁶⁴.
#[inline]
pub(crate) fn scale(raw: u64, n: u64) -> u64 {
    ((raw as u128 * n as u128) >> 64) as u64
}

/// Hashes a counter with a key: two rounds of Stafford's variant 13 of the MurmurHash3 finaliser.
#[inline]
fn hash(key: [u64; 2], index: u64) -> u64 {
    mix(mix(index.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ key[0]) ^ key[1])
}

#[inline]
pub(crate) fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Advances a SplitMix64 generator, and returns its next number. Unlike a stream, it records no decision.
#[inline]
pub fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    mix(*state)
}

/// Hashes a name with FNV-1a. The ids of streams depend on it, so it must stay the same in all versions.
pub(crate) const fn name_hash(name: &str) -> u64 {
    let bytes = name.as_bytes();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut i = 0;
    while i < bytes.len() {
        hash = (hash ^ bytes[i] as u64).wrapping_mul(0x100_0000_01b3);
        i += 1;
    }
    hash
}
