//! `stormglass debug`, which looks into a run in one of three ways:
//! - A Rust story runs under gdb, which starts this command again with `--here`.
//! - An executable is served to a debugger by a front end, as `gdbserver` would.
//! - Core files of the executables are written, and gdb prints their backtraces.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::Args;
use stormglass_sim::process::debugger;

use super::debug_files::DebugFiles;
use super::debug_info::{has_lines, warn_of_missing_lines};
use super::run_text::describe;
use super::select;
use super::single_run::repeat;
use super::subject::{RunArgs, SelectedRun};
use crate::campaign::{Limits, Recipe, RunRequest};
use crate::outcome::{RunResult, StoryKind, Verdict, ViolationKind};
use crate::run::Catalog;
use crate::run::DebugRequest;
use crate::support::prefix::prefix;
use crate::support::test_program::pass_arguments;
use crate::support::{
    CommandError, CommandResult, duration, nanos, os, print_line, printable, shell_word, span,
};

/// The commands that gdb runs first. They pass on the signals with which the simulator traps system calls and `rdtsc`.
/// A SIGSEGV still stops gdb, unless the instruction begins like `rdtsc` (bytes 0f 31) or `rdtscp` (0f 01).
const SETUP: [&str; 10] = [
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
];

/// The value of `--here` for a story whose tasks need threads.
const THREADS: &str = "threads";

#[derive(Args)]
pub(crate) struct DebugCommand {
    #[command(flatten)]
    run: RunArgs,
    /// Stop on this node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Stop when the node first runs at or after this virtual time, such as 9.3s
    #[arg(long, value_name = "TIME", value_parser = virtual_time)]
    at: Option<Duration>,
    /// The process of an executable, by its program or its pid [default: the most active one]
    #[arg(long, value_name = "NAME", conflicts_with = "cores")]
    process: Option<String>,
    /// Start no gdb for an executable, but wait for lldb or an editor on a local port, or at HOST:PORT
    #[arg(long, value_name = "PORT", value_parser = address, conflicts_with_all = ["cores", "gdb"])]
    #[arg(num_args = 0..=1, default_missing_value = "2345")]
    listen: Option<SocketAddr>,
    /// Write core files of the executables to DIR, and print the backtraces of their threads [default for a story file
    /// without the options above: cores]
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

impl DebugCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let subject = self.run.subject(stories)?;
        let recipe = &subject.recipe;
        // The story is no Rust story if it is not in the list, or if a front end has set a command prefix.
        let has_only_executables =
            stories.iter().all(|story| story.name() != recipe.story) || !prefix().is_empty();
        if let Some(how) = &self.here {
            return self.run_here(stories, recipe, how == THREADS);
        }
        if let Some(folder) = &self.cores {
            return self.write_cores(stories, subject, folder);
        }
        let names_executable = self.listen.is_some() || self.process.is_some();
        if names_executable || (has_only_executables && self.has_stop_point()) {
            return self.follow_executable(stories, subject);
        }
        if has_only_executables {
            return self.write_cores(stories, subject, Path::new("cores"));
        }
        // A trial run shows whether the Rust story starts executables, and whether its tasks need threads.
        let trial = repeat(recipe.clone(), self.limits)?;
        if self.has_stop_point() && trial.profile == StoryKind::Executables {
            return self.follow_executable(stories, subject);
        }
        self.start_gdb(trial.had_threads)
    }

    fn has_stop_point(&self) -> bool {
        self.node.is_some() || self.at.is_some()
    }

    /// Lets the front end serve a debugger, and then prints how the run has ended.
    fn follow_executable(&self, stories: &Catalog, subject: SelectedRun) -> CommandResult {
        let SelectedRun { recipe, source, file } = subject;

        let refuse =
            |why| CommandError::usage(format!("{why}; `--cores DIR --at TIME` writes core files instead"));
        if !debugger::IS_SUPPORTED {
            stormglass_sim::process::check_tracing().map_err(CommandError::Usage)?;
            return Err(refuse("stepping through an executable needs Linux on x86-64"));
        }
        let run = self.limits.observed_run(stories, recipe)?;
        if run.story.has_trials() {
            return Err(CommandError::usage(
                "--listen and --process are for story files; without them, `debug` runs this test under gdb",
            ));
        }
        let serve = stories
            .debug_server
            .ok_or_else(|| refuse("stepping through an executable needs the package `stormglass`"))?;

        let folder = tempfile::tempdir()?;
        let outcome = serve(DebugRequest {
            run,
            story_of: &|request| stories.story_of(request).ok(),
            node: self.node.clone(),
            at: self.at.unwrap_or_default(),
            process: self.process.clone(),
            listen: self.listen,
            gdb_arguments: &self.gdb,
            libraries: DebugFiles::provide(&source, folder.path())?.map(|copies| copies.folder),
        })?;
        print_line(self.describe(stories, &outcome).trim_end())?;
        if let Some(digest) = outcome.digest {
            let remark = match file.and_then(|(_, finding)| finding.expected?.digest) {
                Some(recorded) if recorded == digest => ", as recorded",
                Some(_) => ", which differs from the finding's; `replay` compares the runs",
                None => "",
            };
            print_line(&format!("  digest:  {digest:#018x}{remark}"))?;
        }
        Ok(outcome.verdict.exit_code())
    }

    fn describe(&self, stories: &Catalog, outcome: &RunResult) -> String {
        let is_file = Path::new(&self.run.name.what).is_file();
        describe(outcome, &self.run.arguments_to_repeat(stories, is_file, outcome, self.limits))
    }

    /// Replaces this process by gdb. Returns only on failure.
    fn start_gdb(&self, on_threads: bool) -> CommandResult {
        let mut gdb = Command::new("gdb");
        // Give each simulated thread a kernel thread, so that gdb lists it.
        gdb.env("STORMGLASS_KERNEL_THREADS", "1").arg("-q");
        // Run to the point that `--at` and `--node` select before breaking on panics or at the user's breakpoints.
        let mut commands = SETUP.to_vec();
        // A string of JSON is one of Python too.
        let step_to_source =
            format!("python exec({})", serde_json::Value::from(include_str!("step_to_source.py")));
        let program = std::env::current_exe()?;
        if self.has_stop_point() {
            commands.extend(["tbreak stormglass_moment", "run"]);
            // Without lines, the steps would only lead away from the moment.
            commands.extend((has_lines(&program) != Some(false)).then_some(step_to_source.as_str()));
        }
        commands.push("break rust_panic");
        gdb.args(commands.into_iter().flat_map(|command| ["-ex", command])).args(&self.gdb);
        if !self.has_stop_point() && !self.gdb.iter().any(|argument| argument == "run") {
            gdb.args(["-ex", "run"]);
        }
        warn_of_missing_lines(
            &program,
            "Build it in Cargo's default profile (`cargo build`, `cargo test` or `cargo install --debug`), or set \
             `debug = true` in the profile that you use.",
        );
        pass_arguments(gdb.arg("--args").arg(program), &self.arguments_under_gdb(on_threads));
        Err(CommandError::no_gdb(&os::exec(&mut gdb)))
    }

    /// Returns the command line that leads to `run_here`.
    fn arguments_under_gdb(&self, on_threads: bool) -> Vec<OsString> {
        let RunArgs { name, schedule, strategy, pins, .. } = &self.run;
        let how = if on_threads { THREADS } else { "tasks" };
        let mut words = vec!["debug".to_owned(), format!("--here={how}")];
        words.extend(self.node.as_ref().map(|node| format!("--node={node}")));
        words.extend(self.at.map(|at| format!("--at={}s", at.as_secs_f64())));
        words.extend(schedule.map(|schedule| format!("--schedule={schedule}")));
        words.extend(strategy.map(|strategy| format!("--strategy={strategy}")));
        words.extend(pins.values().iter().map(|(setting, value)| format!("--setting={setting}={value}")));
        words.extend(name.seed.map(|seed| format!("--seed={seed}")));
        words.extend(name.bug.as_ref().map(|bug| format!("--bug={bug}")));
        words.iter().chain([&name.what]).chain(&name.rest).map(OsString::from).collect()
    }

    /// Makes the run that gdb watches.
    fn run_here(&self, stories: &Catalog, recipe: &Recipe, on_threads: bool) -> CommandResult {
        let story = select::story(stories, &recipe.story)?;
        let at = self.at.unwrap_or_default();
        if self.has_stop_point() {
            debugger::stop_at(self.node.clone(), at);
        }
        // Use this process instead of a fork, since it is the one that gdb watches.
        let outcome = crate::runner::under_debugger(story, &recipe.clone().request(), on_threads)
            .map_err(CommandError::Internal)?;
        print_line(&self.describe(stories, &outcome))?;
        if self.has_stop_point() && !debugger::has_stopped() {
            let node =
                self.node.as_ref().map_or("a node".to_owned(), |name| format!("a node called '{name}'"));
            return Err(CommandError::usage(printable(&format!(
                "no Rust code of {node} runs at or after {}; for an executable of this test, add `--cores DIR`",
                span(at)
            ))));
        }
        // A history is checked only after the run, so trigger gdb's failure breakpoint here.
        if outcome.violation_kind() == Some(ViolationKind::Linearizable) {
            stormglass_sim::property::stormglass_failure();
        }
        Ok(outcome.verdict.exit_code())
    }

    /// Makes the run, which writes `NODE-PID.core` for each executable into a new subfolder, and prints the backtraces.
    fn write_cores(&self, stories: &Catalog, subject: SelectedRun, parent: &Path) -> CommandResult {
        let SelectedRun { recipe, source, .. } = subject;
        let unusable = |error| CommandError::usage(format!("--cores {}: {error}", parent.display()));
        std::fs::create_dir_all(parent).map_err(unusable)?;
        let name_start = format!("{}-", recipe.name());
        let folder = tempfile::Builder::new().prefix(&name_start).tempdir_in(parent).map_err(unusable)?;
        let mut request = recipe.request();
        request.outputs.cores = Some(std::path::absolute(folder.path())?);
        let exit_code = self.run_for_cores(stories, request)?;
        let mut cores = Vec::new();
        for entry in std::fs::read_dir(folder.path())?.collect::<Result<Vec<_>, _>>()? {
            let path = entry.path();
            if self.node.as_ref().is_some_and(|node| !is_of_node(&path, node)) {
                std::fs::remove_file(path)?;
            } else if path.extension().is_some_and(|extension| extension == "core") {
                cores.push(path);
            }
        }
        if cores.is_empty() {
            let node =
                self.node.as_ref().map(|node| format!(" on '{}'", printable(node))).unwrap_or_default();
            let time = self.at.map_or("the end".to_owned(), span);
            print_line(&format!("no core files: no executable{node} has failed, or was running at {time}"))?;
            return Ok(exit_code);
        }
        cores.sort();
        let recorded = DebugFiles::provide(&source, folder.path())?;
        print_line(&format!("  cores:   {}", folder.keep().display()))?;
        for core in cores {
            self.print_backtraces(&core, recorded.as_ref())?;
        }
        Ok(exit_code)
    }

    fn print_backtraces(&self, core: &Path, recorded: Option<&DebugFiles<'_>>) -> CommandResult<()> {
        // The simulator has created this link to the program.
        let link = core.with_extension("program");
        let mut words = Vec::new();
        if let Some(recorded) = recorded {
            recorded.relink_program(&link)?;
            words = recorded.gdb_arguments();
        }
        let options: String = words.iter().map(|word| shell_word(word) + " ").collect();
        let program = std::fs::read_link(&link)?;
        print_line(&printable(&format!("\n$ gdb {options}{} {}", program.display(), core.display())))?;
        let mut gdb = Command::new("gdb");
        gdb.args(["-q", "-batch", "-ex", "thread apply all -ascending backtrace"]).args(&self.gdb);
        gdb.args(words).arg(link).arg(core);
        let output = gdb.output().map_err(|error| CommandError::no_gdb(&error))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("[New LWP")).collect();
        Ok(print_line(&printable(&lines.join("\n")))?)
    }

    /// Makes the run until `--at`, or to its end. Returns the exit code.
    fn run_for_cores(&self, stories: &Catalog, mut request: RunRequest) -> CommandResult {
        let at_ns = self.at.map(nanos);
        request.recipe.until_ns = request.recipe.until_ns.into_iter().chain(at_ns).min();
        let outcome = repeat(request, self.limits)?;
        if at_ns.is_none() || outcome.verdict == Verdict::Broken {
            print_line(&self.describe(stories, &outcome))?;
            return Ok(outcome.verdict.exit_code());
        }
        let end = span(Duration::from_nanos(outcome.at_ns));
        if Some(outcome.at_ns) < at_ns {
            return Err(CommandError::usage(format!("--at: the run ends earlier, at {end}")));
        }
        print_line(&format!("the run was stopped at {end}"))?;
        Ok(0)
    }
}

/// Returns whether a file is called `NODE-PID`, with any extension.
fn is_of_node(core: &Path, node: &str) -> bool {
    let stem = core.file_stem().unwrap_or_default().to_string_lossy();
    stem.rsplit_once('-').is_some_and(|(name, _)| name == node.replace('/', "_"))
}

/// Parses a virtual time, which unlike a duration may be zero.
fn virtual_time(text: &str) -> Result<Duration, String> {
    let is_zero = text.trim_end_matches(['m', 's', ' ']).parse() == Ok(0.0);
    if is_zero { Ok(Duration::ZERO) } else { duration(text) }
}

/// Parses `PORT`, `:PORT` or `HOST:PORT`.
fn address(text: &str) -> Result<SocketAddr, String> {
    if let Ok(port) = text.trim_start_matches(':').parse::<u16>() {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    let resolved = text.to_socket_addrs().ok().and_then(Iterator::min);
    resolved.ok_or_else(|| "write 2345 or 127.0.0.1:2345".to_owned())
}
