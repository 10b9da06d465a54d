//! Measures how soon campaigns catch the planted bugs: `cargo xtask bugs` does so for the manual's
//! pages on the systems, and `cargo xtask bug-table` compares the schedules.

mod journal;
mod measure;
mod pages;
mod schedules;

use std::path::Path;

use serde_json::Value;

use crate::{median, program};
pub(crate) use pages::Bugs;
pub(crate) use schedules::BugTable;

/// Campaign `n` starts at seed `n * SEED_DISTANCE`, so that campaigns use different seeds.
const SEED_DISTANCE: u64 = 1_000_000;

/// Runs `stormglass bugs` with the seeds of campaign `number`, and returns a result for each bug.
fn run_campaign(program: &Path, number: u64, arguments: &[&str]) -> Result<Vec<Value>, String> {
    let from = (number * SEED_DISTANCE).to_string();
    let line = [&["bugs", "--json", "--timeout", "120s", "--from", &from], arguments].concat();
    match program::json(program, &line)? {
        Value::Array(results) => Ok(results),
        other => Err(format!("{}: expected a list, got {other}", line.join(" "))),
    }
}

/// Returns the median cost of catching a bug, or `None` if at least half of the campaigns missed it.
fn median_cost(costs: impl Iterator<Item = Option<f64>>) -> Option<f64> {
    let costs = Vec::from_iter(costs.map(|cost| cost.unwrap_or(f64::INFINITY)));
    (!costs.is_empty()).then(|| median(costs)).filter(|median| median.is_finite())
}
