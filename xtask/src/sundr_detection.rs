//! `cargo xtask sundr-detection`: how soon users notice that a SUNDR server lies.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/sundr.md`: time until users notice that a server keeps them apart, by how often they talk
#[derive(clap::Args)]
pub(crate) struct SundrDetection {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEAD: &str = "# How soon a lying server is noticed\n\n\
    A SUNDR server tells half of the users another history than the others. None of them can notice this alone: the paper (Li, Krohn, \
    Mazières and Shasha, OSDI 2004) promises only that they do when they talk to each other, and gives no times. Here each user shows a \
    random other one its last version structure, at random times. The first talk between the two halves reveals the lie. Among n users who \
    talk every T, such a talk takes place after 2 (n − 1) T / n² on average, which is in brackets. Means of 200 simulated runs. Written by \
    `cargo xtask sundr-detection`.\n\n\
    | each user talks every | 2 users | 4 users | 8 users | 16 users |\n| ---: | ---: | ---: | ---: | ---: |\n";

impl SundrDetection {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "sundr")?;
        let rows = rows(&output).ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/sundr.md"), &(HEAD.to_owned() + &rows))?;
        println!("docs/systems/sundr.md");
        Ok(())
    }
}

/// Returns the table, with a row for each interval.
fn rows(output: &str) -> Option<String> {
    let (mut rows, mut last) = (String::new(), None);
    for line in output.lines() {
        let numbers: Vec<f64> = line
            .strip_prefix("DETECTED ")?
            .split(' ')
            .map(|number| number.parse().ok())
            .collect::<Option<_>>()?;
        let [interval, users, mean] = numbers[..] else { return None };
        if last != Some(interval) {
            rows.push_str(&format!("{}| {interval} s |", if last.is_some() { "\n" } else { "" }));
            last = Some(interval);
        }
        let expected = 2.0 * (users - 1.0) * interval / (users * users);
        rows.push_str(&format!(" {mean:.1} s ({expected:.1} s) |"));
    }
    (!rows.is_empty()).then(|| rows + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn means_stand_beside_the_formula() {
        let found = rows("DETECTED 10 2 4.91\nDETECTED 10 4 3.8\nDETECTED 60 2 31");
        let expected = "| 10 s | 4.9 s (5.0 s) | 3.8 s (3.8 s) |\n| 60 s | 31.0 s (30.0 s) |\n";
        assert_eq!(found.as_deref(), Some(expected));
        assert_eq!(rows("ENTRY 1"), None);
        assert_eq!(rows(""), None);
    }
}
