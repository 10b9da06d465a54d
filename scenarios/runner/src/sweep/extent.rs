//! Says which sites a sweep has tried, and which trials have failed.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{SWEPT_KINDS, SiteTrial};
use crate::outcome::Failure;
use crate::support::counted;
use crate::weather::Kind;

/// How far a sweep has come.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SweepExtent {
    /// The number of sites at which all trials have run, and their faults have struck.
    pub tried: usize,
    /// The number of all sites.
    pub total: usize,
    /// The names of the other sites.
    pub untried: Vec<String>,
    /// The trials that have each failure, by its key and by their positions.
    #[serde(skip)]
    pub failed: BTreeMap<String, BTreeMap<usize, SiteTrial>>,
}

impl SweepExtent {
    pub fn summary(&self) -> String {
        format!("{} of {} tried", self.tried, counted(self.total as u64, "site"))
    }

    /// Returns a line for each kind of fault that has caused a failure, with its first place.
    pub fn causes(&self, failure: &Failure) -> Vec<String> {
        let trials = || self.failed.get(&failure.key()).into_iter().flat_map(BTreeMap::values);
        let line = |kind: Kind| {
            let of_kind = || trials().filter(|trial| trial.kind == kind);
            let (first, count) = (of_kind().next()?, of_kind().count() as u64);
            let lead = if count > 1 { ", such as one" } else { "" };
            Some(format!("by {}{lead} {}", counted(count, kind.name().noun), first.place()))
        };
        SWEPT_KINDS.into_iter().filter_map(line).collect()
    }

    /// Returns why the sweep cannot pass, whatever its trials have shown.
    pub fn obstacle(&self) -> Option<String> {
        let (first, count) = (self.untried.first()?, self.untried.len() as u64);
        Some(format!("{} not tried in full, such as `{first}`", counted(count, "site")))
    }
}
