//! `stormglass debug`: a run under gdb, or core files of its executables.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use stormglass_sim::guard;

use super::CommandResult;
use super::debug_files::Copies;
use super::run_text::describe;
use super::select;
use super::subject::{Named, Source, Subject};
use crate::campaign::{Limits, Unit};
use crate::outcome::{RunResult, ViolationKind};
use crate::run::catalog::Catalog;
use crate::run::{self, mode};
use crate::story::Story;
use crate::support::error::CommandError;
use crate::support::os;
use crate::support::prefix::prefix;
use crate::support::shell::shell_word;
use crate::support::terminal::{print_line, printable};
use crate::support::test_program::pass_arguments;

/// What gdb does before the run. It passes on the signals with which the simulator traps system calls and `rdtsc`.
const SETUP: [&str; 11] = [
    "set breakpoint pending on",
    "set print thread-events off",
    "handle SIGSYS nostop noprint pass",
    "handle SIGSEGV nostop noprint pass",
    "set language c",
    "catch signal SIGSEGV",
    "condition $bpnum *(unsigned short *) $pc != 0x310f && *(unsigned short *) $pc != 0x010f",
    "set language auto",
    "set environment STORMGLASS_DEBUGGER_PASSES_SIGNALS 1",
    "break stormglass_failure",
    "break rust_panic",
];

#[derive(Args)]
pub(crate) struct Debug {
    #[command(flatten)]
    run: Named,
    /// Write core files of the executables to DIR, and print the backtraces of their threads [default for a story file: cores]
    #[arg(long, value_name = "DIR")]
    cores: Option<PathBuf>,
    /// Arguments for gdb, such as: -ex 'break src/wal.rs:40'
    #[arg(index = 3, last = true, value_name = "GDB ARGUMENTS")]
    gdb: Vec<OsString>,
    /// Make the run in this process; with `threads`, on threads of its own
    #[arg(long, hide = true)]
    here: Option<String>,
    #[command(flatten)]
    limits: Limits,
}

impl Debug {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let Subject { unit, source, .. } = self.run.subject(stories)?;
        let has_only_executables =
            stories.iter().all(|story| story.name() != unit.story) || !prefix().is_empty();
        match (&self.here, self.cores.as_deref().or(has_only_executables.then_some(Path::new("cores")))) {
            (Some(how), _) => {
                self.run_here(stories, select::story(stories, &unit.story)?, unit, how == THREADS)
            }
            (None, Some(folder)) => self.write_cores(stories, unit, &source, folder),
            (None, None) => Err(self.start_gdb(&unit)?),
        }
    }

    fn describe(&self, stories: &Catalog, outcome: &RunResult) -> String {
        describe(
            outcome,
            &self.run.reference(stories, Path::new(&self.run.name.what).is_file(), outcome, self.limits),
        )
    }

    /// Replaces this process by gdb. Returns only on failure.
    fn start_gdb(&self, unit: &Unit) -> Result<CommandError, CommandError> {
        let on_threads =
            self.limits.pool(1).run_all(vec![Unit { is_first_attempt: true, ..unit.clone() }])?;
        let how = if mode::needs_threads(&on_threads[0]) { THREADS } else { "tasks" };
        let mut arguments = vec!["debug".into(), format!("--here={how}").into()];
        arguments.extend(self.run.schedule.map(|schedule| format!("--schedule={schedule}").into()));
        arguments.extend(self.run.strategy.map(|strategy| format!("--strategy={strategy}").into()));
        arguments.extend(self.run.name.seed.map(|seed| format!("--seed={seed}").into()));
        arguments.extend(self.run.name.bug.as_ref().map(|bug| format!("--bug={bug}").into()));
        arguments.extend([&self.run.name.what].into_iter().chain(&self.run.name.rest).map(OsString::from));
        let mut gdb = Command::new("gdb");
        // Each thread of a process is then one that gdb lists.
        gdb.env("STORMGLASS_KERNEL_THREADS", "1").arg("-q").args(SETUP.iter().flat_map(|line| ["-ex", line]));
        gdb.args(&self.gdb);
        if !self.gdb.iter().any(|argument| argument == "run") {
            gdb.args(["-ex", "run"]);
        }
        pass_arguments(gdb.arg("--args").arg(std::env::current_exe()?), &arguments);
        Ok(no_gdb(&os::exec(&mut gdb)))
    }

    /// Makes the run that gdb watches.
    fn run_here(&self, stories: &Catalog, story: &Story, unit: Unit, on_threads: bool) -> CommandResult {
        let has_threads = on_threads || matches!(mode::first_fork(story, &unit), Some(run::Fork::Threads));
        let mode = if has_threads { mode::ExecutionMode::Threads } else { mode::ExecutionMode::Tasks };
        let ran = guard::in_place_of_fork(|| run::on_fresh_thread(story, &unit, mode, None));
        let outcome = ran.map_err(|error| CommandError::Internal(error.to_string()))?.attempt.outcome;
        print_line(&self.describe(stories, &outcome))?;
        // A history is checked after the run.
        if outcome.violation_kind() == Some(ViolationKind::Linearizable) {
            stormglass_sim::property::stormglass_failure();
        }
        Ok(outcome.verdict.exit_code())
    }

    fn write_cores(&self, stories: &Catalog, unit: Unit, source: &Source, folder: &Path) -> CommandResult {
        let unusable = |error| CommandError::usage(format!("--cores {}: {error}", folder.display()));
        std::fs::create_dir_all(folder).map_err(unusable)?;
        // A new folder, so that it has only the files of this run.
        let own = tempfile::Builder::new()
            .prefix(&format!("{}-", unit.name()))
            .tempdir_in(folder)
            .map_err(unusable)?;
        let unit = Unit { cores: Some(std::path::absolute(own.path())?), ..unit };
        let outcome = self.limits.pool(1).run_all(vec![unit])?.remove(0);
        print_line(&self.describe(stories, &outcome))?;
        let files = std::fs::read_dir(own.path())?.map(|entry| Ok(entry?.path()));
        let mut cores = files.collect::<std::io::Result<Vec<PathBuf>>>()?;
        cores.retain(|path| path.extension().is_some_and(|extension| extension == "core"));
        if cores.is_empty() {
            print_line("no core files: no executable has failed, or was running at the end")?;
            return Ok(outcome.verdict.exit_code());
        }
        cores.sort();
        let copies = Copies::provide(source, own.path())?;
        print_line(&format!("  cores:   {}", own.keep().display()))?;
        for core in cores {
            let link = core.with_extension("program");
            let mut words = Vec::new();
            if let Some(copies) = &copies {
                copies.redirect(&link)?;
                words = copies.gdb_arguments();
            }
            let options = String::from_iter(words.iter().map(|word| shell_word(word) + " "));
            let program = std::fs::read_link(&link)?;
            print_line(&printable(&format!("\n$ gdb {options}{} {}", program.display(), core.display())))?;
            let mut gdb = Command::new("gdb");
            gdb.args(["-q", "-batch", "-ex", "thread apply all -ascending backtrace"]).args(&self.gdb);
            let output = gdb.args(words).arg(link).arg(&core).output().map_err(|error| no_gdb(&error))?;
            let text = String::from_utf8_lossy(&output.stdout);
            let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("[New LWP")).collect();
            print_line(&printable(&lines.join("\n")))?;
        }
        Ok(outcome.verdict.exit_code())
    }
}

/// The value of `--here` for a story whose tasks need threads.
const THREADS: &str = "threads";

fn no_gdb(error: &std::io::Error) -> CommandError {
    match error.kind() {
        ErrorKind::NotFound => CommandError::usage("this command needs gdb, which is not on the path"),
        _ => CommandError::Internal(format!("gdb does not start: {error}")),
    }
}
