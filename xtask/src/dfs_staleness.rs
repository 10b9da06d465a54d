//! `cargo xtask dfs-staleness`: stale reads of files, by the way in which clients keep their copies right.

use std::path::PathBuf;

use crate::{program, root};

/// Write `docs/systems/dfs.md`: stale reads of files, and requests for each read, by caching scheme
#[derive(clap::Args)]
pub(crate) struct DfsStaleness {
    /// Benchmark executable to run; built if omitted
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEAD: &str = "# Stale reads of files by caching scheme\n\n\
    Twenty clients open and read a file about once a second, and another one writes it every 30 seconds, for a simulated hour. A read is \
    stale if a write had ended before it began. Promises last two seconds. The first two schemes are those of AFS (Howard et al., 1988) and NFS \
    (Sandberg et al., 1985), which never promise more than this: who opens a file sees what was closed before. Written by `cargo xtask \
    dfs-staleness`.\n\n\
    | a client | stale reads | requests for each read |\n| --- | ---: | ---: |\n";

impl DfsStaleness {
    pub(crate) fn run(&self) -> Result<(), String> {
        let output = program::experiment(self.program.as_deref(), "dfs")?;
        let rows: Option<String> = output.lines().map(row).collect();
        let rows = rows.filter(|rows| !rows.is_empty());
        let page = HEAD.to_owned() + &rows.ok_or("the experiment has printed something else than results")?;
        program::write(&root().join("docs/systems/dfs.md"), &page)?;
        println!("docs/systems/dfs.md");
        Ok(())
    }
}

fn row(line: &str) -> Option<String> {
    let fields: Vec<&str> = line.strip_prefix("STALE ")?.split(' ').collect();
    let [name, stale, cost] = fields[..] else { return None };
    let name = match name {
        "promises" => "is told by the server".to_owned(),
        "asks" => "asks whenever it opens the file".to_owned(),
        seconds => format!("asks at most every {seconds} s"),
    };
    let (stale, cost): (f64, f64) = (stale.parse().ok()?, cost.parse().ok()?);
    Some(format!("| {name} | {:.1} % | {cost:.2} |\n", stale * 100.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_becomes_a_row() {
        assert_eq!(row("STALE 3 0.05 0.33").as_deref(), Some("| asks at most every 3 s | 5.0 % | 0.33 |\n"));
        assert_eq!(row("STALE 3"), None);
    }
}
