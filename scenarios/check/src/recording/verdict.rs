//! Finds the evidence that a recording lacks for a pass.

use stormglass_harness::cluster::PartialOutages;
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::history::{Completeness, ReadCoverage};

use super::{End, Recording};

pub(super) const UNFINISHED: &str =
    "the recording was stopped before the end of its final reads, so writes may have been lost";

impl Recording {
    /// Returns the names of the adapters that should have completed their final reads, but have not.
    fn unfinished(&self) -> impl Iterator<Item = &str> {
        let is_unfinished =
            |index: &usize| self.needs_read_back(*index) && !self.adapters[*index].has_read_back;
        (0..self.adapters.len()).filter(is_unfinished).map(|index| self.setup.adapters[index].client.as_str())
    }

    /// Returns what the latest round of final reads must show, or `None` if no adapter has completed it.
    pub(super) fn replicas(&self) -> Option<Completeness> {
        let is_complete = self.adapters.iter().any(|it| it.has_read_back);
        is_complete.then(|| self.unfinished().next().map_or(Completeness::Settled, |_| Completeness::MayLag))
    }

    pub(super) fn is_complete(&self) -> bool {
        matches!(self.end, Some(End::Completed)) && self.replicas().is_some()
    }

    /// Returns the addresses that have never answered, although the story does not expect that.
    fn silent(&self) -> Vec<String> {
        self.outcomes().into_iter().filter(|it| it.answered == 0 && !it.idle).map(|it| it.address).collect()
    }

    fn describe_silent(&self) -> String {
        format!(
            "{} never answered; if that is expected, give the node `idle = true` in the story",
            self.silent().join(" and ")
        )
    }

    /// Describes the evidence that is missing for a pass.
    pub(super) fn gap(&self) -> Option<String> {
        let outcomes = self.outcomes();
        // A few silent servers may be standbys.
        let may_be_standbys =
            self.setup.partial_outages != PartialOutages::Fail && 2 * self.silent().len() <= outcomes.len();
        Some(match &self.end {
            None => UNFINISHED.to_owned(),
            Some(End::NeverStarted { client }) => {
                format!("the adapter {client} exited at every start, before its first answer")
            }
            _ if self.death.is_some() => self.death.as_ref()?.summary(),
            _ if outcomes.iter().all(|it| it.answered == 0) => {
                "no operation was answered: is the cluster reachable?".to_owned()
            }
            _ if !may_be_standbys && !self.silent().is_empty() => self.describe_silent(),
            _ if self.setup.has_state && ReadCoverage::of(&self.operations).acknowledged == 0 => {
                "no write was acknowledged".to_owned()
            }
            _ if self.replicas().is_none() => {
                "no adapter completed its final reads, so writes may have been lost".to_owned()
            }
            _ => return self.outage(),
        })
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        let unfinished = self.unfinished().filter(|_| self.is_complete());
        let unfinished = unfinished.map(|client| Remark::FinalReadsUnfinished { client }.to_string());
        let has_standby = !self.silent().is_empty() && self.gap().is_none();
        let (what, declaration) =
            (&format!("{} never answered", self.silent().join(" and ")), "give its [[node]] `idle = true`");
        self.warnings()
            .chain(has_standby.then(|| format!("warning: {}", Remark::NotStrict { what, declaration })))
            .chain(unfinished)
            .chain(self.setup.unused.iter().map(|address| Remark::AddressUnused { address }.to_string()))
            .collect()
    }
}
