//! `cargo xtask vmft-delays`: what a backup costs a virtual machine, by the latency of the logging channel.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/vmft.md`: delay of the output of a replayed virtual machine, by the latency of its log
#[derive(clap::Args)]
pub(crate) struct VmftDelays {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// One latency. Times are in microseconds; the first of two values is without a backup.
#[derive(Debug, PartialEq)]
struct Row {
    round_trip: u64,
    reply: [u64; 2],
    rate: [u64; 2],
}

const HEAD: &str = "# The delay of a replayed virtual machine\n\n\
    A simulated machine that needs 1 ms for a request, alone and with a backup. By the Output Rule each reply waits \
    until the backup has the log. That takes one round trip of the logging channel, of which 1 ms passes while the \
    machine works on the request. The machine itself does not wait, so many clients together get nearly as many replies \
    as without a backup. Scales, Nelson and Venkitachalam (2010, table 1) report 94 to 99 % of the performance without \
    fault tolerance. Written by `cargo xtask vmft-delays`.\n\n\
    | round trip of the log | reply alone | with a backup | added | replies/s alone | with a backup | share | in the paper |\n\
    | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n";

impl VmftDelays {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "vmft")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        let page = HEAD.to_owned() + &rows.iter().map(Row::show).collect::<String>();
        program::write(&root().join("docs/systems/vmft.md"), &page)?;
        println!("docs/systems/vmft.md");
        Ok(())
    }
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let numbers: Vec<u64> =
            line.strip_prefix("DELAY ")?.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
        let [round_trip, alone, paired, rate_alone, rate_paired] = numbers[..] else { return None };
        Some(Row { round_trip, reply: [alone, paired], rate: [rate_alone, rate_paired] })
    }

    fn show(&self) -> String {
        let Row { round_trip, reply: [alone, paired], rate } = self;
        let added = paired.saturating_sub(*alone);
        let [round_trip, alone, paired, added] =
            [round_trip, alone, paired, &added].map(|time| format!("{:.1} ms", *time as f64 / 1000.0));
        let share = (100 * rate[1]).checked_div(rate[0]).unwrap_or_default();
        let [first, second] = rate;
        format!(
            "| {round_trip} | {alone} | {paired} | {added} | {first} | {second} | {share} % | 94 to 99 % |\n"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown_beside_the_paper() {
        let row = Row::read("DELAY 5000 1200 6200 990 960").unwrap();
        let shown = "| 5.0 ms | 1.2 ms | 6.2 ms | 5.0 ms | 990 | 960 | 96 % | 94 to 99 % |\n";
        assert_eq!(row.show(), shown);
        assert_eq!(Row::read("DELAY 5000 1200"), None);
    }
}
