//! What the memories of machines must have in common. The observer looks into them.

use stormglass_base::probe::ensure;

use super::{Ghost, Observation};
use crate::message::{Region, Tid, Vote};
use crate::protocol::{Applied, Memory, RegionMemory};

/// F12: a replica at which a transaction took effect does not forget that it is committed.
pub fn effects_are_known(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Applied { machine, applied: Applied { tid, key, .. }, .. } = seen else { return Ok(()) };
    let vote = past.look(*machine, |memory| {
        let region = memory.configuration().region_of(key);
        memory.regions().get(&region).map(|region| region.vote(*tid))
    });
    let is_forgotten = matches!(vote, Some(Vote::Lock | Vote::CommitBackup | Vote::Abort));
    ensure(!is_forgotten, || {
        format!("{tid} has written {key:?} at machine {machine}, which then votes {vote:?}")
    })
}

/// F13: a primary gives access only when all that interrupted transactions may still write is locked.
pub fn open_transactions_are_locked(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Activated { machine, region } = seen else { return Ok(()) };
    let free = past.look(*machine, |memory| free_key(memory, memory.regions().get(region)?));
    ensure(free.is_none(), || format!("machine {machine} opened region {region} without locking {free:?}"))
}

/// Returns an object that is not locked, although an interrupted transaction may still write it.
fn free_key(memory: &Memory, region: &RegionMemory) -> Option<(Tid, String)> {
    let config = memory.configuration().id;
    let open = region
        .transactions()
        .iter()
        .filter(|(tid, logged)| tid.config < config && !(logged.commit_primary || logged.abort));
    let mut written = open.flat_map(|(tid, logged)| logged.updates.iter().map(|update| (*tid, &update.key)));
    let free = written.find(|(_, key)| region.read(key).is_none_or(|found| !found.is_locked));
    free.map(|(tid, key)| (tid, key.clone()))
}

/// F14: before a region votes on interrupted transactions, all its replicas know the same of them.
pub fn replicas_know_the_same(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replicated { machine, region } = seen else { return Ok(()) };
    // Some replicas may have removed what is decided, if the primary has failed and begins again.
    let is_open = |(tid, _): &(Tid, Vote)| past.outcome(*tid).is_none();
    let votes = |machine| {
        let (config, votes) = past.look(machine, |memory| votes(memory, *region))?;
        Some((config, votes.into_iter().filter(is_open).collect::<Vec<_>>()))
    };
    let backups =
        past.look(*machine, |memory| Some(memory.configuration().replicas(*region).collect::<Vec<_>>()));
    let own = votes(*machine);
    let config = |votes: &Option<(u64, Vec<(Tid, Vote)>)>| votes.as_ref().map(|(config, _)| *config);
    for backup in backups.into_iter().flatten() {
        let other = votes(backup);
        // A machine can have the next configuration already.
        ensure(config(&other) != config(&own) || other == own, || {
            format!("region {region}: machine {machine} votes {own:?}, but backup {backup} votes {other:?}")
        })?;
    }
    Ok(())
}

/// Returns the configuration of a machine, and its votes on interrupted transactions.
fn votes(memory: &Memory, region: Region) -> Option<(u64, Vec<(Tid, Vote)>)> {
    let (config, region) = (memory.configuration().id, memory.regions().get(&region)?);
    let interrupted = region.transactions().keys().filter(|tid| tid.config < config);
    Some((config, interrupted.map(|tid| (*tid, region.vote(*tid))).collect()))
}

impl Ghost {
    /// Returns what is wrong if no transaction is in process: all replicas of a region have the same objects, no records and
    /// no locks, and only the primary gives access.
    pub fn unrest(&self) -> Option<String> {
        let configuration = self.configuration();
        let regions = 0..configuration.regions.len() as Region;
        let replicas = |region| configuration.replicas(region).map(move |machine| (region, machine));
        regions.flat_map(replicas).find_map(|(region, machine)| {
            let primary = configuration.primary(region)?;
            let objects = self.look(primary, |memory| Some(all_objects(memory.regions().get(&region)?)));
            let is_right = self.look(machine, |memory| {
                let replica = memory.regions().get(&region)?;
                let is_open = replica.is_active == (machine == primary);
                let is_same = Some(all_objects(replica)) == objects;
                Some(is_open && is_same && replica.is_complete && replica.unfinished() == 0)
            });
            (is_right != Some(true)).then(|| {
                let replica = self.look(machine, |memory| memory.regions().get(&region).cloned());
                format!(
                    "machine {machine} has {replica:?} in region {region}, but its primary has {objects:?}"
                )
            })
        })
    }

    /// Returns the number of messages by which new backups copy their regions, in parts of `block` objects. The last is empty.
    pub fn copies(&self, block: usize) -> usize {
        let configuration = self.configuration();
        let new = (0..).zip(&configuration.regions).flat_map(|(region, replicas)| {
            let new = replicas.iter().filter(|replica| replica.since == configuration.id);
            new.map(move |replica| (region, replica.machine))
        });
        let count = |(region, machine)| {
            let objects =
                self.look(machine, |memory| Some(all_objects(memory.regions().get(&region)?).len()));
            objects.unwrap_or_default().div_ceil(block) + 1
        };
        new.map(count).sum()
    }
}

fn all_objects(region: &RegionMemory) -> Vec<(String, crate::message::Object)> {
    region.objects_after(None, usize::MAX)
}
