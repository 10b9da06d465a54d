//! `cargo xtask gfs-appends`: how fast clients append to a file of the Google File System.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/gfs.md`: record appends by the number of clients, to one file and to a file each
#[derive(clap::Args)]
pub(crate) struct GfsAppends {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// What some clients have appended, in kilobytes per second.
#[derive(Debug, PartialEq)]
struct Row {
    clients: u64,
    one_file: u64,
    own_files: u64,
}

impl GfsAppends {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "gfs")?;
        let rows: Vec<Row> = output.lines().filter_map(Row::read).collect();
        if rows.is_empty() {
            return Err("the experiment has printed no result".to_owned());
        }
        program::write(&root().join("docs/systems/gfs.md"), &page(&rows))?;
        println!("docs/systems/gfs.md");
        Ok(())
    }
}

impl Row {
    fn read(line: &str) -> Option<Row> {
        let numbers: Vec<u64> =
            line.strip_prefix("APPENDS ")?.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
        let [clients, one_file, own_files] = numbers[..] else { return None };
        Some(Row { clients, one_file, own_files })
    }
}

/// Returns what the paper reports for appends to one file, and for writes to a file each, in megabytes per second.
fn paper(clients: u64) -> [&'static str; 2] {
    match clients {
        1 => ["6.0", "6.3"],
        16 => ["4.8", "35"],
        _ => [""; 2],
    }
}

fn page(rows: &[Row]) -> String {
    let mut page = "# Record appends of the Google File System\n\n\
         Megabytes per second that clients append together, in records of 256 KiB. The 16 simulated chunkservers receive 12.5 MB/s \
         each. The paper is Ghemawat, Gobioff and Leung, \"The Google File System\" (2003), section 6.1; its figures for \
         a file each are those of writes. Written by `cargo xtask gfs-appends`.\n\n\
         | clients | one file | in the paper | a file each | in the paper |\n\
         | ---: | ---: | ---: | ---: | ---: |\n"
        .to_owned();
    for Row { clients, one_file, own_files } in rows {
        let ([one, own], mega) = (paper(*clients), |kilo: &u64| *kilo as f64 / 1000.0);
        let (measured_one, measured_own) = (mega(one_file), mega(own_files));
        page.push_str(&format!("| {clients} | {measured_one:.1} | {one} | {measured_own:.1} | {own} |\n"));
    }
    page.push_str(
        "\nFrom two clients on, more of them do not append faster to one file: the three chunkservers of its last chunk receive everything. With a file each, \
         they use all chunkservers. In the paper the network slows many clients down; here it does not.\n",
    );
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_and_shown_beside_the_paper() {
        let row = Row::read("APPENDS 16 12000 40100").unwrap();
        assert!(page(&[row]).contains("| 16 | 12.0 | 4.8 | 40.1 | 35 |"));
        assert_eq!(Row::read("APPENDS 16 12000"), None);
    }
}
