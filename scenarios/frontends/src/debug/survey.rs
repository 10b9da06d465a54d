//! Lists the processes of a run, and chooses those that the debugger follows.
#![expect(clippy::disallowed_types, reason = "the run and the command never use the survey at the same time")]

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use stormglass_harness::internal::{
    CommandError, DebugRequest, failure_details, print_note, printable, span,
};
use stormglass_sim::process::debugger::{Debuggee, Description, Ending, Observer, ProcessId, Traps};

/// Activity is counted in intervals of this length, so that a server outranks a script that is briefly busy.
const INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Choice {
    /// The process in which the session begins.
    pub(super) first: ProcessId,
    /// That process, and one with the same program in each other start of the node.
    pub(super) followed: BTreeSet<ProcessId>,
    pub(super) description: Description,
    /// The program and its libraries.
    pub(super) files: Vec<File>,
    /// The labels of the other processes on the node at that time.
    pub(super) others: Vec<String>,
    pub(super) digest: Option<u64>,
}

struct Process {
    id: ProcessId,
    description: Description,
    began: Duration,
    last_seen: Duration,
    active_intervals: u64,
}

#[derive(Default)]
struct Survey {
    processes: BTreeMap<ProcessId, Process>,
    /// The files that each program on the chosen node has mapped.
    files: BTreeMap<String, Vec<File>>,
}

#[derive(Clone)]
struct Surveyor {
    node: Option<String>,
    survey: Arc<Mutex<Survey>>,
}

impl Surveyor {
    fn survey(&self) -> MutexGuard<'_, Survey> {
        self.survey.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, debuggee: &dyn Debuggee) {
        let (id, now) = (debuggee.id(), debuggee.now());
        let new = || Process {
            id,
            description: debuggee.describe(),
            began: now,
            last_seen: now,
            active_intervals: 0,
        };
        let mut survey = self.survey();
        let process = survey.processes.entry(id).or_insert_with(new);
        let interval = |time: Duration| time.as_nanos() / INTERVAL.as_nanos();
        process.active_intervals += u64::from(interval(now) != interval(process.last_seen));
        process.last_seen = now;
    }
}

impl Observer for Surveyor {
    fn before_instruction(&mut self, process: &dyn Debuggee, _: bool) -> Option<Traps> {
        self.note(process);
        Some(Traps::default())
    }

    fn before_end(&mut self, process: &dyn Debuggee, _: Ending) {
        self.note(process);
        let Description { node, program, .. } = process.describe();
        let code = process.code();
        let mut survey = self.survey();
        let known = survey.files.entry(program).or_default();
        if self.node.as_ref().is_none_or(|chosen| *chosen == node) && code.len() > known.len() {
            *known = code.iter().filter_map(|it| it.file.try_clone().ok()).collect();
        }
    }
}

/// Returns the last part of the path of a program.
pub(super) fn program_name(description: &Description) -> &str {
    description.program.rsplit('/').next().unwrap_or_default()
}

impl Process {
    fn is_called(&self, name: &str) -> bool {
        [program_name(&self.description), &self.description.program, &self.id.pid.to_string()].contains(&name)
    }

    /// Of two processes that are equally active, the later one wins: a script comes before the server that it starts.
    fn rank(&self) -> impl Ord + use<> {
        (self.active_intervals, self.id)
    }
}

fn listed<'a>(names: impl Iterator<Item = &'a str>) -> String {
    Vec::from_iter(BTreeSet::from_iter(names)).join(", ")
}

/// Makes the run without a debugger, and finds the process that the request means.
pub(super) fn choose(request: &mut DebugRequest<'_>) -> Result<Choice, CommandError> {
    let surveyor = Surveyor { node: request.node.clone(), survey: Arc::default() };
    let outcome = request.run.settle(request.story_of, &|| {
        *surveyor.survey() = Survey::default();
        Box::new(surveyor.clone())
    });
    let Survey { processes, mut files } = std::mem::take(&mut *surveyor.survey());
    let end = Duration::from_nanos(outcome.at_ns);
    if processes.is_empty() {
        return Err(CommandError::usage(format!(
            "no executable runs in this story{}",
            failure_details(&outcome)
        )));
    }
    if end < request.at {
        return Err(CommandError::usage(format!("--at: the run ends earlier, at {}", span(end))));
    }
    let usage = |why: String| CommandError::usage(printable(&why));
    let mut of_node = of_node(&processes, request.node.as_deref()).map_err(usage)?;
    let first = first_process(&of_node, request).map_err(usage)?;
    let time = request.at.max(first.began);
    let others =
        of_node.iter().filter(|it| it.id.pid != first.id.pid && (it.began..=it.last_seen).contains(&time));
    let others = others.map(|it| format!("{} ({})", it.id.pid, program_name(&it.description))).collect();
    of_node.retain(|it| it.id.start != first.id.start && it.description.program == first.description.program);
    let starts = of_node.chunk_by(|one, next| one.id.start == next.id.start);
    let counterparts = starts.filter_map(|start| start.iter().max_by_key(|it| it.rank()));
    Ok(Choice {
        first: first.id,
        followed: counterparts.map(|it| it.id).chain([first.id]).collect(),
        description: first.description.clone(),
        files: files.remove(&first.description.program).unwrap_or_default(),
        others,
        digest: outcome.digest,
    })
}

fn of_node<'a>(
    all: &'a BTreeMap<ProcessId, Process>,
    node: Option<&str>,
) -> Result<Vec<&'a Process>, String> {
    let found = Vec::from_iter(all.values().filter(|it| node.is_none_or(|name| name == it.description.node)));
    if found.is_empty() || found.iter().any(|it| it.id.node != found[0].id.node) {
        return Err(format!(
            "--node: choose one of {}",
            listed(all.values().map(|it| &*it.description.node))
        ));
    }
    Ok(found)
}

/// Returns the most active process of the wanted program at the wanted time, or else the next one that starts.
fn first_process<'a>(of_node: &[&'a Process], request: &DebugRequest<'_>) -> Result<&'a Process, String> {
    let named =
        of_node.iter().copied().filter(|it| request.process.as_ref().is_none_or(|name| it.is_called(name)));
    let Some(busiest) = named.clone().max_by_key(|it| it.rank()) else {
        let programs = listed(of_node.iter().map(|it| program_name(&it.description)));
        return Err(format!("--process: the node runs {programs}"));
    };
    // A script may fail after its busiest program has ended.
    let later = named.clone().filter(|it| it.last_seen >= request.at);
    let description = match later.clone().max_by_key(|it| it.rank()) {
        Some(other) if later.clone().all(|it| it.description.program != busiest.description.program) => {
            let name = program_name(&busiest.description);
            print_note(printable(&format!("{name} has already ended; an earlier `--at` shows it")));
            &other.description
        }
        _ => &busiest.description,
    };
    let candidates = named.filter(|it| it.description.program == description.program);
    let remaining = candidates.clone().filter(|it| it.last_seen >= request.at);
    remaining.max_by_key(|it| (Reverse(it.began.max(request.at)), it.rank())).ok_or_else(|| {
        let end = span(candidates.map(|it| it.last_seen).max().unwrap_or_default());
        format!("--at: {} on {} ends earlier, at {end}", program_name(description), description.node)
    })
}
