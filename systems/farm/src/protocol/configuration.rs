//! The next configuration after machines have failed or come (section 5.2, steps 2 to 4).

use std::collections::BTreeMap;

use crate::bugs::{Bug, Bugs};
use crate::message::{Configuration, Probed, Region, Replica};

/// Returns the configuration with the machines that have answered a probe. `None` if they are too few, or if a region would
/// have no replica with all objects.
///
/// `machines` is the number of all machines that there can be, and `wanted` that of regions and of the replicas of each.
pub fn next_configuration(
    current: &Configuration,
    manager: u32,
    answers: &BTreeMap<u32, Probed>,
    machines: usize,
    (regions, replicas): (u32, usize),
    bugs: Bugs,
) -> Option<Configuration> {
    let id = current.id + 1;
    let known = current.machines.keys().filter(|machine| answers.contains_key(machine)).count();
    // The larger part of a partitioned network goes on, also when a part of its machines are to become members again. Safety
    // does not depend on it.
    let is_majority = current.is_formed && 2 * known > current.machines.len();
    if !is_majority && 2 * answers.len() < machines {
        return None;
    }
    let mut next = Configuration {
        id,
        machines: answers.iter().map(|(machine, probed)| (*machine, probed.boot)).collect(),
        manager,
        regions: Vec::new(),
        is_formed: true,
    };
    let has = |region: usize, replica: &Replica| {
        let probed = answers.get(&replica.machine)?.regions.get(&(region as Region))?;
        (probed.0 == replica.since).then_some(probed.1)
    };
    let is_known = |(region, all): (usize, &Vec<Replica>)| all.iter().all(|one| has(region, one).is_some());
    if !current.is_formed && (current.regions.is_empty() || !current.regions.iter().enumerate().all(is_known))
    {
        next.is_formed = false;
        next.regions = vec![Vec::new(); regions as usize];
        add_replicas(&mut next, replicas);
        return Some(next);
    }
    for (region, before) in current.regions.iter().enumerate() {
        let mut after: Vec<Replica> =
            before.iter().filter(|one| has(region, one).is_some()).copied().collect();
        // Stable: the primary stays if it can.
        after.sort_by_key(|one| has(region, one) != Some(true) && !bugs.has(Bug::PromotesIncomplete));
        has(region, after.first()?)
            .filter(|is_complete| *is_complete || bugs.has(Bug::PromotesIncomplete))?;
        next.regions.push(after);
    }
    add_replicas(&mut next, replicas);
    Some(next)
}

/// Gives each region so many replicas, if there are enough machines. Each new one goes to the machine that has the fewest.
fn add_replicas(next: &mut Configuration, replicas: usize) {
    for count in 0..replicas.min(next.machines.len()) {
        for region in 0..next.regions.len() {
            if next.regions[region].len() > count {
                continue;
            }
            let load = |machine: &u32| {
                next.regions.iter().flatten().filter(|replica| replica.machine == *machine).count()
            };
            let is_free =
                |machine: &u32| next.regions[region].iter().all(|replica| replica.machine != *machine);
            let free = next.machines.keys().copied().filter(is_free);
            let machine = free.min_by_key(load);
            next.regions[region].extend(machine.map(|machine| Replica { machine, since: next.id }));
        }
    }
}
