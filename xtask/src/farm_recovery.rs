//! `cargo xtask farm-recovery`: how long a failure stops transactions by one-sided reads and writes, and how many abort.

use std::path::PathBuf;

use crate::{median, program, root};

/// Write `docs/systems/farm.md`: the time of recovery after a failure, and aborts against contention
#[derive(clap::Args)]
pub(crate) struct FarmRecovery {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// One line of the experiment's output.
#[derive(Debug, PartialEq)]
enum Row {
    /// Who failed, and the times until all objects could be written again, in milliseconds.
    Recovery(String, Vec<f64>),
    /// The number of objects, of commits and of aborts.
    Aborts(u64, u64, u64),
}

const HEAD: &str = "# Recovery and aborts of transactions by one-sided reads and writes\n\n\
    Six simulated machines with three replicas of each region, leases of 10 ms and messages that take 20 µs. The process of a \
    machine ends while transactions write 24 objects; the time is that until each object has been written by a later \
    transaction. Dragojević et al. (SOSP 2015) report it for 90 machines, until the throughput is back to 80 %. Written by \
    `cargo xtask farm-recovery`.\n\n\
    | what fails | median | worst of 20 | median in the paper |\n\
    | --- | ---: | ---: | ---: |\n";

const CONTENTION: &str = "\nThirty clients change two objects in each transaction, which aborts if another one has locked or \
    written them since it read them. The paper does not vary the contention.\n\n\
    | objects | commits per second | aborted |\n\
    | ---: | ---: | ---: |\n";

impl FarmRecovery {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "farm")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/farm.md"), &page(&rows))?;
        println!("docs/systems/farm.md");
        Ok(())
    }
}

fn page(rows: &[Row]) -> String {
    let (recovery, aborts): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| matches!(row, Row::Recovery(..)));
    let show = |rows: Vec<&Row>| rows.into_iter().map(Row::show).collect::<String>();
    format!("{HEAD}{}{CONTENTION}{}", show(recovery), show(aborts))
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let words: Vec<&str> = line.split(' ').collect();
        match words[..] {
            ["RECOVERY", who, ref times @ ..] => {
                let times = times.iter().map(|time| time.parse()).collect::<Result<_, _>>().ok()?;
                Some(Row::Recovery(who.to_owned(), times))
            }
            ["ABORTS", objects, committed, aborted] => {
                Some(Row::Aborts(objects.parse().ok()?, committed.parse().ok()?, aborted.parse().ok()?))
            }
            _ => None,
        }
    }

    fn show(&self) -> String {
        match self {
            Row::Recovery(who, times) => {
                let paper = if who == "manager" { "about 110 ms" } else { "about 50 ms" };
                let worst = times.iter().copied().fold(0.0, f64::max);
                format!("| {who} | {:.0} ms | {worst:.0} ms | {paper} |\n", median(times.clone()))
            }
            Row::Aborts(objects, committed, aborted) => {
                let share = 100.0 * *aborted as f64 / (committed + aborted).max(1) as f64;
                // In 100 ms.
                format!("| {objects} | {} | {share:.1} % |\n", committed * 10)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_read_and_shown_beside_the_paper() {
        let rows = ["RECOVERY member 40.2 60.4 50.0", "ABORTS 16 300 100", "OTHER 1"];
        let rows: Vec<Row> = rows.into_iter().filter_map(Row::read).collect();
        let page = page(&rows);
        assert!(page.contains("| member | 50 ms | 60 ms | about 50 ms |"), "{page}");
        assert!(page.contains("| 16 | 3000 | 25.0 % |"), "{page}");
    }
}
