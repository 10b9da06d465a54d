//! `cargo xtask swim-detection`: how soon and how surely failures are detected, beside the papers' formulas.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/swim.md`: detection times and mistakes of SWIM and of heartbeats, beside the papers' formulas
#[derive(clap::Args)]
pub(crate) struct SwimDetection {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const DETECTION: &str = "# Failure detection\n\n\
    Written by `cargo xtask swim-detection`.\n\n\
    ## Time until a failure is noticed\n\n\
    In each period a SWIM member pings one other. The table has the mean number of periods after a failure until any \
    member has noticed it, in 300 runs. With n members that probe at random it is 1 / (1 − (1 − 1/(n − 1))^(n − 1)), which \
    approaches e / (e − 1) = 1.58 (Das, Gupta and Motivala, 2002, section 3.1). The load of each member is the same at any n.\n\n\
    | members | periods | formula |\n| ---: | ---: | ---: |\n";

const LOSS: &str = "\n## Live members that do not seem to answer\n\n\
    The share of probes without an answer while no member fails, by the loss of messages and the number k of members that repeat a \
    ping; in brackets the formula of section 3.1, (1 − q²)(1 − q⁴)^k, where q is the share of messages that arrive. Each such \
    member is suspected, and has time to refute that.\n\n\
    | loss | k = 0 | k = 1 | k = 3 |\n| ---: | ---: | ---: | ---: |\n";

const HEARTBEATS: &str = "\n## Heartbeats\n\n\
    Two processes send heartbeats every second, which are late by 50 ms on average, exponentially distributed. φ accrual \
    suspects a silent process when the next heartbeat would have come earlier with a probability of 1 − 10^−φ (Hayashibara et al., \
    2004), if the delays were normally distributed. They are not here, so high values of φ promise too much.\n\n\
    | rule | suspected before a heartbeat | promised | failure noticed after |\n| --- | ---: | ---: | ---: |\n";

impl SwimDetection {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "swim")?;
        let page = page(&output).ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/swim.md"), &page)?;
        println!("docs/systems/swim.md");
        Ok(())
    }
}

/// Returns the page for what the experiment has printed.
fn page(output: &str) -> Option<String> {
    let [mut detection, mut loss, mut heartbeats] = [DETECTION, LOSS, HEARTBEATS].map(str::to_owned);
    for line in output.lines() {
        let (kind, row) = line.split_once(' ')?;
        match kind {
            "DETECTION" => detection += &detection_row(row)?,
            "LOSS" => loss += &loss_row(row)?,
            "HEARTBEATS" => heartbeats += &heartbeats_row(row)?,
            _ => return None,
        }
    }
    let is_complete = !output.is_empty();
    is_complete.then(|| detection + &loss + &heartbeats)
}

fn numbers(row: &str) -> Option<Vec<f64>> {
    row.split(' ').map(|number| number.parse().ok()).collect()
}

fn detection_row(row: &str) -> Option<String> {
    let [members, periods] = numbers(row)?[..] else { return None };
    let others = members - 1.0;
    let formula = 1.0 / (1.0 - (1.0 - 1.0 / others).powf(others));
    Some(format!("| {members} | {periods:.2} | {formula:.2} |\n"))
}

fn loss_row(row: &str) -> Option<String> {
    let [loss, shares @ ..] = &numbers(row)?[..] else { return None };
    let arrives: f64 = 1.0 - loss / 100.0;
    let cell = |(share, helpers): (&f64, i32)| {
        let formula = (1.0 - arrives.powi(2)) * (1.0 - arrives.powi(4)).powi(helpers);
        format!(" {:.3} % ({:.3} %) |", share * 100.0, formula * 100.0)
    };
    let cells: String = shares.iter().zip([0, 1, 3]).map(cell).collect();
    Some(format!("| {loss} % |{cells}\n"))
}

fn heartbeats_row(row: &str) -> Option<String> {
    let (rule, measured) = row.split_once(' ')?;
    let [mistakes, delay] = numbers(measured)?[..] else { return None };
    let (rule, promised) = match rule.strip_prefix("φ=") {
        Some(phi) => (format!("φ = {phi}"), format!("{} %", 100.0 / 10_f64.powi(phi.parse().ok()?))),
        None => (format!("{} ms", rule.strip_suffix("ms")?), String::new()),
    };
    Some(format!("| {rule} | {:.2} % | {promised} | {delay:.0} ms |\n", mistakes * 100.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_stand_beside_the_formulas() {
        assert_eq!(detection_row("8 1.5").unwrap(), "| 8 | 1.50 | 1.51 |\n");
        let row = "| 10 % | 19.000 % (19.000 %) | 6.500 % (6.534 %) | 0.800 % (0.773 %) |\n";
        assert_eq!(loss_row("10 0.19 0.065 0.008").unwrap(), row);
        assert_eq!(heartbeats_row("φ=2 0.0185 1200").unwrap(), "| φ = 2 | 1.85 % | 1 % | 1200 ms |\n");
        assert_eq!(heartbeats_row("1500ms 0 1400").unwrap(), "| 1500 ms | 0.00 % |  | 1400 ms |\n");
        assert_eq!(page(""), None);
        assert_eq!(page("HELLO 1"), None);
    }
}
