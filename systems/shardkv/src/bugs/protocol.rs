//! The wrong code behind the planted bugs of the protocol.

use super::{Bug, Bugs};
use crate::message::{Config, Content, Delete, Freeze, Gid, Num, Part, Shard, StepResult};
use crate::protocol::{Answer, Effect, Effects, Group, Limits, Phase, Slot, unchanged};

/// Lifts limits of a group's shards: [`Bug::GrowsWithoutBounds`], [`Bug::MovesInOnePiece`].
pub(crate) fn limits(bugs: Bugs, mut limits: Limits) -> Limits {
    if bugs.has(Bug::GrowsWithoutBounds) {
        limits.bytes = u64::MAX;
    }
    if bugs.has(Bug::MovesInOnePiece) {
        limits.part = usize::MAX;
    }
    limits
}

/// Returns whether a group refuses to serve a shard that it has: [`Bug::StopsDuringMoves`], [`Bug::WaitsForAllShards`].
pub(crate) fn withholds(group: &Group, slot: &Slot, shard: Shard) -> bool {
    let Group { bugs, config, .. } = group;
    if bugs.has(Bug::StopsDuringMoves) && !group.is_settled() {
        return true;
    }
    let has_arrived = slot.num == config.num && config.origins.get(shard).is_some_and(|origin| *origin != 0);
    let mut own = group.slots.iter().zip(&config.shards).filter(|(_, owner)| **owner == group.gid);
    bugs.has(Bug::WaitsForAllShards) && has_arrived && own.any(|(slot, _)| slot.phase == Phase::Absent)
}

/// Returns whether a group writes to a shard that it has frozen: [`Bug::FrozenTakesWrites`], [`Bug::ChecksBeforeTheLog`].
pub(crate) fn writes_to_frozen(bugs: Bugs) -> bool {
    bugs.has(Bug::FrozenTakesWrites) || bugs.has(Bug::ChecksBeforeTheLog)
}

/// Changes the shards in a snapshot: [`Bug::SnapshotForgetsPhase`], [`Bug::SnapshotForgetsParts`].
pub(crate) fn save(bugs: Bugs, slots: &[Slot]) -> Option<Vec<Slot>> {
    let (phase, parts) = (bugs.has(Bug::SnapshotForgetsPhase), bugs.has(Bug::SnapshotForgetsParts));
    if !phase && !parts {
        return None;
    }
    let mut slots = slots.to_vec();
    for slot in &mut slots {
        if let (Phase::Frozen(content), true) = (&slot.phase, phase) {
            slot.phase = Phase::Serving(content.clone());
        }
        slot.arriving = slot.arriving.take().filter(|_| !parts);
    }
    Some(slots)
}

/// Leaves the clerks' requests out of a shard that moves: [`Bug::RequestsStayBehind`].
pub(crate) fn part(bugs: Bugs, content: &Content, from: u64, most: usize) -> Option<Part> {
    bugs.has(Bug::RequestsStayBehind).then(|| content.without_requests().part(from, most))
}

/// Changes the answer to the freeze of a shard that was deleted: [`Bug::FreezesNothing`], [`Bug::AnswersAgainWithNothing`],
/// [`Bug::FreezesForOldNumbers`].
pub(crate) fn freeze(group: &Group, freeze: &Freeze) -> Option<StepResult<Part>> {
    let Slot { num, phase: Phase::Absent, .. } = group.slot(freeze.shard)? else { return None };
    let bugs = group.bugs;
    if freeze.num == *num && (bugs.has(Bug::FreezesNothing) || bugs.has(Bug::AnswersAgainWithNothing)) {
        return Some(StepResult::Done(group.part(&Content::default(), freeze.from)));
    }
    (freeze.num < *num && bugs.has(Bug::FreezesForOldNumbers)).then_some(StepResult::Never)
}

/// Returns whether a shard is installed that must not be: [`Bug::InstallsForOldNumbers`], [`Bug::InstallsTwice`],
/// [`Bug::AnswersAgainWithNothing`].
pub(crate) fn installs_again(bugs: Bugs, slot: &Slot, num: Num) -> bool {
    let is_installed = num == slot.num && matches!(slot.phase, Phase::Serving(_));
    let again = bugs.has(Bug::InstallsTwice) || bugs.has(Bug::AnswersAgainWithNothing);
    is_installed && again || bugs.has(Bug::InstallsForOldNumbers)
}

/// Deletes a shard too late, or not at all: [`Bug::DeletesForOldNumbers`], [`Bug::NeverDeletes`].
pub(crate) fn delete(bugs: Bugs, slot: &mut Slot, delete: &Delete) -> Option<Effects> {
    let &Delete { shard, num } = delete;
    let done = Answer::Delete(StepResult::Done(()));
    if bugs.has(Bug::DeletesForOldNumbers) && num < slot.num && slot.phase != Phase::Absent {
        slot.phase = Phase::Absent;
        return Some(Effects { seen: vec![Effect::Deleted { shard, num }], answer: done });
    }
    let keeps = bugs.has(Bug::NeverDeletes) && num == slot.num && matches!(slot.phase, Phase::Frozen(_));
    keeps.then(|| unchanged(done))
}

/// Replaces the groups that have the content of the shards by those that served them last: [`Bug::BeginsAnew`].
pub(crate) fn origins(bugs: Bugs, current: &Config) -> Option<&Vec<Gid>> {
    bugs.has(Bug::BeginsAnew).then_some(&current.shards)
}

/// Assigns all shards from scratch: [`Bug::BalanceAnew`].
pub(crate) fn rebalance(bugs: Bugs, shards: &mut [Gid], groups: &[Gid]) -> bool {
    if bugs.has(Bug::BalanceAnew) {
        for (shard, gid) in shards.iter_mut().enumerate() {
            *gid = groups[shard % groups.len()];
        }
    }
    bugs.has(Bug::BalanceAnew)
}
