//! `cargo xtask dynamodb-throttling`: how many requests DynamoDB refuses, with and without global admission control.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/dynamodb.md`: refused requests by the skew of the load, with and without global admission control
#[derive(clap::Args)]
pub(crate) struct DynamodbThrottling {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// The requests in a million that are refused, by what limits the throughput.
#[derive(Debug, PartialEq)]
struct Row {
    /// The exponent of the distribution, in hundredths.
    skew: u64,
    partitions: u64,
    bursts: u64,
    global: u64,
}

const HEAD: &str = "# Throttling with and without global admission control\n\n\
    A table with four partitions gets 70 % of the requests for which it has throughput, but not all items are equally popular: \
    the probability of the item with rank n is proportional to 1 / nˢ. If each partition has a fourth of the throughput, \
    popular ones refuse requests while others are idle. Bursts use what a partition left in the last 300 seconds. Global \
    admission control limits only the whole table. Written by `cargo xtask dynamodb-throttling`.\n\n\
    | s | limits of partitions | with bursts | global admission control |\n\
    | ---: | ---: | ---: | ---: |\n";

const TAIL: &str = "\nBursts do not help here: the same items stay popular, so their partition leaves nothing to use later.\n\n\
    Elhemali et al., \"Amazon DynamoDB\" (USENIX ATC 2022, section 4), give no such table. They report \
    that limits which follow the load remove over 99.99 % of the throttling by skewed access, and that global admission \
    control replaced them.\n";

impl DynamodbThrottling {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "dynamodb")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        let page = HEAD.to_owned() + &rows.iter().map(Row::show).collect::<String>() + TAIL;
        program::write(&root().join("docs/systems/dynamodb.md"), &page)?;
        println!("docs/systems/dynamodb.md");
        Ok(())
    }
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let numbers: Vec<u64> =
            line.strip_prefix("THROTTLED ")?.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
        let [skew, partitions, bursts, global] = numbers[..] else { return None };
        Some(Row { skew, partitions, bursts, global })
    }

    fn show(&self) -> String {
        let percent = |millionths: u64| format!("{:.1} %", millionths as f64 / 10_000.0);
        let Row { skew, partitions, bursts, global } = *self;
        let [partitions, bursts, global] = [partitions, bursts, global].map(percent);
        format!("| {:.2} | {partitions} | {bursts} | {global} |\n", skew as f64 / 100.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown() {
        let row = Row::read("THROTTLED 99 123456 100000 0").unwrap();
        assert_eq!(row.show(), "| 0.99 | 12.3 % | 10.0 % | 0.0 % |\n");
        assert_eq!(Row::read("THROTTLED 99 1"), None);
    }
}
