//! The protocol by which a shard moves from one group to another.
//!
//! The steps are: freeze at the old group, install at the new one, delete at the old one. Each step is an entry in the
//! group's log and has the number of the configuration for which the shard moves. A step whose number is lower than the
//! shard's changes nothing, and a repeated step gets its first answer. So a step may arrive twice, late, or from a controller
//! that has been replaced, and an unfinished move can be repeated from the start.
//!
//! A shard is installed in parts, each an entry of its own: an entry as large as a whole shard would delay the heartbeats
//! behind it for longer than an election timeout. The new group accepts only the part that follows those it has, and answers
//! which one it needs next. So parts may be repeated, too, and another sender can continue an interrupted transfer.
//!
//! The content does not change between freeze and delete, and the new group has it on disk before the old one deletes it. So
//! no write is lost. At most one group serves the shard, because it is frozen before it can be installed.

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use stormglass_base::rsm::decode;

use super::group::{Answer, Arriving, Effect, Effects, Group, Phase, Slot};
use crate::bugs::{self, Bug, Bugs};
use crate::message::{
    Config, Content, ControllerId, Delete, Freeze, Gid, Install, Num, Part, Received, Shard, StepResult,
};

/// A frozen shard that this group has to send to another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outgoing {
    /// The shard.
    pub shard: Shard,
    /// The configuration for which the shard moves.
    pub num: Num,
    /// The servers of the new group, by the configuration that this group follows. A later one may have other servers, but
    /// this group adopts it only after it has sent all shards.
    pub to: Vec<String>,
}

/// How far a group has carried out its configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The number of the configuration.
    pub num: Num,
    /// Whether all shards have moved as the configuration demands.
    pub settled: bool,
    /// The shards that the group has to send.
    pub outgoing: Vec<Outgoing>,
    /// The controller to which the group is bound.
    pub controller: Option<ControllerId>,
}

impl Group {
    /// Returns how far the group has carried out its configuration.
    pub fn progress(&self) -> Progress {
        let outgoing = |(shard, slot): (Shard, &Slot)| {
            let to = self.config.shards[shard];
            let leaves = matches!(slot.phase, Phase::Frozen(_)) && to != self.gid;
            let to = self.config.groups.get(&to).filter(|_| leaves)?;
            Some(Outgoing { shard, num: slot.num, to: to.clone() })
        };
        let outgoing = self.slots.iter().enumerate().filter_map(outgoing).collect();
        let controller = self.controller.clone();
        Progress { num: self.config.num, settled: self.is_settled(), outgoing, controller }
    }

    /// Returns a part of a shard that is frozen for configuration `num`.
    pub fn frozen(&self, shard: Shard, num: Num, from: u64) -> Option<Part> {
        match self.slots.get(shard) {
            Some(Slot { num: at, phase: Phase::Frozen(content), .. }) if *at == num => {
                Some(self.part(content, from))
            }
            _ => None,
        }
    }

    /// Returns whether all shards have moved as the configuration demands. The group adopts the next configuration only
    /// then, because a shard that has yet to arrive may have to move on.
    pub(crate) fn is_settled(&self) -> bool {
        self.slots.iter().zip(&self.config.shards).all(|(slot, owner)| {
            let moved_for_later_config = slot.num > self.config.num;
            moved_for_later_config
                || match slot.phase {
                    Phase::Serving(_) => *owner == self.gid,
                    Phase::Frozen(_) => *owner == 0 || self.bugs.has(Bug::NeverDeletes),
                    Phase::Absent => *owner != self.gid,
                }
        })
    }

    /// Returns the part of a shard's content that begins at `from`, in the size in which shards move.
    pub fn part(&self, content: &Content, from: u64) -> Part {
        let most = self.limits.part;
        bugs::part(self.bugs, content, from, most).unwrap_or_else(|| content.part(from, most))
    }

    /// Freezes a shard, unless that was done before, and returns a part of its content.
    pub(super) fn freeze(&mut self, freeze: &Freeze) -> Effects {
        let &Freeze { shard, num, from } = freeze;
        let effect = self.freeze_shard(shard, num);
        let result = bugs::freeze(self, freeze).unwrap_or_else(|| match self.slots.get(shard) {
            None => StepResult::Never,
            Some(slot) if num < slot.num => StepResult::Stale,
            Some(slot) => match &slot.phase {
                Phase::Frozen(content) => StepResult::Done(self.part(content, from)),
                Phase::Absent if num == slot.num => StepResult::Gone,
                Phase::Absent => StepResult::Never,
                Phase::Serving(_) => StepResult::Stale,
            },
        });
        Effects { seen: vec![effect], answer: Answer::Freeze(result) }
    }

    fn freeze_shard(&mut self, shard: Shard, num: Num) -> Effect {
        let Some(slot) = self.slots.get_mut(shard) else { return Effect::Nothing };
        let is_frozen = num == slot.num && matches!(slot.phase, Phase::Frozen(_));
        if is_frozen || num <= slot.num && !self.bugs.has(Bug::FreezesForOldNumbers) {
            return Effect::Nothing;
        }
        match std::mem::replace(&mut slot.phase, Phase::Absent) {
            Phase::Serving(content) | Phase::Frozen(content) => {
                let digest = content.digest();
                *slot = Slot::new(num, Phase::Frozen(content));
                Effect::Froze { shard, num, digest }
            }
            Phase::Absent => Effect::Nothing,
        }
    }

    /// Adds a part to the content of an arriving shard. The group serves the shard once it has all parts.
    pub(super) fn install(&mut self, install: &Install) -> Effects {
        let &Install { shard, num, ref part } = install;
        let Some(slot) = self.slots.get_mut(shard) else {
            return unchanged(Answer::Install(StepResult::Never));
        };
        if !slot.accepts(num) && !bugs::installs_again(self.bugs, slot, num) {
            let is_installed = num == slot.num && matches!(slot.phase, Phase::Serving(_));
            let result = if is_installed { StepResult::Done(Received::Whole) } else { StepResult::Stale };
            return unchanged(Answer::Install(result));
        }
        slot.add_part(shard, num, part, self.bugs)
    }

    /// Deletes a frozen shard.
    pub(super) fn delete(&mut self, delete: &Delete) -> Effects {
        let &Delete { shard, num } = delete;
        let Some(slot) = self.slots.get_mut(shard) else {
            return unchanged(Answer::Delete(StepResult::Never));
        };
        if let Some(wrong) = bugs::delete(self.bugs, slot, delete) {
            return wrong;
        }
        let result = match slot.phase {
            _ if num < slot.num => StepResult::Stale,
            Phase::Frozen(_) if num == slot.num => {
                slot.phase = Phase::Absent;
                let seen = vec![Effect::Deleted { shard, num }];
                return Effects { seen, answer: Answer::Delete(StepResult::Done(())) };
            }
            Phase::Absent if num == slot.num => StepResult::Done(()),
            Phase::Absent | Phase::Frozen(_) | Phase::Serving(_) => StepResult::Never,
        };
        unchanged(Answer::Delete(result))
    }

    /// Adopts the next configuration, if the current one has been carried out. Freezes the shards that other groups are to
    /// serve, and creates those that no group has had. The remaining ones arrive by [`Install`], and may have arrived before.
    pub(super) fn adopt(&mut self, config: Config) -> Effects {
        if !self.may_adopt(&config) {
            return unchanged(Answer::Adopt(false));
        }
        let mut seen = vec![Effect::Adopted { num: config.num }];
        let origins = bugs::origins(self.bugs, &self.config).unwrap_or(&config.origins);
        for (shard, slot) in self.slots.iter_mut().enumerate() {
            seen.extend(slot.adopt(shard, config.num, self.gid, config.shards[shard], origins[shard]));
        }
        self.config = config;
        Effects { seen, answer: Answer::Adopt(true) }
    }

    fn may_adopt(&self, config: &Config) -> bool {
        let is_next = config.num == self.config.num + 1 && config.shards.len() == self.slots.len();
        is_next && (self.is_settled() || self.bugs.has(Bug::AdoptsBeforeSettled))
    }
}

impl Slot {
    /// Returns whether the shard may still be installed for configuration `num`.
    fn accepts(&self, num: Num) -> bool {
        let is_superseded = self.arriving.as_ref().is_some_and(|arriving| num < arriving.num);
        num > self.num && !is_superseded && !matches!(self.phase, Phase::Serving(_))
    }

    fn add_part(&mut self, shard: Shard, num: Num, part: &Part, bugs: Bugs) -> Effects {
        let mut bytes = match self.arriving.take() {
            Some(arriving) if arriving.num == num => arriving.bytes,
            _ => BytesMut::new(),
        };
        let before = bytes.len() as u64;
        if part.from == before || bugs.has(Bug::TakesPartsAsTheyCome) {
            bytes.extend_from_slice(&part.bytes);
        }
        let until = bytes.len() as u64;
        let took = Effect::Took { shard, num, from: part.from, until };
        if until < part.total {
            self.arriving = Some(Arriving { num, bytes });
            let effect = if until > before { took } else { Effect::Nothing };
            let answer = Answer::Install(StepResult::Done(Received::Until(until)));
            return Effects { seen: vec![effect], answer };
        }
        // Groups send nothing else. If one does, all servers ignore it.
        let Ok(content) = decode::<Content>(&bytes) else {
            return unchanged(Answer::Install(StepResult::Never));
        };
        let digest = content.digest();
        *self = Slot::new(num, Phase::Serving(content));
        let took = Some(took).filter(|_| before > 0);
        let seen = took.into_iter().chain([Effect::Installed { shard, num, digest }]).collect();
        Effects { seen, answer: Answer::Install(StepResult::Done(Received::Whole)) }
    }

    /// Changes the shard for a new configuration, in which group `owner` serves it and group `origin` has its content.
    fn adopt(&mut self, shard: Shard, num: Num, gid: Gid, owner: Gid, origin: Gid) -> Option<Effect> {
        if self.num >= num {
            return None;
        }
        let (phase, effect) = match std::mem::replace(&mut self.phase, Phase::Absent) {
            Phase::Absent if owner == gid && origin == 0 => {
                (Phase::Serving(Content::default()), Some(Effect::Born { shard, num }))
            }
            Phase::Frozen(content) if owner == gid => {
                let digest = content.digest();
                (Phase::Serving(content), Some(Effect::Installed { shard, num, digest }))
            }
            // The group has kept the shard while no group served it. It moves for this configuration.
            Phase::Frozen(content) => {
                let digest = content.digest();
                (Phase::Frozen(content), Some(Effect::Froze { shard, num, digest }))
            }
            Phase::Serving(content) if owner != gid => {
                let digest = content.digest();
                (Phase::Frozen(content), Some(Effect::Froze { shard, num, digest }))
            }
            same => (same, None),
        };
        self.phase = phase;
        if effect.is_some() {
            self.num = num;
            self.arriving = self.arriving.take().filter(|arriving| arriving.num > num);
        }
        effect
    }
}

/// Returns the effects of a command that changed nothing.
pub(crate) fn unchanged(answer: Answer) -> Effects {
    Effects { seen: vec![Effect::Nothing], answer }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Change, RequestId, Write};
    use crate::protocol::{Command, Limits};

    const LIMITS: Limits = Limits { clerks: 8, bytes: 1000, part: 10 };

    fn install(group: &mut Group, num: Num, part: &Part) -> StepResult<Received> {
        match group.install(&Install { shard: 0, num, part: part.clone() }).answer {
            Answer::Install(moved) => moved,
            other => panic!("{other:?}"),
        }
    }

    /// Returns a group with a shard that is frozen for configuration 2, an empty group, and all parts of the
    /// shard.
    fn before(bugs: Bugs) -> (Group, Group, Vec<Part>) {
        let mut one = Group::founder(1, 1, LIMITS, bugs);
        let change = Change::Set("what takes several parts".into());
        let by = RequestId { clerk: 1, number: 1 };
        _ = one.apply(Command::Write(Write { key: "k".into(), change, by, after: Some(0) }));
        _ = one.freeze(&Freeze { shard: 0, num: 2, from: 0 });
        let mut parts = vec![one.frozen(0, 2, 0).unwrap()];
        while let Some(last) = parts.last()
            && last.from + (last.bytes.len() as u64) < last.total
        {
            parts.push(one.frozen(0, 2, last.from + last.bytes.len() as u64).unwrap());
        }
        assert!(parts.len() > 3, "{parts:?}");
        (one, Group::new(2, 1, LIMITS, bugs), parts)
    }

    #[test]
    fn repeated_and_late_parts_make_the_whole_shard() {
        let (one, mut two, parts) = before(Bugs::NONE);
        let until = |parts: usize| StepResult::Done(Received::Until(10 * parts as u64));
        assert_eq!(install(&mut two, 2, &parts[1]), until(0), "the first part is missing");
        assert_eq!(install(&mut two, 2, &parts[0]), until(1));
        assert_eq!(install(&mut two, 2, &parts[0]), until(1), "a copy");
        // A restored server continues where the group is.
        let (slots, config) = two.save();
        let saved = (slots.into_owned(), config.clone());
        let mut restored = Group::new(2, 1, LIMITS, Bugs::NONE);
        restored.load(saved);
        assert_eq!(restored.digest(), two.digest());
        assert!(!restored.serves(0));
        for (part, count) in parts[1..].iter().zip(2..) {
            let whole = count == parts.len();
            let taken = if whole { StepResult::Done(Received::Whole) } else { until(count) };
            assert_eq!(install(&mut restored, 2, part), taken);
            assert_eq!(restored.serves(0), whole);
        }
        let Phase::Frozen(content) = &one.slot(0).unwrap().phase else { panic!() };
        assert_eq!(restored.serving(0), Some(content));
        assert_eq!(restored.slot(0).unwrap().arriving, None);
        assert_eq!(install(&mut restored, 2, &parts[0]), StepResult::Done(Received::Whole), "a late copy");
    }

    #[test]
    fn parts_for_an_older_configuration_change_nothing() {
        let (_, mut two, parts) = before(Bugs::NONE);
        _ = install(&mut two, 2, &parts[0]);
        assert_eq!(install(&mut two, 4, &parts[0]), StepResult::Done(Received::Until(10)), "starts again");
        assert_eq!(install(&mut two, 2, &parts[1]), StepResult::Stale);
        assert_eq!(install(&mut two, 4, &parts[1]), StepResult::Done(Received::Until(20)));
    }

    #[test]
    fn planted_bugs_accept_lose_and_enlarge_parts() {
        let (_, mut two, parts) = before(Bugs::only(Bug::TakesPartsAsTheyCome));
        _ = install(&mut two, 2, &parts[0]);
        assert_eq!(install(&mut two, 2, &parts[0]), StepResult::Done(Received::Until(20)));
        let (_, mut two, parts) = before(Bugs::only(Bug::SnapshotForgetsParts));
        _ = install(&mut two, 2, &parts[0]);
        assert!(two.save().0.iter().all(|slot| slot.arriving.is_none()));
        let (one, ..) = before(Bugs::NONE);
        let one = Group { limits: bugs::limits(Bugs::only(Bug::MovesInOnePiece), LIMITS), ..one };
        let part = one.frozen(0, 2, 0).unwrap();
        assert_eq!(part.bytes.len() as u64, part.total);
    }
}
