//! Renders the table of planted bugs in `docs/evaluation/known-bugs.md`. Each protocol has one row each for its tuning bugs,
//! its held-out bugs and its correct servers.

use std::collections::BTreeMap;

use super::bug::{Protocol, Set};
use super::statistics::Sample;

const HEAD: &str = "| server | set | bugs found | failing runs | percentage | failures per CPU minute |\n\
                    | --- | --- | ---: | ---: | ---: | ---: |\n";

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    pub(super) protocol: Protocol,
    pub(super) set: Set,
}

/// Returns a Markdown table with one row per group. Each sample is the result of one bug's campaign.
pub(super) fn render(groups: &BTreeMap<Group, Vec<Sample>>) -> String {
    groups.iter().fold(HEAD.to_owned(), |table, (group, samples)| table + &group.row(samples))
}

impl Group {
    fn row(&self, samples: &[Sample]) -> String {
        let server = match self.protocol {
            Protocol::Raft => "Raft",
            Protocol::Zab => "ZAB",
            Protocol::Paxos => "Multi-Paxos",
            Protocol::Chain => "chain replication",
        };
        let found = samples.iter().filter(|sample| sample.failures > 0).count();
        let bugs = match self.set {
            Set::Tuning => format!("tuning | {found} of {}", samples.len()),
            Set::HeldOut => format!("held out | {found} of {}", samples.len()),
            Set::Controls => "controls |".to_owned(),
        };
        let total = Sample::pooled(samples);
        let percentage = total.percentage().unwrap_or_default();
        let per_minute = 60.0 * total.failures as f64 / total.seconds;
        format!("| {server} | {bugs} | {total} | {percentage} | {per_minute:.1} |\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_pools_the_campaigns_of_its_bugs() {
        let sample = |failures, runs| Sample { failures, runs, seconds: 60.0 };
        let groups = BTreeMap::from([
            (Group { protocol: Protocol::Zab, set: Set::Controls }, vec![sample(0, 100)]),
            (Group { protocol: Protocol::Raft, set: Set::HeldOut }, vec![sample(23, 300), sample(0, 62)]),
        ]);
        let rows = "| Raft | held out | 1 of 2 | 23 of 362 | 6.4 (4.3 to 9.4) | 11.5 |\n\
                    | ZAB | controls | | 0 of 100 | 0.0 (0.0 to 3.7) | 0.0 |\n";
        assert_eq!(render(&groups), [HEAD, rows].concat());
        assert_eq!(sample(0, 0).percentage(), None);
    }
}
