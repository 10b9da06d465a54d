//! `stormglass exec`: one program under many seeds.

mod build_tools;
mod findings;
mod go_test;
mod goroutines;
mod hang;
mod host;
pub(crate) mod input;
mod keep;
mod named_paths;
pub(crate) mod saved;
mod script_message;
mod seeds;
mod stale;
mod steps;
pub(crate) mod story;
mod sweep;
mod test_count;

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use owo_colors::OwoColorize;
use stormglass_harness::Verdict;
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, EXEC, FileKind, Limits, Recipe, ReportOptions, RunResult, Workers,
    cache, command_line, date, duration, duration_or_zero, failure_details, failure_headline, input_file,
    output_file, parse_first_seed, parse_seed, print_line, print_note, printable, remark_lines, shell_word,
    span, write_output,
};
use stormglass_sim::Seed;
use stormglass_sim::process::{Program, check_tracing};

use self::build_tools::Builder;
use self::keep::KeptOutputs;
use self::steps::{Steps, SweepRun};
use self::story::{Command, Variable};
use crate::variables::assignment;

const MAX_STALL: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(600);
const OUT: &str = "findings";
const DEADLINE: Duration = Duration::from_secs(3600);
const PROCESSORS: u32 = 4;

/// The headings of options in the help.
const MACHINE: &str = "Simulated machine";
const FILES: &str = "Testing a program that keeps files";
const OUTPUT: &str = "Output";

#[derive(Args)]
// A whole test suite takes longer than a story.
#[command(mut_arg("timeout", |timeout| Limits::with_default_timeout(timeout, "10m")))]
pub(crate) struct Exec {
    /// Number of seeds, or the most trials of --faults [default: 100, or unlimited with --cpu or --faults]
    #[arg(long, short = 'n', alias = "runs", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Budget of CPU time for all jobs and programs, such as 1m
    ///
    /// After a program's first seed, a run starts only if it is expected to fit. Building and shrinking take extra time.
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    cpu: Option<Duration>,
    /// First seed, or a label that selects one [default: random]
    #[arg(long, value_name = "SEED", value_parser = parse_first_seed)]
    from: Option<u64>,
    /// Run this seed alone, and show the program's output
    #[arg(long, value_name = "N", value_parser = parse_seed, conflicts_with_all = ["seeds", "cpu", "from", "json"])]
    #[arg(conflicts_with_all = ReportOptions::FILES)]
    seed: Option<u64>,
    /// Try a crash, power losses, an error and a full disk at each place where the program changes a file
    #[arg(long, conflicts_with_all = ["seed", "keep"], help_heading = FILES)]
    faults: bool,
    /// Shell command that prepares the files
    #[arg(long, value_name = "COMMAND", help_heading = FILES)]
    setup: Option<String>,
    /// Shell command that must exit with 0 afterwards. It gets STORMGLASS_SUCCEEDED=1 if the program has
    #[arg(long, value_name = "COMMAND", help_heading = FILES)]
    check: Option<String>,
    /// Shell command that a user would run after a fault, such as one that removes a lock file
    #[arg(long, value_name = "COMMAND", requires = "faults", help_heading = FILES)]
    repair: Option<String>,
    /// File system whose rules say what a power loss may leave [default: xfs, which allows more]
    #[arg(long, value_name = "NAME", value_parser = ["ext4", "xfs"], requires = "faults", help_heading = FILES, hide_short_help = true)]
    file_system: Option<String>,
    /// Set an environment variable, or pass on yours of that name; the program inherits none
    #[arg(long, value_name = "NAME[=VALUE]", value_parser = variable, help_heading = MACHINE)]
    env: Vec<Variable>,
    /// Let the program read a path outside the current and the system folders
    #[arg(long, value_name = "PATH", help_heading = MACHINE)]
    readable: Vec<String>,
    /// Number of CPUs that the program sees. With 1 it runs faster, but its threads only switch at system calls [default: 4, or 1 with --faults]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64), help_heading = MACHINE, hide_short_help = true)]
    processors: Option<u32>,
    /// Longest time for which a thread stalls or wakes up late; 0 for an idle machine [default: 500ms, or 0 with --faults]
    #[arg(long, value_name = "TIME", value_parser = duration_or_zero, help_heading = MACHINE, hide_short_help = true)]
    max_stall: Option<Duration>,
    /// File for the program's standard input, or - to read stdin to its end [default: what is
    /// redirected into this command]
    #[arg(long, value_name = "FILE", value_parser = input_file(), help_heading = MACHINE, hide_short_help = true)]
    stdin: Option<PathBuf>,
    /// Save what the program writes to this file or folder, for the first seed and for each failing seed
    #[arg(long, value_name = "PATH", help_heading = OUTPUT, hide_short_help = true)]
    keep: Vec<PathBuf>,
    /// Folder for findings, HTML reports and kept files. The program does not see it
    #[arg(long = "findings", alias = "out", value_name = "DIR", default_value = OUT, help_heading = OUTPUT)]
    out: PathBuf,
    /// Real time for shrinking each of the first three distinct failures; 0 only saves them [default: 10s
    /// of CPU time per job]
    #[arg(long, value_name = "TIME", value_parser = duration_or_zero, help_heading = OUTPUT, hide_short_help = true)]
    shrink_time: Option<Duration>,
    /// Virtual time in which the program must end [default: 1h]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = MACHINE, hide_short_help = true)]
    deadline: Option<Duration>,
    /// Wall clock at the start, such as 2026-01-31 [default: a time of 2020-01-01, or of a day on which the given certificates are valid]
    #[arg(long, value_name = "DATE", help_heading = MACHINE, hide_short_help = true)]
    date: Option<String>,
    /// User ID and group ID of the program; 0 is root [default: 1000]
    #[arg(long, value_name = "N", help_heading = MACHINE, hide_short_help = true)]
    user: Option<u32>,
    /// End the run when the program uses an unsupported Linux feature, instead of returning an error
    #[arg(long, help_heading = MACHINE, hide_short_help = true)]
    strict: bool,
    /// Accept the exceptions of threads, failed tests and crashed programs whose message or name contains TEXT
    #[arg(long, value_name = "TEXT", help_heading = MACHINE, hide_short_help = true)]
    expected_error: Vec<String>,
    /// Write every event of the run to FILE, as JSON lines
    #[arg(long, value_name = "FILE", requires = "seed", value_parser = output_file(FileKind::Trace), help_heading = OUTPUT, hide_short_help = true)]
    trace: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    #[command(flatten)]
    reports: ReportOptions,
    #[command(flatten)]
    workers: Workers,
    /// The program and its arguments. `go test` and `cargo test` first build on the host
    #[arg(value_name = "PROGRAM", required = true, trailing_var_arg = true)]
    command: Vec<String>,
}

fn variable(text: &str) -> Result<Variable, String> {
    let (name, value) = assignment(text)?;
    Ok(Variable { name, value, is_given: true })
}

impl Command {
    /// Returns the name under which reports list the program.
    fn title(&self) -> String {
        self.program.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Returns the line above its output, if it is one of several.
    fn heading(&self) -> String {
        printable(&format!("running {} in {}", self.title(), self.folder.display()))
    }

    fn recipe(&self, seed: u64) -> Result<Recipe, CommandError> {
        let command = serde_json::to_value(self).map_err(|error| CommandError::usage(error.to_string()))?;
        Ok(Recipe { command: Some(command), ..Recipe::of_seed(EXEC, seed, None) })
    }
}

impl Exec {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        if self.json && self.reports.uses_stdout() {
            return Err(CommandError::usage("--json prints to stdout, so the other report needs a file"));
        }
        let from = self.seed.or(self.from).unwrap_or_else(|| Seed::fresh().0);
        let commands = self.commands(from).map_err(|why| CommandError::Usage(printable(&why.to_string())))?;
        if self.faults {
            return self.sweep(stories, &commands[0], from);
        }
        let Some(seed) = self.seed else { return self.campaign(stories, &commands, from) };
        let mut verdict = Verdict::Holds;
        let mut has_tested = false;
        for command in &commands {
            if commands.len() > 1 {
                print_line(&command.heading())?;
            }
            let outcome = self.one_seed(command, seed)?;
            if outcome.tested.untested_runs() == 0 {
                verdict = verdict.max(outcome.verdict);
                has_tested = true;
            }
        }
        // The verdict is undecided if none of the programs tested anything. Skip this rule under
        // `go test -exec`, where a test filter may match in a package that this process does not
        // see.
        if !has_tested && commands[0].builder != Some(Builder::GoHook) {
            verdict = verdict.max(Verdict::Undecided);
        }
        Ok(verdict.exit_code())
    }

    fn commands(&self, first_seed: u64) -> Result<Vec<Command>, Box<dyn Error>> {
        check_tracing()?;
        let program = Program::new(&self.command[0]).find()?;
        let find = |path| std::fs::canonicalize(path).map_err(|error| format!("--readable {path}: {error}"));
        let input =
            input::read(self.stdin.as_deref()).map_err(|error| format!("the standard input: {error}"))?;
        let (folder, out) = (std::env::current_dir()?, std::path::absolute(&self.out)?);
        if out.is_file() {
            return Err(format!("--findings {}: it is a file, not a folder", self.out.display()).into());
        }
        if out.canonicalize().is_ok_and(|out| folder.starts_with(out)) {
            return Err("--findings needs a folder of its own, since the program does not see it".into());
        }
        let mut commands = build_tools::expand(Command {
            program: program.clone(),
            arguments: self.command[1..].to_vec(),
            folder,
            environment: self.env.clone(),
            readable: self.readable.iter().map(find).collect::<Result<_, _>>()?,
            hidden: out.clone(),
            lacks_input: input.is_none(),
            builder: None,
            input: input
                .filter(|input| !input.is_empty())
                .map(|input| input.into_iter().map(char::from).collect()),
            processors: self.processors.unwrap_or(if self.faults { 1 } else { PROCESSORS }),
            memory: self.workers.limits().memory,
            user: self.user,
            is_strict: self.strict,
            expected_errors: self.expected_error.clone(),
            date: self.date.as_deref().map(date).transpose()?,
            day: None,
            deadline: self.deadline.unwrap_or(DEADLINE),
            timeout: self.workers.limits().timeout(),
            max_stall: self.max_stall.unwrap_or(if self.faults { Duration::ZERO } else { MAX_STALL }),
            test: None,
            keep: None,
            goroutines: None,
            stale: Vec::new(),
            omits_places: false,
            steps: self.steps(),
        })?;
        if self.faults && commands.iter().any(|command| command.builder.is_some()) {
            return Err(
                "--faults needs one command that changes files: a test suite would only fail its tests"
                    .into(),
            );
        }
        if commands.len() > 1 && self.trace.is_some() {
            return Err(
                format!("--trace needs one test program, and the command has {}", commands.len()).into()
            );
        }
        go_test::prepare(&mut commands, &program);
        for command in &mut commands {
            command.date_by_certificates();
            let (paths, profile) = (self.keep.clone(), build_tools::profile_of(command));
            command.keep = Some(KeptOutputs { paths, folder: out.join(command.name()), first_seed, profile });
        }
        Ok(commands)
    }

    /// Returns the commands around the program, if there are any.
    fn steps(&self) -> Option<Steps> {
        let scripts = Vec::from_iter([&self.setup, &self.repair, &self.check].into_iter().flatten());
        // Any word may be a program. The node's `PATH` gets the folders of those that the user's has.
        let words =
            scripts.iter().flat_map(|it| it.split(|c: char| c.is_whitespace() || ";&|<>()`'\"".contains(c)));
        let tools = words.filter(|word| !word.is_empty()).filter_map(|word| Program::new(word).find().ok());
        (self.faults || !scripts.is_empty()).then(|| Steps {
            setup: self.setup.clone(),
            repair: self.repair.clone(),
            check: self.check.clone(),
            tools: tools.collect(),
            is_ext4: self.file_system.as_deref() == Some("ext4"),
            sweep: self.faults.then_some(SweepRun::Survey),
            usual_lines: Vec::new(),
        })
    }

    /// Returns the line that says where the files of `--keep` are.
    fn kept(&self, command: &Command) -> Option<String> {
        let folder = self.out.join(command.name());
        (!self.keep.is_empty()).then(|| match folder.is_dir() {
            true => format!("kept files, by seed: {}", folder.display()),
            false => "--keep: the program has written no such file".to_owned(),
        })
    }

    /// Stdout is the program's alone.
    fn one_seed(&self, command: &Command, seed: u64) -> Result<RunResult, CommandError> {
        let mut request = command.recipe(seed)?.request().with_logs(true);
        // Have the worker process write the trace to a temporary file. `--trace` may name a stream
        // of this process, such as stdout, which the worker does not share.
        let scratch = self.trace.as_ref().map(|_| tempfile::NamedTempFile::new()).transpose()?;
        request.outputs.trace = scratch.as_ref().map(|file| file.path().to_owned());
        let mut pool = self.workers.one().with_streams();
        let outcome = pool.run(request);
        pool.finish_output();
        let outcome = outcome?;
        if let Some(why) = stale::refusal(&outcome) {
            return Err(CommandError::Usage(why));
        }
        if let Some((path, scratch)) = self.trace.as_ref().zip(scratch) {
            write_output(path, &std::fs::read(scratch)?)
                .map_err(|error| CommandError::usage(format!("--trace {}: {error}", path.display())))?;
        }
        let digest = outcome.digest.map(|digest| format!(", digest {digest:#018x}")).unwrap_or_default();
        print_note(match outcome.violation() {
            Some(_) => format!("{}{digest}{}", headline(&outcome), failure_details(&outcome)),
            None => format!("seed {}: passed after {} (simulated){digest}", outcome.seed, span(outcome.at())),
        });
        if outcome.verdict.is_failure() {
            self.goroutines(command, &outcome)?.into_iter().for_each(print_note);
        }
        self.kept(command).into_iter().chain(remark_lines(&outcome.tested)).for_each(print_note);
        Ok(outcome)
    }

    /// Returns the command line that repeats a seed.
    fn repeat(&self, command: &Command, seed: u64) -> String {
        self.command_with(command, &format!("--seed {seed}"))
    }

    /// Returns a command line with `options`, and with those that determine a run. It names variables without their
    /// values, and takes the standard input from the private cache.
    fn command_with(&self, command: &Command, options: &str) -> String {
        let mut words = vec![format!("exec {options}")];
        words.extend(self.env.iter().map(|it| format!("--env={}", shell_word(&it.name))));
        words.extend(self.readable.iter().map(|path| format!("--readable={}", shell_word(path))));
        words.extend(self.deadline.map(|time| format!("--deadline={}s", time.as_secs_f64())));
        words.extend(self.processors.map(|count| format!("--processors={count}")));
        words.extend(self.faults.then(|| "--faults".to_owned()));
        words.extend(self.file_system.as_ref().map(|name| format!("--file-system={name}")));
        for (name, script) in [("setup", &self.setup), ("repair", &self.repair), ("check", &self.check)] {
            words.extend(script.as_ref().map(|script| format!("--{name}={}", shell_word(script))));
        }
        words.extend(self.date.as_ref().map(|date| format!("--date={}", shell_word(date))));
        words.extend(self.user.map(|user| format!("--user={user}")));
        words.extend(self.strict.then(|| "--strict".to_owned()));
        words.extend(self.expected_error.iter().map(|text| format!("--expected-error={}", shell_word(text))));
        let memory = self.workers.limits().memory;
        words.extend((memory != Limits::default().memory).then(|| format!("--memory={memory}")));
        words.extend(self.max_stall.map(|time| format!("--max-stall={}s", time.as_secs_f64())));
        words.extend(
            (command.timeout != TIMEOUT).then(|| format!("--cpu-limit={}s", command.timeout.as_secs_f64())),
        );
        let option = |name: &str, path: &PathBuf| format!("--{name}={}", shell_word(&path.to_string_lossy()));
        words.extend(self.keep.iter().map(|path| option("keep", path)));
        words.extend((self.out.as_os_str() != OUT).then(|| option("findings", &self.out)));
        if let Some(input) = command.input_bytes() {
            let kept = cache::keep_private(&input).map(|name| cache::private_path(&name));
            words.push(option("stdin", &kept.unwrap_or_else(|_| "-".into())));
        }
        words.push("--".to_owned());
        words.extend(self.command.iter().map(|word| shell_word(word)));
        command_line(&words.join(" "))
    }
}

fn headline(outcome: &RunResult) -> String {
    format!("seed {}: {}", outcome.seed.bold(), printable(&failure_headline(outcome)).red().bold())
}
