//! Plans the trials of a sweep: each site with each fault, except for those that leave the same disk as an earlier one.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::Sort;
use stormglass_sim::activity::DiskOperation;
use stormglass_sim::chance::Overrides;

use super::{SUCCESS, place_of};
use crate::faults::sites::{Side, SiteFault, needs_space};
use crate::outcome::survey::{SiteVisit, Survey, SurveyedSite};
use crate::support::site_stream;
use crate::weather::Kind;

/// The numbers of random disk states that are tried for a power loss: at most sites, at those that change a name, and
/// after the command has succeeded.
const STATES: u64 = 2;
const STATES_AT_NAMES: u64 = 4;
const STATES_AT_SUCCESS: u64 = 8;

/// One fault at one visit of a site.
#[derive(Clone, Debug, PartialEq)]
pub struct SiteTrial {
    pub(super) name: String,
    pub(super) nth: u64,
    pub(super) fault: SiteFault,
    pub(crate) kind: Kind,
}

impl SiteTrial {
    /// Returns whether it only kills the command, which is the easiest fault to repeat by hand.
    pub fn is_crash(&self) -> bool {
        self.kind == Kind::Crashes
    }

    /// Says where its fault strikes.
    pub(crate) fn place(&self) -> String {
        place_of(self.fault, &self.name, &self.name)
    }

    /// Returns the overrides with which the run of the survey gets this fault.
    pub fn overrides(&self) -> Overrides {
        let mut overrides = Overrides::default();
        overrides.set(site_stream(&self.name), self.nth, self.fault.code());
        overrides
    }
}

/// The trials of one site.
#[derive(Clone, Debug)]
pub struct SiteTrials {
    /// The operation and the shape of its path.
    pub name: String,
    /// The trials, of which those of one visit follow each other.
    pub trials: Vec<SiteTrial>,
}

/// What decides the disk that a crash or a power loss leaves. Trials with the same are tried once.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Remains {
    Everything { changes: u64 },
    Synced { syncs: u64, second: u64 },
    Part { changes: u64, syncs: u64, state: u64 },
}

impl Survey {
    /// Returns whether the command has changed no file.
    pub fn is_empty(&self) -> bool {
        self.sites.is_empty()
    }

    /// Returns the trials with these kinds of faults, by site. The success of the command counts as the first site.
    pub fn plan(&self, kinds: &[Kind]) -> Vec<SiteTrials> {
        let at_success = (0..=STATES_AT_SUCCESS).map(|state| SiteTrial {
            name: SUCCESS.to_owned(),
            nth: 0,
            fault: SiteFault::PowerLoss(Side::After, state),
            kind: Kind::PowerLosses,
        });
        let mut plan = vec![SiteTrials { name: SUCCESS.to_owned(), trials: at_success.collect() }];
        let mut tried = BTreeSet::new();
        for site in self.ranked() {
            let trials = site.visits.iter().flat_map(|visit| trials_at(site, *visit, &mut tried));
            plan.push(SiteTrials { name: site.name.clone(), trials: trials.collect() });
        }
        plan.iter_mut().for_each(|site| site.trials.retain(|trial| kinds.contains(&trial.kind)));
        plan
    }

    /// Puts first the sites that commit work, and the rare ones. Sites of one name are spread over the whole order.
    fn ranked(&self) -> Vec<&SurveyedSite> {
        let mut namesakes = BTreeMap::<&str, u64>::new();
        let mut ranked = Vec::new();
        for site in &self.sites {
            let round = *namesakes.entry(&site.name).and_modify(|count| *count += 1).or_default();
            let urgency = match site.operation {
                DiskOperation::Rename => 0,
                DiskOperation::Remove | DiskOperation::Truncate | DiskOperation::Sync => 1,
                DiskOperation::Create | DiskOperation::Write => 2,
            };
            ranked.push(((round, urgency, site.count), site));
        }
        ranked.order_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, site)| site).collect()
    }
}

/// Returns the faults at one visit, the mildest first.
fn trials_at(site: &SurveyedSite, visit: SiteVisit, tried: &mut BTreeSet<Remains>) -> Vec<SiteTrial> {
    let is_sync = site.operation == DiskOperation::Sync;
    let is_of_name = matches!(site.operation, DiskOperation::Rename | DiskOperation::Remove);
    let states = if is_of_name { STATES_AT_NAMES } else { STATES };
    let mut faults = Vec::new();
    for side in [Side::Before, Side::After] {
        let has_happened = side == Side::After;
        let changes = visit.changes + u64::from(has_happened && !is_sync);
        let syncs = visit.syncs + u64::from(has_happened && is_sync);
        let mut outages = vec![(SiteFault::Crash(side), Remains::Everything { changes })];
        // Stores to a mapped file are no changes, so the disk before a sync may differ from all that were tried.
        let may_be_new = is_sync && !has_happened;
        // Before the first change, a power loss has nothing to take.
        if changes > 0 || is_sync {
            outages.push((SiteFault::PowerLoss(side, 0), Remains::Synced { syncs, second: visit.second }));
            let part = |state| (SiteFault::PowerLoss(side, state), Remains::Part { changes, syncs, state });
            outages.extend((1..=states).map(part));
        }
        faults.extend(
            outages
                .into_iter()
                .filter_map(|(fault, remains)| (tried.insert(remains) || may_be_new).then_some(fault)),
        );
    }
    faults.sort_unstable();
    faults.push(SiteFault::Error);
    faults.extend(needs_space(site.operation).then_some(SiteFault::FullDisk));
    let trial = |fault: SiteFault| SiteTrial {
        name: site.name.clone(),
        nth: visit.nth,
        fault,
        kind: fault.kind(site.operation),
    };
    faults.into_iter().map(trial).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rename_comes_first_and_a_crash_between_two_changes_is_tried_once() {
        let site = |operation: DiskOperation, changes, syncs| {
            let first = SiteVisit { changes, syncs, ..SiteVisit::default() };
            SurveyedSite { name: operation.verb().into(), operation, count: 1, visits: vec![first] }
        };
        use DiskOperation::{Create, Rename, Sync, Write};
        let sites = vec![site(Create, 0, 0), site(Write, 1, 0), site(Sync, 2, 0), site(Rename, 2, 1)];
        let plan = Survey { sites }.plan(&[Kind::Crashes]);
        let crashes = Vec::from_iter(plan.iter().map(|site| (&*site.name, site.trials.len())));
        assert_eq!(crashes, [(SUCCESS, 0), ("rename", 2), ("sync", 1), ("create", 2), ("write", 0)]);
    }
}
