//! `cargo xtask bench sim`: speed of the simulator.

use std::collections::BTreeMap;
use std::path::Path;

use super::instructions::row;
use super::{Peer, example, result_line};
use crate::median;

/// The workloads W1 to W6: calls, heartbeats, timers, yields, faults, whole worlds; p1, p2, p1m and p2m with linked processes
#[derive(clap::Args)]
pub(super) struct Sim {
    /// Runs per workload; the median is printed
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Only these workloads: w1, w2, …
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Another program to run in turn with ours. It takes a workload's name and numbers and prints a RESULT line
    #[arg(long, value_name = "NAME=PATH")]
    against: Vec<Peer>,
}

/// A workload: its names for us and for other programs, its size for us, and a smaller size for slower programs.
struct Workload {
    title: &'static str,
    names: [&'static str; 2],
    ours: &'static [&'static str],
    theirs: &'static [&'static str],
}

const WORKLOADS: [Workload; 14] = [
    workload("W1 calls", ["w1"; 2], &["1000000"], &["200000"]),
    workload("W1 datagrams", ["w1d"; 2], &["1000000"], &["200000"]),
    workload("W2 5 nodes", ["w2"; 2], &["5", "3000"], &["5", "600"]),
    workload("W2 100 nodes", ["w2"; 2], &["100", "10"], &["100", "10"]),
    workload("W3 timers", ["w3"; 2], &["10000", "120"], &["10000", "60"]),
    workload("W4 yields", ["w4y"; 2], &["1000", "10000"], &["1000", "1000"]),
    workload("W4 random yields", ["w4r"; 2], &["1000", "10000"], &["1000", "1000"]),
    workload("W4 spawn and join", ["w4s"; 2], &["5000000"], &["1000000"]),
    workload("W4 spawn all", ["w4b"; 2], &["1000000"], &["1000000"]),
    workload("W5 faults", ["w5"; 2], &["5", "3000"], &["5", "600"]),
    workload("W6 worlds", ["w6"; 2], &["50000"], &["5000"]),
    workload("W6 worlds, threads", ["w6t"; 2], &["5000"], &["5000"]),
    workload("W1, linked", ["p1", "w1"], &["40000"], &["40000"]),
    workload("W2, linked", ["p2", "w2"], &["5", "60"], &["5", "60"]),
];

const fn workload(
    title: &'static str,
    names: [&'static str; 2],
    ours: &'static [&'static str],
    theirs: &'static [&'static str],
) -> Workload {
    Workload { title, names, ours, theirs }
}

impl Sim {
    pub(super) fn run(&self) -> Result<(), String> {
        let ours = example("stormglass-sim", "workloads")?;
        let names: String = self.against.iter().map(|peer| format!(" {} | ratio |", peer.name)).collect();
        let rule = "---|---|".repeat(self.against.len());
        let head = format!("| ns per operation | Stormglass |{names}\n|---|---|{rule}\n");
        print!("median of {} runs\n\n{head}", self.runs);
        for workload in &WORKLOADS {
            if self.only.is_empty() || self.only.iter().any(|only| only == workload.names[0]) {
                print!("{}", self.measure(workload, &ours)?);
            }
        }
        Ok(())
    }

    /// Returns one line of the table.
    fn measure(&self, workload: &Workload, ours: &Path) -> Result<String, String> {
        let mut times: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
        let mut checks = BTreeMap::new();
        for _ in 0..self.runs {
            let peers =
                self.against.iter().map(|peer| (peer.path.as_path(), (workload.names[1], workload.theirs)));
            let own = (ours, (workload.names[0], workload.ours));
            for (place, (program, (name, numbers))) in [own].into_iter().chain(peers).enumerate() {
                let Some(result) = result(program, name, numbers)? else { continue };
                times.entry(place).or_default().push(result.nanos);
                let check = checks.entry(place).or_insert_with(|| result.check.clone());
                if *check != result.check {
                    let numbers = numbers.join(" ");
                    return Err(format!("{} {name} {numbers}: two runs differ", program.display()));
                }
            }
        }
        let median = |place| times.get(&place).cloned().map(median);
        let own = median(0).ok_or_else(|| format!("{} has no result", workload.names[0]))?;
        let others: Vec<_> =
            (1..=self.against.len()).map(|place| median(place).map(|other| (other, other / own))).collect();
        Ok(row(workload.title, own, &others))
    }
}

struct Measured {
    nanos: f64,
    check: String,
}

/// Runs a workload once; returns `None` if the program does not have it.
fn result(program: &Path, workload: &str, numbers: &[&str]) -> Result<Option<Measured>, String> {
    let Some(line) = result_line(program, &[&[workload], numbers].concat())? else { return Ok(None) };
    match (line.number("ns_op"), line.word("check")) {
        (Some(nanos), Some(check)) => Ok(Some(Measured { nanos, check: check.to_owned() })),
        _ => Err(format!("{} {workload}: no ns_op and check in its RESULT line", program.display())),
    }
}
