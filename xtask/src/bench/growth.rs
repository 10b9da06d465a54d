//! `cargo xtask bench growth`: the speed of the checker by the length of the history.

use std::path::Path;

use super::{benchmark, result_line};
use crate::{median, page};

/// Measures how speed and memory of the checker depend on the length of a history of ten clients
#[derive(clap::Args)]
pub(super) struct Growth {
    /// The number of runs for each history, of which the median counts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The longest history has 10 to the power of this many operations
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(3..=8))]
    to: u32,
    /// Only these models
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Write the table to docs/evaluation/performance.md, with this text as the description of the host
    #[arg(long, value_name = "TEXT", conflicts_with = "only")]
    write: Option<String>,
}

/// The models, and the keys of their histories.
const MODELS: [(&str, &str); 6] = [
    ("register", "one key"),
    ("kv", "1,000 operations per key"),
    ("versioned-kv", "1,000 operations per key"),
    ("append", "100 operations per key"),
    ("queue", "one key"),
    ("lock", "one key"),
];

/// Millions of operations per second, and bytes per operation.
type Point = (f64, f64);

impl Growth {
    pub(super) fn run(&self) -> Result<(), String> {
        let ours = benchmark("stormglass-checker", "judging")?;
        let powers: String = (3..=self.to).map(|power| format!(" 10^{power} |")).collect();
        let mut table = format!("| |{powers} bytes per operation |\n|{}\n", "---|".repeat(self.to as usize));
        for (name, keys) in MODELS {
            if !self.only.is_empty() && !self.only.iter().any(|only| only == name) {
                continue;
            }
            let points: Vec<Point> =
                (3..=self.to).map(|power| self.measure(&ours, name, power)).collect::<Result<_, _>>()?;
            let line = row(name, keys, &points);
            println!("{line}");
            table.push_str(&line);
            table.push('\n');
        }
        match &self.write {
            None => Ok(()),
            Some(machine) => {
                page::rewrite("evaluation/performance", "bench growth", &[&format!("{machine}\n\n{table}")])
            }
        }
    }

    fn measure(&self, ours: &Path, model: &str, power: u32) -> Result<Point, String> {
        let operations = 10_u64.pow(power);
        let (mut rates, mut bytes) = (Vec::new(), 0.0_f64);
        // The longest histories take so long that a single run is precise enough.
        let runs = if power >= 7 { 1 } else { self.runs };
        for _ in 0..runs {
            let arguments = ["growth", model, &operations.to_string()];
            let line = result_line(ours, &arguments)?.ok_or_else(|| format!("no history of {model}"))?;
            let number = |key| line.number(key).ok_or_else(|| format!("{model}: no {key}"));
            if line.word("verdict") != Some("1/0/0") {
                return Err(format!("{model} with {operations} operations: {:?}", line.word("verdict")));
            }
            rates.push(number("operations")? / number("cpu_ms")? / 1000.0);
            bytes = bytes.max(number("rss_mb")? * 1024.0 * 1024.0 / number("operations")?);
        }
        Ok((median(rates), bytes))
    }
}

fn row(name: &str, keys: &str, points: &[Point]) -> String {
    let rates: String = points.iter().map(|(rate, _)| format!(" {rate:.1} |")).collect();
    let bytes = points.last().map_or(0.0, |(_, bytes)| *bytes);
    format!("| {name}, {keys} |{rates} {bytes:.0} |")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_row_has_the_memory_of_the_longest_history() {
        let row = super::row("kv", "one key", &[(3.21, 500.0), (4.0, 144.4)]);
        assert_eq!(row, "| kv, one key | 3.2 | 4.0 | 144 |");
    }
}
