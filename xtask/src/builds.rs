//! `cargo xtask builds`: checks that builds have the same runs, and replay each other's shrunk findings.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::program;

/// Compare the runs of several builds, and let each replay findings of the first one, and the other way round
#[derive(clap::Args)]
pub(crate) struct Builds {
    /// Builds of the command `stormglass`, for example for other platforms [default: a debug build and a release build,
    /// which are made]
    programs: Vec<PathBuf>,
    /// Failing runs
    #[arg(
        long,
        value_name = "STORY:SEED:BUG",
        value_delimiter = ',',
        default_value = "kv/lost_reply:1:err-version-after-resend,kvonce/lost_messages:1:appends-again"
    )]
    run: Vec<String>,
    /// Number of seeds per story whose digests are compared
    #[arg(long, value_name = "N", default_value_t = 5)]
    seeds: u64,
}

impl Builds {
    pub(crate) fn run(&self) -> Result<(), String> {
        let programs = match &self.programs[..] {
            [] => vec![program::build_debug()?, program::build()?],
            given => given.to_vec(),
        };
        let programs = programs.iter().map(|path| absolute(path)).collect::<Result<Vec<_>, _>>()?;
        let Some((first, others)) = programs.split_first() else { return Ok(()) };
        self.compare_runs(first, others)?;
        let folder = std::env::temp_dir().join(format!("stormglass-builds-{}", std::process::id()));
        fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        for (run, other) in self.run.iter().flat_map(|run| others.iter().map(move |other| (run, other))) {
            for (reducer, replayer) in [(first, other), (other, first)] {
                let reduced = call(reducer, &folder, &["shrink", run, "-o", "small.json"])?;
                let replayed = call(replayer, &folder, &["replay", "small.json", "--trace", "again.jsonl"])?;
                let (by, with) = (reducer.display(), replayer.display());
                fails_alike(&reduced, &replayed)
                    .map_err(|error| format!("{run}, reduced with {by}, replayed with {with}: {error}"))?;
                println!("{run}: reduced with {by}, the same failure with {with}");
            }
        }
        _ = fs::remove_dir_all(&folder);
        Ok(())
    }

    /// Returns an error unless the other programs have the same runs as the first one, which prints any
    /// difference.
    fn compare_runs(&self, first: &Path, others: &[PathBuf]) -> Result<(), String> {
        let mut command = Command::new(first);
        command.args(["determinism", "--seeds", &self.seeds.to_string()]);
        for other in others {
            command.arg("--against").arg(other);
        }
        match command.status().map_err(|error| format!("{}: {error}", first.display()))? {
            status if status.success() => Ok(()),
            status if status.code() == Some(1) => Err("the builds do not have the same runs".to_owned()),
            status => Err(format!("{} could not compare the builds ({status})", first.display())),
        }
    }
}

/// Returns an error unless the replay ended like the reduction. A replay that differs from its file says so on stderr.
fn fails_alike(reduced: &Output, replayed: &Output) -> Result<(), String> {
    let stderr = String::from_utf8_lossy(&replayed.stderr);
    match reduced.status.code() {
        Some(1 | 2) if reduced.status.code() == replayed.status.code() && stderr.is_empty() => Ok(()),
        Some(1 | 2) => Err(format!("{}: {stderr}", replayed.status)),
        _ => Err(format!("it cannot be reduced: {}", String::from_utf8_lossy(&reduced.stderr))),
    }
}

fn call(program: &Path, folder: &Path, line: &[&str]) -> Result<Output, String> {
    let called = Command::new(program).args(line).current_dir(folder).output();
    called.map_err(|error| format!("{}: {error}", program.display()))
}

fn absolute(path: &Path) -> Result<PathBuf, String> {
    std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_failure_is_an_error() {
        let ended = |script: &str| Command::new("/bin/sh").args(["-c", script]).output().unwrap();
        let reduced = ended("exit 1");
        assert_eq!(fails_alike(&reduced, &ended("exit 1")), Ok(()));
        for wrong in ["exit 0", "exit 2", "echo differs >&2; exit 70", "echo differs >&2; exit 1"] {
            assert!(fails_alike(&reduced, &ended(wrong)).is_err(), "{wrong}");
        }
        assert!(fails_alike(&ended("exit 64"), &ended("exit 64")).is_err());
    }
}
