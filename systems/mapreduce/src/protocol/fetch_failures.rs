//! What the coordinator does when reducers cannot fetch the output of map tasks.
//!
//! One failed fetch may be an accident. A worker that two reducers report repeatedly is declared dead,
//! however well it answers the coordinator: no reducer could use its output. If only one reducer reports it,
//! either of the two may be at fault. Then other workers try the reduce task, and only when all of them have
//! failed is the reported worker declared dead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::coordinator::{Coordinator, Worker};
use super::record::LogRecord;
use crate::bugs::Bug;
use crate::message::{Locate, WorkerId};

impl Coordinator {
    /// Records the fetches that a reducer reports as failed. Returns whether another worker should get its
    /// task.
    pub(super) fn report_lost(
        &mut self,
        time: Duration,
        locate: &Locate,
        persist: &mut Vec<LogRecord>,
    ) -> bool {
        let lost = self.lost_outputs(locate);
        for (id, mapper) in &mut self.workers {
            if lost.contains_key(id) {
                *mapper.complaints.entry(locate.worker).or_default() += 1;
            } else if locate.waits {
                // The reducer has fetched everything that this worker has.
                mapper.complaints.remove(&locate.worker);
            }
        }
        let mut reported_by_one = Vec::new();
        for (mapper, maps) in lost {
            let reports = self.workers.get(&mapper).and_then(|mapper| mapper.complaints.get(&locate.worker));
            let is_repeated = reports.copied().unwrap_or(0) >= self.policy.complaints;
            let believed = is_repeated && self.bugs.has(Bug::LoneComplaintBelieved);
            if believed || self.is_reported_by_two(mapper) {
                self.declare_unreachable(time, mapper, &maps, persist);
            } else if is_repeated {
                reported_by_one.push((mapper, maps));
            }
        }
        let Some(address) = self.workers.get(&locate.worker).map(|worker| worker.address.clone()) else {
            return false;
        };
        if reported_by_one.is_empty() {
            return false;
        }
        self.reduces.update(locate.reduce, |state| state.avoid.push(address));
        let has_failed = |worker: &Worker| {
            self.reduces.get(locate.reduce).is_some_and(|state| state.avoid.contains(&worker.address))
        };
        if !self.workers.values().all(has_failed) {
            return true;
        }
        for (mapper, maps) in reported_by_one {
            self.declare_unreachable(time, mapper, &maps, persist);
        }
        false
    }

    /// Returns the outputs that a reducer could not fetch and that are still in use, as map tasks by worker.
    fn lost_outputs(&self, locate: &Locate) -> BTreeMap<WorkerId, Vec<u32>> {
        let mut lost: BTreeMap<WorkerId, Vec<u32>> = BTreeMap::new();
        for (map, attempt) in &locate.lost {
            let winner = self.maps.get(*map).and_then(|state| state.winner.as_ref());
            if let Some(winner) = winner.filter(|winner| winner.attempt == *attempt) {
                lost.entry(winner.worker).or_default().push(*map);
            }
        }
        lost
    }

    /// Returns whether at least two reducers have reported enough failed fetches from a worker. Reducers that
    /// could not fetch from any worker do not count, because they are probably cut off themselves.
    fn is_reported_by_two(&self, mapper: WorkerId) -> bool {
        let mappers: BTreeSet<WorkerId> =
            self.maps.all().filter_map(|(_, state)| Some(state.winner.as_ref()?.worker)).collect();
        let is_cut_off = |reducer: WorkerId| {
            let mut others = mappers.iter().filter(|mapper| **mapper != reducer);
            let has_failed = |mapper: &WorkerId| {
                self.workers.get(mapper).is_some_and(|mapper| mapper.complaints.contains_key(&reducer))
            };
            others.clone().count() > 1 && others.all(has_failed)
        };
        let Some(mapper) = self.workers.get(&mapper) else { return false };
        let reports =
            mapper.complaints.iter().filter(|(by, _)| self.workers.contains_key(by) && !is_cut_off(**by));
        reports.clone().count() > 1 && reports.map(|(_, count)| count).sum::<u32>() >= self.policy.complaints
    }

    /// Declares a worker dead although it answers. Other workers should get its map tasks.
    fn declare_unreachable(
        &mut self,
        time: Duration,
        mapper: WorkerId,
        maps: &[u32],
        persist: &mut Vec<LogRecord>,
    ) {
        let Some(address) = self.workers.get(&mapper).map(|worker| worker.address.clone()) else { return };
        for map in maps {
            self.maps.update(*map, |state| state.avoid.push(address.clone()));
        }
        self.record(LogRecord::Buried { worker: mapper, at_work: false }, time, persist);
    }
}
