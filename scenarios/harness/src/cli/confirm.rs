//! Prepares a finding for `stormglass confirm`, whose front end runs it on the real kernel.
//!
//! A real run has other timing, so its seed alone would give other faults. The recipe therefore gets the finding's
//! faults: as *steps*, which list those that a fault strategy has applied, and as *overrides*, which fix single random
//! decisions. To *calm* a stream of decisions is to give all of them their fault-free value.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stormglass_sim::chance::{Decision, DecisionKind, Overrides};
use stormglass_sim::{Schedule, World};

use crate::Story;
use crate::campaign::replayable_manifest;
use crate::campaign::{Limits, Recipe, RunRequest, SavedRun};
use crate::faults::AppliedFault;
use crate::outcome::{RunResult, Tolerance};
use crate::run::{self, inputs};
use crate::support::{
    CommandError, CommandResult, FaultName, Kind, RandomStream, planned_fault_stream, prefix, test_program,
};

/// How completely a fault can be injected on the real kernel.
#[derive(PartialEq)]
enum RealFaultSupport {
    Full,
    /// The text describes what is missing.
    Partial(&'static str),
    None,
}

impl RealFaultSupport {
    /// Returns how completely a fault can be injected, given its name in an outcome's fault counts.
    fn of(noun: &str) -> Self {
        use Kind::*;
        match Kind::all().find(|kind| kind.name().noun == noun) {
            Some(
                Partitions | Delays | Crashes | Pauses | ClientPauses | Restarts | Upgrades | Commands
                | Wipes | Membership,
            ) => Self::Full,
            Some(PowerLosses) => Self::Partial("the node is killed instead, and keeps its unsynced data"),
            Some(SlowNodes) => Self::Partial("its messages are delayed, but its disk is not"),
            None if noun == FaultName::FINAL_RESTART.noun => Self::Full,
            _ => Self::None,
        }
    }
}

fn can_inject(fault: FaultName) -> bool {
    RealFaultSupport::of(fault.noun) != RealFaultSupport::None
}

/// The name under which an outcome's fault counts list the SIGTERM sent for a restart or an upgrade.
const GRACEFUL_STOP: &str = "graceful stop";

/// A kind of fault in the finding that cannot be injected on the real kernel, or only in part.
#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub struct MissingFault {
    /// The name of the fault, such as "power loss".
    pub fault: String,
    /// What a real run does instead of this fault, if anything.
    pub instead: Option<&'static str>,
}

/// Everything that a process needs to repeat a finding's run on the real kernel.
#[derive(Clone, Serialize, Deserialize)]
pub struct RealRun {
    /// The story and seed to run, with overrides that reproduce the finding's faults.
    #[serde(rename = "unit")]
    pub request: RunRequest,
    /// Whether any message in the simulated run took longer than its link's minimum latency.
    pub has_jitter: bool,
    /// The shared libraries that the programs loaded in the simulated run.
    pub libraries: Vec<PathBuf>,
}

impl RealRun {
    /// Calls `prepare` and then runs the story in this process.
    pub fn perform(&self, mut story: Story, prepare: impl Fn(World) + Send + Sync + 'static) -> RunResult {
        let body = story.run.clone();
        story.run = Arc::new(move |stage| {
            prepare(stage.world());
            body(stage)
        });
        run::once(&story, &self.request, None)
    }
}

/// The information needed to repeat a finding on the real kernel, collected by replaying it.
pub struct Confirmation {
    /// The run to repeat.
    pub run: RealRun,
    /// The faults that cannot be injected.
    pub missing: BTreeSet<MissingFault>,
    /// Whether the simulated replay reproduced the finding's failure.
    pub has_replayed: bool,
    finding: SavedRun,
}

impl Confirmation {
    /// Replays the finding at `path`, with its recorded inputs if it has any, and derives the real run from that.
    /// `current` describes the same run, using the version of the story that is now on the host.
    pub fn prepare(path: &Path, current: Recipe, limits: Limits) -> CommandResult<Confirmation> {
        let finding = SavedRun::load(path).map_err(CommandError::Usage)?;
        let manifest = replayable_manifest(path);
        let files = manifest.iter().flat_map(|manifest| manifest.contents());
        let libraries =
            files.map(|file| PathBuf::from(&file.query.name)).filter(|path| is_library(path)).collect();
        let replay = |recipe| limits.pool(1).record(recipe);
        let (outcome, decisions) = match manifest {
            Some(manifest) => inputs::with_recorded(manifest, || replay(finding.replay()))??,
            None => replay(current.clone())?,
        };
        let has_replayed = finding.is_repeated_by(&outcome);
        // Drop the schedule and the end time: Linux schedules a real run, which may fail later.
        let mut recipe = Recipe { schedule: Schedule::default(), until_ns: None, ..current };
        pin_faults(&mut recipe.overrides, &decisions);
        let faulty: Vec<_> =
            decisions.into_iter().filter(|decision| decision.value != decision.calm).collect();
        let has_jitter =
            faulty.iter().any(|decision| decision.decision_kind() == Some(DecisionKind::Latency));
        let mut missing = missing_faults(finding.expected.as_ref().unwrap_or(&outcome), &faulty);

        // Findings up to format 5 store no steps, but their replay has them.
        let saved = finding.expected.as_ref().filter(|run| !run.steps.is_empty());
        let steps = &saved.unwrap_or(&outcome).steps;
        // No steps usually means that none were recorded. But a failed run with a fault strategy records all of them, so it
        // really had no faults, and must get none.
        if !steps.is_empty() || (!outcome.tested.strategies.is_empty() && outcome.verdict.is_failure()) {
            recipe =
                recipe.with_scripts(&outcome.scripts).with_steps(real_steps(steps.clone(), &mut missing));
        }
        // Switch off the planned faults of every kind that cannot be injected.
        for name in FaultName::all().filter(|name| !can_inject(*name)) {
            recipe.overrides.calm(planned_fault_stream(name));
        }
        Ok(Confirmation {
            run: RealRun { request: recipe.request(), has_jitter, libraries },
            missing,
            has_replayed,
            finding,
        })
    }

    /// Brings back the clients and operations that `shrink` has removed.
    pub fn restore_workload(&mut self) {
        let is_of_workload =
            |name: &str| matches!(name.into(), RandomStream::Clients | RandomStream::Step(_));
        let overrides = &mut self.run.request.recipe.overrides;
        overrides.calm_streams.retain(|stream| !is_of_workload(stream));
        overrides.points.retain(|stream, _| !is_of_workload(stream));
    }

    /// Counts the faults injected in a run on the real kernel, by kind. Power losses count as
    /// crashes, and kinds that cannot be injected are left out.
    pub fn real_faults(outcome: &RunResult) -> BTreeMap<String, u64> {
        let mut faults = outcome.tested.faults.clone();
        if let Some(count) = faults.remove(Kind::PowerLosses.name().noun) {
            *faults.entry(Kind::Crashes.name().noun.to_owned()).or_default() += count;
        }
        faults
            .retain(|noun, _| noun == GRACEFUL_STOP || RealFaultSupport::of(noun) != RealFaultSupport::None);
        faults
    }

    /// Returns whether a run on the real kernel reproduced the finding's failure.
    pub fn recurs_in(&self, outcome: &RunResult) -> bool {
        self.finding.recurs_in(outcome, Tolerance::RealKernel)
    }
}

/// Returns the steps that a real run can take, and adds to `missing` those that it can only approximate.
fn real_steps(mut steps: Vec<AppliedFault>, missing: &mut BTreeSet<MissingFault>) -> Vec<AppliedFault> {
    steps.retain(|step| can_inject(step.kind.name()) && !step.is_at_crash_point);
    for step in &mut steps {
        // A real cluster shows no disk operations or messages, so a fault that waited for one gets its time instead.
        if step.forget_hidden_events() {
            missing.insert(MissingFault {
                fault: format!("{} at a certain disk operation or message", step.kind.name().noun),
                instead: Some("it comes at the same time of the storm instead"),
            });
        }
    }
    steps
}

fn is_library(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.is_absolute() && (name.ends_with(".so") || name.contains(".so.")) && path.is_file()
}

/// Overrides a run so that it gets only those faults of `decisions` that can be injected on the real kernel. A real run
/// may last longer than the finding, and would otherwise get more. A `Happens` stream decides whether each fault of a
/// kind takes place, so all are calmed, and then the finding's decisions about faults are set again.
fn pin_faults(overrides: &mut Overrides, decisions: &[Decision]) {
    use RandomStream::{Happens, Timing, Weather};
    overrides.redraws.clear();
    for fault in FaultName::all() {
        overrides.calm(Happens(fault).to_string());
    }
    for decision in decisions {
        if let RandomStream::Kind(_) | Happens(_) | Timing(_) | Weather(_) = decision.stream.as_str().into() {
            overrides.set(decision.stream.clone(), decision.index, decision.value);
        }
    }
    overrides.points.retain(|stream, _| match stream.as_str().into() {
        // Drop the faults of a fault strategy, whose stream names have a suffix. The recorded steps repeat them.
        plain @ Happens(fault) => can_inject(fault) && *stream == plain.to_string(),
        _ => true,
    });
}

/// Returns the fault kinds of a simulated run that cannot be fully injected on the real kernel.
fn missing_faults(outcome: &RunResult, faulty: &[Decision]) -> BTreeSet<MissingFault> {
    // Collect faults from both the decisions and the outcome's counts: the counts do not say what
    // caused a crash, and the `Happens` decisions omit faults that affect single messages.
    let decided = faulty.iter().filter_map(|decision| match decision.stream.as_str().into() {
        RandomStream::Happens(fault) => Some(fault.noun.to_owned()),
        _ => None,
    });
    let counted = outcome.tested.faults.keys().filter(|name| *name != GRACEFUL_STOP).cloned();
    let describe = |fault: String| match RealFaultSupport::of(&fault) {
        RealFaultSupport::Full => None,
        RealFaultSupport::Partial(instead) => Some(MissingFault { fault, instead: Some(instead) }),
        RealFaultSupport::None => Some(MissingFault { fault, instead: None }),
    };
    decided.chain(counted).filter_map(describe).collect()
}

/// Returns the command that starts this program again with a subcommand.
pub fn own_command(subcommand: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    test_program::pass_arguments(&mut command, &[prefix::prefix(), &[subcommand.into()]].concat());
    command
}
