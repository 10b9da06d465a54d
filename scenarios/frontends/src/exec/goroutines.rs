//! Shows where the goroutines of all processes were when a Go program failed.
//!
//! A test stops its servers before it exits, so the telling moment is the one at which it reports its failure. A debugger's
//! breakpoint catches that without changing the run. It slows the run down, so only a second run of a failed seed has it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;

use stormglass_harness::Stage;
use stormglass_harness::internal::{CommandError, RunResult, printable};
use stormglass_sim::guard;
use stormglass_sim::process::debugger::{self, Debuggee, Ending, Observer, ProcessId, Traps};

use super::Exec;
use super::go_test::is_go_program;
use super::story::Command;
use crate::stack::goroutines::{self, Goroutine};

/// `t.Error`, `t.Fatal` and their relatives all call this function.
const FAIL: &str = "testing.(*common).Fail";

/// The most stacks that are shown of a program, and the most frames of each.
const MAX_STACKS: usize = 24;
const MAX_FRAMES: usize = 6;

/// What a goroutine does in the runtime's functions, by the beginnings of their names.
const ACTIVITIES: [(&str, &str); 6] = [
    ("runtime.chanrecv", "a receive from a channel"),
    ("runtime.chansend", "a send to a channel"),
    ("runtime.selectgo", "a select"),
    ("runtime.gopanic", "a panic"),
    ("runtime.panic", "a panic"),
    ("runtime.sigpanic", "a panic"),
];

/// The goroutines of one process.
struct Snapshot {
    program: String,
    goroutines: Vec<Goroutine>,
}

/// The snapshots by address space, since a child shares that of its parent until it starts its own program.
/// There are none before the failure.
type Snapshots = Rc<RefCell<BTreeMap<u64, Snapshot>>>;

struct Watcher {
    /// The test whose failure matters most, if several fail.
    test: Option<String>,
    first: Option<ProcessId>,
    /// The address of [`FAIL`] in the test program. It is cleared once `test` has failed, or any test if that is `None`.
    breakpoint: Option<u64>,
    /// The number of the newest address space so far, and of the newest one at the failure.
    newest: u64,
    newest_at_failure: Option<u64>,
    snapshots: Snapshots,
}

impl Watcher {
    fn take_snapshot(&self, process: &dyn Debuggee) {
        self.snapshots.borrow_mut().entry(process.id().address_space).or_insert_with(|| Snapshot {
            program: process.describe().program.rsplit('/').next().unwrap_or_default().to_owned(),
            goroutines: goroutines::of(process),
        });
    }

    /// Records the test program's goroutines when a test fails. Only the first failure is recorded, except that a
    /// failure of `self.test` replaces that of another test.
    fn note_failure(&mut self, process: &dyn Debuggee) {
        let earlier = self.snapshots.take();
        self.take_snapshot(process);
        let is_right = self.test.as_ref().is_none_or(|test| {
            let test = test.split('/').next();
            let snapshots = self.snapshots.borrow();
            let current = snapshots.values().flat_map(|it| &it.goroutines).filter(|it| it.is_current);
            current
                .flat_map(|it| &it.frames)
                .any(|frame| frame.function.split('.').any(|it| Some(it) == test))
        });
        if is_right {
            self.breakpoint = None;
        } else if !earlier.is_empty() {
            self.snapshots.replace(earlier);
            return;
        }
        self.newest_at_failure = Some(self.newest);
    }

    /// Returns whether the failure has happened, and the process existed then.
    fn has_seen_failure(&self, process: &dyn Debuggee) -> bool {
        Some(process.id().address_space) <= self.newest_at_failure
    }
}

impl Observer for Watcher {
    fn before_instruction(&mut self, process: &dyn Debuggee, _: bool) -> Option<Traps> {
        if self.first.is_none() {
            self.first = Some(process.id());
            self.breakpoint =
                process.code().first().and_then(|program| goroutines::address_of(program, FAIL));
        }
        self.newest = self.newest.max(process.id().address_space);
        let is_first = self.first == Some(process.id());
        if is_first && self.breakpoint == Some(process.pc()) {
            self.note_failure(process);
        } else if self.has_seen_failure(process) {
            // Another process has not run since the failure when it gets here for the first time.
            self.take_snapshot(process);
        }
        Some(Traps { breakpoints: Vec::from_iter(self.breakpoint.filter(|_| is_first)), ..Traps::default() })
    }

    /// A panic, `log.Fatal` and a timeout end the program without a call of [`FAIL`].
    fn before_end(&mut self, process: &dyn Debuggee, _: Ending) {
        if self.first == Some(process.id()) {
            self.newest_at_failure.get_or_insert(self.newest);
        }
        if self.has_seen_failure(process) {
            self.take_snapshot(process);
        }
    }
}

/// Watches the program of a run that is about to begin, and writes the stacks to `file` when the run is over.
pub(super) fn watch(stage: &Stage, test: Option<String>, file: PathBuf) {
    let snapshots = Snapshots::default();
    debugger::observe_with(Box::new(Watcher {
        test,
        first: None,
        breakpoint: None,
        newest: 0,
        newest_at_failure: None,
        snapshots: snapshots.clone(),
    }));
    stage.context().evidence.add_final_check(move || {
        // Without the file, the failure is reported without stacks.
        _ = guard::suspend(|| std::fs::write(file, describe(&snapshots.borrow())));
        Vec::new()
    });
}

/// Returns the lines of the stacks, each after a line break. The goroutines of a program that are in the same place are
/// counted together, even if they belong to several processes.
fn describe(snapshots: &BTreeMap<u64, Snapshot>) -> String {
    let mut text = String::new();
    let mut programs = Vec::new();
    for (index, Snapshot { program, .. }) in snapshots.values().enumerate() {
        if programs.contains(&program) {
            continue;
        }
        programs.push(program);
        let processes = Vec::from_iter(snapshots.values().filter(|it| it.program == *program));
        let mut goroutines = Vec::from_iter(processes.iter().flat_map(|it| &it.goroutines));
        // The goroutine that has failed comes first.
        goroutines.sort_by_cached_key(|it| index > 0 || !it.is_current);
        let mut stacks: Vec<(String, usize)> = Vec::new();
        for stack in goroutines.into_iter().filter_map(stack_of) {
            match stacks.iter_mut().find(|(known, _)| *known == stack) {
                Some((_, count)) => *count += 1,
                None => stacks.push((stack, 1)),
            }
        }
        match processes.len() {
            _ if stacks.is_empty() => continue,
            1 => text += &format!("\n  {program}:"),
            count => text += &format!("\n  {program}, {count} processes:"),
        }
        text.extend(stacks.iter().take(MAX_STACKS).map(|(stack, count)| format!("\n    {count} in {stack}")));
        if stacks.len() > MAX_STACKS {
            text += &format!("\n    and {} more stacks", stacks.len() - MAX_STACKS);
        }
    }
    text
}

/// Returns the library function that a goroutine is in, and below it the frames of the program's own code, if it has any.
fn stack_of(Goroutine { frames, .. }: &Goroutine) -> Option<String> {
    let innermost = frames.iter().position(|frame| frame.is_written_by_user())?;
    let called = innermost.checked_sub(1).map_or("its own code", |index| &frames[index].function);
    let activity = ACTIVITIES.iter().find(|(name, _)| called.starts_with(name)).map_or(called, |(_, it)| it);
    let own = frames.iter().filter(|frame| frame.is_written_by_user()).take(MAX_FRAMES);
    Some(own.fold(activity.to_owned(), |text, frame| format!("{text}\n        {frame}")))
}

impl Exec {
    /// Runs the seed of a failed Go program again, and returns the text about its goroutines.
    pub(super) fn goroutines(
        &self,
        command: &Command,
        failed: &RunResult,
    ) -> Result<Option<String>, CommandError> {
        // A run without a digest has ended its worker, and would do so again.
        let is_possible = debugger::IS_SUPPORTED && failed.digest.is_some() && command.steps.is_none();
        if !is_possible || !is_go_program(&command.program) {
            return Ok(None);
        }
        let file = tempfile::NamedTempFile::new()?;
        let watched = Command { keep: None, goroutines: Some(file.path().to_owned()), ..command.clone() };
        let again = self.workers.one().run(watched.recipe(failed.seed)?)?;
        let stacks = std::fs::read_to_string(file)?;
        let heading = format!(
            "goroutines at the failure, innermost call first (from a second run of seed {}):",
            failed.seed
        );
        let lines = Vec::from_iter(stacks.lines().map(printable));
        // The digests cannot be compared, because they cover the text of the failure, which says where files were saved.
        let is_same_run = again.events == failed.events && again.at_ns == failed.at_ns;
        Ok((is_same_run && !stacks.is_empty()).then(|| heading + &lines.join("\n")))
    }
}
