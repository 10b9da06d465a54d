//! The state of a storage group: the partition that it serves, and the part that it has split off.

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::message::{Command, Effect, Item, NotServed, Partition};

/// The state of a storage group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The partition that the group serves; `None` until one is installed.
    pub serving: Option<Partition>,
    /// What was split off and may not have reached its new group.
    pub leaving: Option<Box<Partition>>,
}

/// Returns how many half capacity units a command costs: a transaction twice as much as a single write.
pub fn cost(command: &Command) -> u64 {
    match command {
        Command::Write(_) => 2,
        Command::Prepare(_) => 4,
        _ => 0,
    }
}

impl Command {
    /// Returns the key of the item, if it is a command for one item.
    pub fn key(&self) -> Option<&str> {
        match self {
            Command::Write(request) => Some(&request.write.key),
            Command::Prepare(pending) => Some(&pending.write.key),
            Command::Commit(_, key) | Command::Cancel(_, key) => Some(key),
            Command::Split(_) | Command::Install(_) | Command::Forget(_) => None,
        }
    }
}

impl Replica {
    /// Returns an item of the partition.
    ///
    /// # Errors
    /// If another group serves the key.
    pub fn read(&self, key: &str) -> Result<Item, NotServed> {
        let partition = self.serving.as_ref().filter(|partition| partition.has(key));
        partition.map(|partition| partition.item(key)).ok_or(NotServed::WrongPartition)
    }

    /// Executes a command.
    ///
    /// # Errors
    /// If another group serves the key; nothing was executed.
    pub fn execute(&mut self, command: &Command, bugs: Bugs) -> Result<Effect, NotServed> {
        match command {
            Command::Split(at) if bugs.has(Bug::ServesAfterSplit) => {
                return self.clone().split(at, bugs).map(Effect::Moved);
            }
            Command::Split(at) => return self.split(at, bugs).map(Effect::Moved),
            Command::Install(partition) => {
                // A late copy must not bring back an old state.
                if self.serving.is_none() {
                    self.serving = Some((**partition).clone());
                }
                return Ok(Effect::Moved(None));
            }
            Command::Forget(at) => {
                self.leaving.take_if(|partition| partition.from == *at);
                return Ok(Effect::Moved(None));
            }
            _ => {}
        }
        let key = command.key().unwrap_or_default();
        let partition = self.serving.as_mut().filter(|partition| partition.has(key));
        let partition = partition.ok_or(NotServed::WrongPartition)?;
        partition.lsn += 1;
        Ok(match command {
            Command::Write(request) => Effect::Wrote(partition.write(request, bugs)),
            Command::Prepare(pending) => Effect::Voted(partition.prepare(pending, bugs)),
            Command::Commit(id, key) => Effect::Settled(partition.settle(*id, key, true, bugs)),
            Command::Cancel(id, key) => Effect::Settled(partition.settle(*id, key, false, bugs)),
            Command::Split(_) | Command::Install(_) | Command::Forget(_) => Effect::Moved(None),
        })
    }

    /// Splits off the keys from `at` on, and returns them. Returns `None` if that was done before, and the new group has
    /// them.
    fn split(&mut self, at: &str, bugs: Bugs) -> Result<Option<Box<Partition>>, NotServed> {
        let partition = self.serving.as_mut().ok_or(NotServed::WrongPartition)?;
        if !partition.has(at) {
            return Ok(self.leaving.clone().filter(|partition| partition.from == at));
        }
        let mut upper =
            Partition { from: at.to_owned(), items: partition.items.split_off(at), ..partition.clone() };
        if bugs.has(Bug::SplitLosesPending) {
            upper.items.values_mut().for_each(|item| item.pending = None);
        }
        upper.share *= 2;
        (partition.to, partition.share) = (Some(at.to_owned()), upper.share);
        self.leaving = Some(Box::new(upper));
        Ok(self.leaving.clone())
    }
}
