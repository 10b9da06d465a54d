//! The happened-before relation of a run, and the races that must be reversed.

use super::Frame;

/// The partial order of a run's events, by their indices in the run.
pub(super) struct Order {
    /// For each event the set of earlier ones, as bits.
    before: Vec<Vec<u64>>,
    /// For each event the index of its cause.
    cause: Vec<Option<usize>>,
    /// For each event, the index of the latest advance of time before it.
    floor: Vec<usize>,
}

impl Order {
    pub(super) fn of(frames: &[Frame]) -> Order {
        let mut order =
            Order { before: Vec::with_capacity(frames.len()), cause: Vec::new(), floor: Vec::new() };
        let words = frames.len().div_ceil(64);
        let mut floor = 0;
        for (at, frame) in frames.iter().enumerate() {
            if frame.time_passed {
                floor = at;
            }
            let cause = frame
                .event
                .cause
                .and_then(|cause| frames[..at].iter().rposition(|earlier| earlier.event.id == cause));
            let mut before = vec![0; words];
            for earlier in (0..at).rev() {
                if has(&before, earlier) {
                    continue;
                }
                let depends = frame.step().depends_on(frames[earlier].step());
                if earlier < floor || depends || cause == Some(earlier) {
                    before[earlier / 64] |= 1 << (earlier % 64);
                    before.iter_mut().zip(&order.before[earlier]).for_each(|(mine, its)| *mine |= its);
                }
            }
            order.before.push(before);
            order.cause.push(cause);
            order.floor.push(floor);
        }
        order
    }

    fn is_before(&self, one: usize, other: usize) -> bool {
        has(&self.before[other], one)
    }

    /// Returns the backtrack points, with their events, for every race that ends at `from` or later.
    pub(super) fn reversals(&self, frames: &[Frame], from: usize) -> Vec<(usize, u64)> {
        let mut reversals: Vec<(usize, u64)> = Vec::new();
        for later in from..frames.len() {
            for earlier in self.floor[later]..later {
                if !self.is_race(frames, earlier, later) {
                    continue;
                }
                let initials = self.initials(frames, earlier, later);
                let frame = &frames[earlier];
                let is_wanted =
                    |id: &u64| frame.source_set.contains(id) || reversals.contains(&(earlier, *id));
                if initials.iter().any(is_wanted) {
                    continue;
                }
                match initials.iter().find(|id| frame.enabled.contains(id)) {
                    Some(&id) => reversals.push((earlier, id)),
                    // A timer can be disabled again, so it is unknown which event enables it. Try all of
                    // them.
                    None => reversals.extend(
                        frame
                            .enabled
                            .iter()
                            .filter(|id| !is_wanted(id))
                            .map(|&id| (earlier, id))
                            .collect::<Vec<_>>(),
                    ),
                }
            }
        }
        reversals
    }

    /// Returns whether two events depend on each other directly, with no event between that orders them.
    fn is_race(&self, frames: &[Frame], earlier: usize, later: usize) -> bool {
        self.cause[later] != Some(earlier)
            && frames[earlier].step().depends_on(frames[later].step())
            && !(earlier + 1..later)
                .any(|between| self.is_before(earlier, between) && self.is_before(between, later))
    }

    /// Returns the initials of a race: the events that can run instead of `earlier` so that `later` comes
    /// first.
    fn initials(&self, frames: &[Frame], earlier: usize, later: usize) -> Vec<u64> {
        let free = (earlier + 1..later).filter(|&between| !self.is_before(earlier, between));
        let free: Vec<usize> = free.chain([later]).collect();
        let first =
            |place: &&usize| !free.iter().any(|other| *other < **place && self.is_before(*other, **place));
        free.iter().filter(first).map(|&place| frames[place].event.id).collect()
    }
}

fn has(bits: &[u64], place: usize) -> bool {
    bits[place / 64] >> (place % 64) & 1 == 1
}
