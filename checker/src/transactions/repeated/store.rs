//! The state of all keys after some steps, which can be taken back.

use super::steps::{Part, Steps, Write};

/// A step that was placed, and what it replaced.
struct Placed {
    id: usize,
    base: usize,
    fingerprint: u128,
}

pub(super) struct Store<'s> {
    steps: &'s Steps<'s>,
    pub(super) is_placed: Vec<bool>,
    /// The first required step that is not placed.
    pub(super) base: usize,
    /// A hash of the required steps that are placed, and of what the others can see of the keys. With 128
    /// bits, two of a billion states have the same with a probability below 2^-68.
    pub(super) fingerprint: u128,
    /// By required step, the end of those that were called by its return.
    limits: Vec<usize>,
    /// By key, its version.
    current: Vec<usize>,
    /// By key, whether a transaction that writes it is between snapshot and commit.
    is_locked: Vec<bool>,
    /// By version, the number of needs for it as the current one, of steps that are not placed.
    needed: Vec<u32>,
    /// By version, how often it was made.
    made: Vec<u32>,
    trail: Vec<Placed>,
    /// The versions that the writes of the trail replaced.
    replaced: Vec<usize>,
}

impl<'s> Store<'s> {
    pub(super) fn new(steps: &'s Steps<'s>) -> Self {
        let required = &steps.all[..steps.required];
        let mut limits = vec![0; required.len()];
        for (id, step) in required.iter().enumerate() {
            limits[required.partition_point(|other| other.ret < step.call)] = id + 1;
        }
        (1..limits.len()).for_each(|id| limits[id] = limits[id].max(limits[id - 1]));
        let mut made = vec![0; steps.is_read.len()];
        steps.keys.iter().for_each(|key| made[key.first] = 1);
        Self {
            steps,
            is_placed: vec![false; steps.all.len()],
            base: 0,
            fingerprint: 0,
            limits,
            current: steps.keys.iter().map(|key| key.first).collect(),
            is_locked: vec![false; steps.keys.len()],
            needed: (0..made.len()).map(|version| steps.readers.get(version).len() as u32).collect(),
            made,
            trail: Vec::new(),
            replaced: Vec::new(),
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.base == self.steps.required
    }

    /// Returns the end of the required steps that may be next.
    pub(super) fn limit(&self) -> usize {
        self.limits.get(self.base).copied().unwrap_or(0)
    }

    pub(super) fn len(&self) -> usize {
        self.trail.len()
    }

    /// Returns the transactions that committed, in order.
    pub(super) fn commits(&self) -> Vec<usize> {
        let steps = self.trail.iter().map(|placed| &self.steps.all[placed.id]);
        steps.filter(|step| step.part != Part::Snapshot).map(|step| step.txn).collect()
    }

    /// Returns whether a step is not placed, and all that must come before it are.
    pub(super) fn is_due(&self, id: usize) -> bool {
        let step = &self.steps.all[id];
        !self.is_placed[id]
            && step.call <= self.steps.all[self.base].ret
            && step.after.is_none_or(|after| self.is_placed[after])
    }

    /// Returns whether a step can be next.
    pub(super) fn allows(&self, id: usize) -> bool {
        let step = &self.steps.all[id];
        self.is_due(id)
            && step.needs.iter().all(|need| match need.is_current {
                true => self.current[need.key] == need.version,
                false => self.made[need.version] > 0,
            })
            && step.writes.iter().all(|write| {
                (step.part == Part::Commit || !self.is_locked[write.key]) && self.after(write).is_some()
            })
    }

    /// Returns whether a step that can be next may be that in any order that is left: it overwrites nothing
    /// that is needed, and no step needs its writes later, or no other step can overwrite them before.
    pub(super) fn is_harmless(&self, id: usize) -> bool {
        let step = &self.steps.all[id];
        step.part != Part::Snapshot
            && step.writes.iter().all(|write| {
                let is_free = |version: usize| step.part == Part::Commit || self.needed[version] == 0;
                self.needed[self.current[write.key]] == 0 && write.version.is_some_and(is_free)
            })
    }

    /// Returns the version after a write; `None` if the reads of a list show that it is not next.
    fn after(&self, write: &Write<'_>) -> Option<usize> {
        let (key, current) = (&self.steps.keys[write.key], self.current[write.key]);
        let Some(longest) = key.longest else { return write.version };
        let rest = longest.get(current - key.first..).unwrap_or_default();
        let next = (current + write.elements.len()).min(key.first + longest.len() + 1);
        let fits = write.elements.iter().zip(rest).all(|(one, other)| *one == other);
        (fits && !(current + 1..next).any(|skipped| self.steps.is_read[skipped])).then_some(next)
    }

    /// Places a step that [`allows`](Self::allows) allows. Returns `false` if it overwrote a version that is
    /// needed and cannot be made again in time.
    pub(super) fn place(&mut self, id: usize) -> bool {
        let step = &self.steps.all[id];
        self.trail.push(Placed { id, base: self.base, fingerprint: self.fingerprint });
        self.is_placed[id] = true;
        if id < self.steps.required {
            self.fingerprint ^= hash(id, 0);
        }
        while self.base < self.steps.required && self.is_placed[self.base] {
            self.base += 1;
        }
        for need in step.needs.iter().filter(|need| need.is_current) {
            self.fingerprint ^= self.visible(need.key);
            self.needed[need.version] -= 1;
            self.fingerprint ^= self.visible(need.key);
        }
        let mut is_viable = true;
        for write in &step.writes {
            self.is_locked[write.key] = step.part == Part::Snapshot;
            if step.part != Part::Snapshot {
                is_viable &= self.write(write);
            }
        }
        is_viable
    }

    fn write(&mut self, write: &Write<'_>) -> bool {
        let old = self.current[write.key];
        let new = self.after(write).unwrap_or(old);
        self.replaced.push(old);
        self.fingerprint ^= self.visible(write.key);
        self.current[write.key] = new;
        self.fingerprint ^= self.visible(write.key);
        self.made[new] += 1;
        if self.steps.reads_old && self.steps.is_read[new] && self.made[new] == 1 {
            self.fingerprint ^= hash(new, 1);
        }
        old == new || self.needed[old] == 0 || self.can_return(old)
    }

    /// Returns whether a step is left that can make a version before its next reader returns.
    fn can_return(&self, version: usize) -> bool {
        let left = |ids: &'s [usize], from: usize| {
            ids[ids.partition_point(|id| *id < from)..].iter().copied().filter(|id| !self.is_placed[*id])
        };
        let Some(reader) = left(self.steps.readers.get(version), self.base).next() else { return true };
        let writers = self.steps.writers.get(version);
        let required = left(writers, self.base).take_while(|id| *id < self.limits[reader]);
        let mut all = required.chain(left(writers, self.steps.required));
        all.any(|id| self.steps.all[id].call <= self.steps.all[reader].ret)
    }

    /// Returns the part of the fingerprint that a key has. All values of a register that no step needs are
    /// alike.
    fn visible(&self, key: usize) -> u128 {
        let current = self.current[key];
        if self.steps.keys[key].longest.is_some() || self.needed[current] > 0 { hash(current, 2) } else { 0 }
    }

    /// Takes back all but the first `length` steps.
    pub(super) fn truncate(&mut self, length: usize) {
        while self.trail.len() > length {
            let Some(Placed { id, base, fingerprint }) = self.trail.pop() else { return };
            let step = &self.steps.all[id];
            (self.is_placed[id], self.base, self.fingerprint) = (false, base, fingerprint);
            step.needs.iter().filter(|need| need.is_current).for_each(|need| self.needed[need.version] += 1);
            for write in step.writes.iter().rev() {
                self.is_locked[write.key] = step.part == Part::Commit;
                if let Some(old) = self.replaced.pop_if(|_| step.part != Part::Snapshot) {
                    self.made[std::mem::replace(&mut self.current[write.key], old)] -= 1;
                }
            }
        }
    }
}

/// Returns 128 bits for a number of one of three kinds, by the function that ends SplitMix64.
fn hash(number: usize, kind: u64) -> u128 {
    let mix = |half: u64| {
        let mut state = (8 * number as u64 + 2 * kind + half).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        u128::from(crate::split_mix(&mut state))
    };
    mix(0) << 64 | mix(1)
}
