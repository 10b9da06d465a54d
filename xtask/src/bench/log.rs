//! `cargo xtask bench log`: a published replicated log on this and on other simulators.

use std::path::Path;

use super::{Peer, build, result_line};
use crate::{median, root};

/// Five servers of omnipaxos under constant load
#[derive(clap::Args)]
pub(super) struct Log {
    /// Runs per program
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Virtual seconds per run
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// The same servers on another simulator. The program takes the virtual seconds and prints a RESULT line
    #[arg(long, value_name = "NAME=PATH")]
    against: Vec<Peer>,
}

/// The results of one program: virtual seconds and committed entries per second of CPU time.
#[derive(Default)]
struct Measured {
    seconds: Vec<f64>,
    entries: Vec<f64>,
}

impl Log {
    pub(super) fn run(&self) -> Result<(), String> {
        let ours = build(&["--release"], &root().join("sim/benches/log"))?;
        let others = self.against.iter().map(|peer| (peer.name.as_str(), peer.path.as_path()));
        let programs: Vec<(&str, &Path)> =
            [("Stormglass", ours.as_path())].into_iter().chain(others).collect();
        let mut measured: Vec<Measured> = programs.iter().map(|_| Measured::default()).collect();
        // In turn, so that a change of the machine's speed affects all of them.
        for _ in 0..self.runs {
            for ((_, program), measured) in programs.iter().zip(&mut measured) {
                measured.add(program, &self.seconds.to_string())?;
            }
        }
        let mut table = String::from(
            "| | virtual seconds per second | from, to | committed entries per second | ratio |\n|---|---|---|---|---|\n",
        );
        let own = median(measured[0].seconds.clone());
        for ((name, _), measured) in programs.iter().zip(&measured) {
            table.push_str(&measured.row(name, own));
        }
        print!("{table}");
        Ok(())
    }
}

impl Measured {
    /// Runs the program once.
    fn add(&mut self, program: &Path, seconds: &str) -> Result<(), String> {
        let line = result_line(program, &[seconds])?;
        let number = |key| line.as_ref().and_then(|line| line.number(key));
        let (Some(passed), Some(time), Some(committed)) =
            (number("virtual"), number("cpu").filter(|time| *time > 0.0), number("committed"))
        else {
            return Err(format!("{}: no virtual, cpu and committed in its RESULT line", program.display()));
        };
        self.seconds.push(passed / time);
        self.entries.push(committed / time);
        Ok(())
    }

    /// Returns the row of the table. `own` is the median of this simulator.
    fn row(&self, name: &str, own: f64) -> String {
        let (seconds, entries) = (median(self.seconds.clone()), median(self.entries.clone()));
        let least = self.seconds.iter().copied().fold(f64::INFINITY, f64::min);
        let greatest = self.seconds.iter().copied().fold(0.0, f64::max);
        format!(
            "| {name} | {seconds:.0} | {least:.0}, {greatest:.0} | {entries:.0} | {:.1} |\n",
            own / seconds
        )
    }
}

#[cfg(test)]
mod tests {
    use super::Measured;

    #[test]
    fn a_row_has_the_median_the_extremes_and_the_ratio() {
        let measured = Measured { seconds: vec![30.0, 10.0, 20.0], entries: vec![300.0, 100.0, 200.0] };
        assert_eq!(measured.row("other", 50.0), "| other | 20 | 10, 30 | 200 | 2.5 |\n");
    }
}
