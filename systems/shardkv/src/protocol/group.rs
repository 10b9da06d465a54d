//! The replicated state of a group: the shards that it serves or keeps.

use std::borrow::Cow;
use std::hash::{Hash, Hasher};

use bytes::BytesMut;
use rustc_hash::FxHasher;
use serde::{Deserialize, Serialize};

use super::balance::shard_of;
use super::content::{Limits, Outcome};
use super::moves::unchanged;
use crate::bugs::{self, Bug, Bugs};
use crate::message::{
    Config, Content, ControllerId, Delete, Freeze, Get, GetReply, Gid, Install, NotServed, Num, Part,
    Received, RequestId, Shard, StepResult, Version, Write, WriteReply,
};

/// A command in a group's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// See [`Write`].
    Write(Write),
    /// See [`Get`]; for reads that go through the log.
    Get(Get),
    /// See [`Freeze`].
    Freeze(Freeze),
    /// See [`Install`].
    Install(Install),
    /// See [`Delete`].
    Delete(Delete),
    /// Adopts the next configuration (only in groups that follow a controller).
    Adopt(Config),
    /// Binds the group to a controller, unless it already has one.
    Follow(ControllerId),
}

/// What a group has of a shard.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// Nothing.
    Absent,
    /// The content. The group serves the shard.
    Serving(Content),
    /// The content, until another group has it. This group no longer serves the shard.
    Frozen(Content),
}

/// A shard in the state of a group.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Slot {
    /// The latest configuration for which the shard has moved here.
    pub num: Num,
    /// What the group has of it.
    pub phase: Phase,
    /// The parts received for a later configuration. A shard that comes back may still be frozen here.
    pub arriving: Option<Arriving>,
}

/// The received beginning of a shard's content.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Arriving {
    /// The configuration for which the shard moves.
    pub num: Num,
    /// The bytes received so far.
    pub bytes: BytesMut,
}

impl Slot {
    /// Creates the entry of a shard that has been in this phase since configuration `num`.
    pub(super) fn new(num: Num, phase: Phase) -> Slot {
        Slot { num, phase, arriving: None }
    }
}

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// To a [`Write`].
    Write(WriteReply),
    /// To a [`Get`].
    Get(GetReply),
    /// To a [`Freeze`].
    Freeze(StepResult<Part>),
    /// To an [`Install`].
    Install(StepResult<Received>),
    /// To a [`Delete`].
    Delete(StepResult<()>),
    /// To [`Command::Adopt`]: whether the group has adopted the configuration.
    Adopt(bool),
    /// To [`Command::Follow`]: whether that is the group's controller.
    Follow(bool),
}

/// One effect of a command, for the observer.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Effect {
    /// A write changed a key.
    Wrote {
        /// The shard.
        shard: Shard,
        /// The latest configuration for which the shard has moved here.
        num: Num,
        /// The key.
        key: String,
        /// The new version of the key.
        version: Version,
        /// The identity of the write.
        by: RequestId,
    },
    /// A request was answered without a change.
    Looked {
        /// The shard.
        shard: Shard,
        /// The latest configuration for which the shard has moved here.
        num: Num,
    },
    /// The command changed nothing: the group does not serve the shard, or the step was taken before.
    Nothing,
    /// The group serves a new, empty shard.
    Born {
        /// The shard.
        shard: Shard,
        /// The configuration that created the shard.
        num: Num,
    },
    /// A shard was frozen.
    Froze {
        /// The shard.
        shard: Shard,
        /// The configuration for which the shard moves.
        num: Num,
        /// The hash of the content, see [`Content::digest`].
        digest: u64,
    },
    /// A part of a shard arrived that consists of several.
    Took {
        /// The shard.
        shard: Shard,
        /// The configuration for which the shard moves.
        num: Num,
        /// The offset of the part.
        from: u64,
        /// The offset of the next part.
        until: u64,
    },
    /// A shard was installed. The group serves it.
    Installed {
        /// The shard.
        shard: Shard,
        /// The configuration for which the shard has moved.
        num: Num,
        /// The hash of the content, see [`Content::digest`].
        digest: u64,
    },
    /// A frozen shard was deleted.
    Deleted {
        /// The shard.
        shard: Shard,
        /// The configuration for which the shard has moved.
        num: Num,
    },
    /// The group adopted a configuration.
    Adopted {
        /// The number of the configuration.
        num: Num,
    },
}

/// The effects of a command, in the order in which the server must carry them out.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a caller waits for the answer"]
pub struct Effects {
    /// Events for the observer.
    pub seen: Vec<Effect>,
    /// The answer to the caller.
    pub answer: Answer,
}

/// The replicated state of a group.
#[derive(Debug, Clone)]
pub struct Group {
    pub(crate) gid: Gid,
    pub(crate) slots: Vec<Slot>,
    /// The configuration that the group follows; number 0 if it follows none, because controllers move its
    /// shards.
    pub(crate) config: Config,
    /// The only controller from which the group takes configurations.
    pub(crate) controller: Option<ControllerId>,
    pub(super) limits: Limits,
    pub(crate) bugs: Bugs,
}

impl Group {
    /// Creates a group without shards.
    pub fn new(gid: Gid, shards: usize, limits: Limits, bugs: Bugs) -> Self {
        let (slots, limits) = (vec![Slot::new(0, Phase::Absent); shards], bugs::limits(bugs, limits));
        Group { gid, slots, config: Config::empty(shards), controller: None, limits, bugs }
    }

    /// Creates the first group, which serves all shards since configuration 1.
    pub fn founder(gid: Gid, shards: usize, limits: Limits, bugs: Bugs) -> Self {
        let mut group = Self::new(gid, shards, limits, bugs);
        group.slots.fill(Slot::new(1, Phase::Serving(Content::default())));
        group
    }

    /// Returns the state of a shard.
    pub fn slot(&self, shard: Shard) -> Option<&Slot> {
        self.slots.get(shard)
    }

    /// Returns the content of a shard that the group serves.
    pub fn serving(&self, shard: Shard) -> Option<&Content> {
        match self.slot(shard) {
            Some(Slot { phase: Phase::Serving(content), .. }) => Some(content),
            _ => None,
        }
    }

    /// Returns the shards that the group serves.
    pub fn served(&self) -> Vec<Shard> {
        (0..self.slots.len()).filter(|shard| self.serving(*shard).is_some()).collect()
    }

    /// Executes a command.
    pub fn apply(&mut self, command: Command) -> Effects {
        match command {
            Command::Write(write) => self.write(&write),
            Command::Get(get) => {
                let shard = shard_of(&get.key, self.slots.len());
                let answer = self.get(&get);
                let seen = if answer.is_ok() {
                    Effect::Looked { shard, num: self.slots[shard].num }
                } else {
                    Effect::Nothing
                };
                Effects { seen: vec![seen], answer: Answer::Get(answer) }
            }
            Command::Freeze(freeze) => self.freeze(&freeze),
            Command::Install(install) => self.install(&install),
            Command::Delete(delete) => self.delete(&delete),
            Command::Adopt(config) => self.adopt(config),
            Command::Follow(id) => {
                let is_own = self.controller.get_or_insert_with(|| id.clone()).is_same(&id);
                unchanged(Answer::Follow(is_own))
            }
        }
    }

    /// Reads a key.
    ///
    /// # Errors
    /// Returns [`NotServed::WrongGroup`] if the group does not serve the key.
    pub fn get(&self, get: &Get) -> GetReply {
        let shard = shard_of(&get.key, self.slots.len());
        match &self.slots[shard].phase {
            Phase::Serving(content) if self.serves(shard) => Ok(content.data.get(&get.key).cloned()),
            Phase::Frozen(content) if self.bugs.has(Bug::FrozenAnswersGets) => {
                Ok(content.data.get(&get.key).cloned())
            }
            _ => Err(NotServed::WrongGroup),
        }
    }

    /// Returns whether the group serves a shard.
    pub fn serves(&self, shard: Shard) -> bool {
        let Some(slot) = self.slots.get(shard) else { return false };
        matches!(slot.phase, Phase::Serving(_)) && !bugs::withholds(self, slot, shard)
    }

    fn write(&mut self, write: &Write) -> Effects {
        let shard = shard_of(&write.key, self.slots.len());
        let serves = self.serves(shard);
        let slot = &mut self.slots[shard];
        let content = match &mut slot.phase {
            Phase::Serving(content) if serves => content,
            Phase::Frozen(content) if bugs::writes_to_frozen(self.bugs) => content,
            _ => return unchanged(Answer::Write(Err(NotServed::WrongGroup))),
        };
        let outcome = content.write(write, self.limits, self.bugs);
        let num = slot.num;
        let seen = match outcome {
            Outcome::Installed(version) => {
                Effect::Wrote { shard, num, key: write.key.clone(), version, by: write.by }
            }
            Outcome::Rejected(_) | Outcome::Repeated(_) => Effect::Looked { shard, num },
            Outcome::Old | Outcome::Forgotten(_) => Effect::Nothing,
        };
        Effects { seen: vec![seen], answer: Answer::Write(outcome.answer()) }
    }

    /// Returns the content of a snapshot.
    pub fn save(&self) -> (Cow<'_, [Slot]>, &Config) {
        let slots = bugs::save(self.bugs, &self.slots).map_or(Cow::Borrowed(&self.slots[..]), Cow::Owned);
        (slots, &self.config)
    }

    /// Returns a hash of the whole state, including what a snapshot may lack.
    pub fn digest(&self) -> u64 {
        let mut hasher = FxHasher::default();
        (&self.slots, &self.config, &self.controller).hash(&mut hasher);
        hasher.finish()
    }

    /// Replaces the state by what [`save`](Group::save) has returned.
    pub fn load(&mut self, (slots, config): (Vec<Slot>, Config)) {
        (self.slots, self.config) = (slots, config);
    }
}
