//! Tests linked processes and executables on another architecture.

use super::{Subject, read};
use crate::{program, root};

/// The test programs of the simulator that depend on the architecture.
const SIMULATOR_TESTS: &str = "--no-fail-fast --test linux --test executables --test processes --test guard";
/// A sample of the tests of the command, for snapshots, stack traces and images.
const COMMAND_TESTS: [&str; 3] = ["branches::no_branch_sees", "identities::signals_differ", "images::"];
/// An emulated run takes far longer than the default limit allows.
const LIMIT: &str = "--cpu-limit 30m";

impl Subject {
    pub(super) fn test_kernel(&self) -> Result<(), String> {
        self.build.cargo("test", SIMULATOR_TESTS).run()?;
        self.build.cargo("test", "--lib -- arch::").run()?;
        for filter in COMMAND_TESTS {
            self.build.cargo("test", &format!("--test cli -- {filter}")).run()?;
        }
        for server in ["redis", "etcd", "sentinel"] {
            for file in [format!("{server}.toml"), format!("{server}_client.py")] {
                program::write(
                    &self.results.join(&file),
                    &read(&root().join("docs/examples/servers").join(&file))?,
                )?;
            }
        }
        // Some seeds with power losses fail, and which ones depends on the build of Redis.
        let redis = self.results.join("redis.toml");
        program::write(&redis, &read(&redis)?.replace(", \"power-losses\"", ""))?;
        for story in ["redis.toml", "etcd.toml"] {
            // The report has the digest.
            let run = || self.run(&format!("run {story} --seed 1 {LIMIT}"), 0);
            let (first, second) = (run()?, run()?);
            print!("{first}");
            if first != second {
                return Err(format!("the second run differs:\n{second}"));
            }
        }
        let found = self.run(&format!("fuzz sentinel.toml --from 1 --seeds 40 --fail-fast {LIMIT}"), 1)?;
        let finding = found.split_whitespace().find(|word| word.starts_with("findings/sentinel"));
        let finding = finding.ok_or_else(|| format!("{found}\nthe campaign names no finding"))?;
        // A replay that differs from its finding has another exit code.
        print!("{}", self.run(&format!("replay {finding} {LIMIT}"), 1)?);
        Ok(())
    }
}
