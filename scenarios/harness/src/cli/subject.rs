//! Resolves the arguments of a command to its *subject*: the one run that they name, by story and seed or as a finding.
//!
//! The finding of a story file has *recorded inputs*, copies of the programs and files that its run has read, which a
//! *manifest* lists. This file also decides whether the command uses those, or the *current* ones on the host.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use stormglass_sim::World;

use super::run_name::{RunName, RunNameParts};
use super::single_run::repeat;
use super::{args, guess, select};
use crate::campaign::{Attachments, Limits, Recipe, SavedRun, Schedules, manifest_of, story_near};
use crate::faults::StrategyMix;
use crate::outcome::{RunResult, StoryKind, ViolationKind};
use crate::run::Catalog;
use crate::run::ObservedRun;
use crate::run::inputs::changes::{InputChanges, listed};
use crate::run::inputs::{self, FOLDER, Manifest, TrustedStories};
use crate::support::inputs::changed_hashes;
use crate::support::{CommandError, CommandResult, begins_with, print_note, printable, shell_word};

/// The arguments that name a run.
#[derive(Args, Default)]
pub struct RunArgs {
    /// The run as it was typed.
    #[command(flatten)]
    pub name: RunName,
    /// Order of events: random, fifo, pos or pctcp3 [default: chosen by the seed]
    #[arg(long, value_name = "NAME", help_heading = "Variants", hide_short_help = true)]
    pub(super) schedule: Option<Schedules>,
    /// Fault strategies from which the seed chooses, as for `fuzz` [default: mixed]
    #[arg(long, value_name = "NAMES", help_heading = "Variants", hide_short_help = true)]
    pub(super) strategy: Option<StrategyMix>,
    #[command(flatten)]
    pub(super) pins: super::args::PinnedSettings,
    /// Use the programs and files recorded with a finding, or those now on the host [default: recorded, unless you
    /// have changed the story or your programs]
    #[arg(long, value_name = "WHICH", help_heading = "Variants", hide_short_help = true)]
    pub inputs: Option<InputArgs>,
    /// Let the story recorded with a finding run its `model-program` on this host, outside of the simulation
    #[arg(long, help_heading = "Variants", hide_short_help = true)]
    pub(super) allow_host_commands: bool,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
#[doc(hidden)]
pub enum InputArgs {
    Recorded,
    Current,
}

#[doc(hidden)]
pub struct SelectedRun {
    pub recipe: Recipe,
    /// The file that describes the run, and its content, unless the run is named as `STORY:SEED[:BUG]`.
    pub file: Option<(PathBuf, SavedRun)>,
    pub(super) source: InputSource,
}

/// Where the inputs of a run come from.
#[derive(Default)]
pub(super) struct InputSource {
    /// The finding's recorded inputs, if the run uses them instead of the host's files.
    pub(super) recording: Option<Manifest>,
    /// How the host's files and environment variables differ from the recorded ones.
    pub(super) changes: InputChanges,
    /// Whether the run has other inputs than its finding had, as far as is known.
    pub(super) has_other_inputs: bool,
}

/// Returns whether a file is a bundle, by its name or its first bytes.
pub fn is_bundle(path: &Path) -> bool {
    const GZIP: [u8; 2] = [0x1f, 0x8b];
    path.is_file() && (path.extension().is_some_and(|it| it == "bundle") || begins_with(path, &GZIP))
}

/// Describes the finding in a file by its run and the version that wrote it.
pub fn describe_finding(path: &Path) -> CommandResult<String> {
    let finding = SavedRun::load(path).map_err(CommandError::Usage)?;
    let lineage = finding.replay().lineage();
    let name = finding
        .expected
        .map_or(finding.recipe.story, |run| crate::report::run_name(&RunResult { lineage, ..run }));
    Ok(format!("{name}, by Stormglass {}", finding.stormglass))
}

impl RunArgs {
    /// Returns the run, and makes this command use its inputs. Fails if its story or its bug does not exist.
    pub fn subject(&self, stories: &Catalog) -> CommandResult<SelectedRun> {
        self.select(stories, None)
    }

    /// Like `subject`, but uses `default_seed` if the arguments name no seed.
    pub(super) fn select(&self, stories: &Catalog, default_seed: Option<u64>) -> CommandResult<SelectedRun> {
        let what = &self.name.what;
        let mut subject = match self.name.parts(stories)? {
            None => self.open_finding(stories)?,
            Some(RunNameParts { story, seed, bug }) => {
                let story =
                    select::story(stories, &story).map_err(|error| self.explain_unknown_story(error))?;
                let seed = seed.or(default_seed).ok_or_else(|| self.name.missing_seed_error())?;
                let recipe = Recipe::of_seed(story.name(), seed, bug.as_deref());
                SelectedRun { recipe, file: None, source: InputSource::default() }
            }
        };
        if self.inputs == Some(InputArgs::Recorded) && subject.source.recording.is_none() {
            return Err(CommandError::usage(format!("--inputs recorded: {what} has no recorded inputs")));
        }
        let story = select::story(stories, &subject.recipe.story)?;
        // This only checks that the bug can be planted in the story.
        select::with_bug(stories, vec![story], subject.recipe.bug.as_deref())?;
        subject.recipe.story = story.name().into();
        if let Some(warning) = stories.replay_warning(story.name()) {
            print_note(warning);
        }
        let Some(finding) = subject.finding() else {
            let recipe = &mut subject.recipe;
            *recipe = self.schedule.unwrap_or_default().recipe(story, recipe.seed, recipe.bug.as_deref());
            recipe.rules.strategy = self.strategy.unwrap_or_default();
            recipe.rules.settings.pinned = self.pins.values();
            return Ok(subject);
        };
        // A finding determines its run, so refuse the options that would change it.
        let conflict = if !self.pins.values().is_empty() {
            format!("{what} names its own settings; leave out --setting")
        } else if self.strategy.is_some() {
            format!("{what} names its own faults; leave out --strategy")
        } else if let Some(given) = self.schedule {
            let saved = finding.recipe.schedule;
            format!("--schedule {given}: {what} describes a run under {saved}; leave out --schedule")
        } else {
            return Ok(subject);
        };
        Err(CommandError::Usage(conflict))
    }

    /// Replaces the error about an unknown story if the argument is a seed or a folder of findings.
    fn explain_unknown_story(&self, error: CommandError) -> CommandError {
        let what = &self.name.what;
        if args::seed(what).is_err() {
            return self.name.folder_error().unwrap_or(error);
        }
        let suggestion = guess::suggestion_replacing(what, &format!("STORY:{what}"));
        CommandError::Usage(format!("seed {what} {}{suggestion}", guess::NEEDS_STORY))
    }

    /// Returns the arguments with which another command repeats the run that has this outcome.
    pub(super) fn arguments_to_repeat(
        &self,
        stories: &Catalog,
        is_finding: bool,
        outcome: &RunResult,
        mut limits: Limits,
    ) -> String {
        // Omit a lowered CPU limit, unless the run has reached it.
        let story_limit = select::story(stories, &outcome.story).ok().and_then(|story| story.timeout);
        let usual_limit = story_limit.unwrap_or(Limits::default().timeout());
        let has_ended_in_time =
            outcome.digest.is_some() && outcome.violation_kind() != Some(ViolationKind::OutOfTime);
        limits.timeout.take_if(|limit| has_ended_in_time && *limit <= usual_limit);
        let mut words = if is_finding { shell_word(&self.name.what) } else { outcome.reference() };
        if let Some(inputs) = self.inputs.and_then(|inputs| inputs.to_possible_value()) {
            words += &format!(" --inputs {}", inputs.get_name());
        }
        words + &self.unsaved_options(limits)
    }

    /// Returns the options that the run needs and no finding records, each after a space.
    pub(super) fn unsaved_options(&self, Limits { timeout, memory, .. }: Limits) -> String {
        const MIB: u64 = 1 << 20;
        let mut words = if self.allow_host_commands { " --allow-host-commands" } else { "" }.to_owned();
        if let Some(limit) = timeout {
            words += &format!(" --cpu-limit {}s", limit.as_secs_f64());
        }
        if memory != Limits::default().memory {
            let size = if memory % MIB == 0 { format!("{}M", memory / MIB) } else { memory.to_string() };
            words += &format!(" --memory {size}");
        }
        words
    }

    /// Loads the finding or bundle that the arguments name, chooses its inputs, and tells the user how they differ.
    /// Without `--inputs`, it uses the recorded ones, unless the user seems to be trying a fix.
    fn open_finding(&self, stories: &Catalog) -> CommandResult<SelectedRun> {
        let given = Path::new(&self.name.what);
        let unpacked = if is_bundle(given) { Some(tempfile::tempdir()?) } else { None };
        let path = match &unpacked {
            Some(folder) => stories.unpack(given, folder.path()).map_err(CommandError::Usage)?,
            None => given.to_owned(),
        };
        let mut finding = SavedRun::load(&path).map_err(CommandError::Usage)?;
        // A bundle uses its recorded inputs by default.
        let wanted = if unpacked.is_some() { self.inputs.or(Some(InputArgs::Recorded)) } else { self.inputs };
        let manifest = self.read_manifest(&path, wanted)?;
        let changes = manifest.as_ref().map(InputChanges::since).unwrap_or_default();
        let mut source = InputSource { changes, ..InputSource::default() };
        // A story file is also looked up in the folders above the finding.
        let host_story = story_near(given, &finding.recipe.story);
        let Attachments { programs: saved_hashes, inputs: manifest_hash, .. } = Attachments::read(&path);
        if !self.allow_host_commands {
            // A story that came with the finding must not run commands on the host.
            inputs::set_trust(TrustedStories::of_finding(given, Path::new(&host_story)));
        }
        let changed_programs =
            |except: &[String]| changed_hashes(saved_hashes.as_ref()?, stories.hashes(&host_story)?, except);
        // A change of the user's own files or programs, unlike one of installed packages, suggests a fix.
        let tries_fix = || {
            source.changes.edited_by_user().next().is_some()
                || changed_programs(&stories.installed_programs(&host_story)).is_some()
        };
        let has_manifest = manifest.is_some();
        let changed_variables = listed(&source.changes.variables);
        let mut changed_paths = source.changes.describe();

        if let Some(manifest) = manifest
            && (wanted == Some(InputArgs::Recorded) || (wanted.is_none() && !tries_fix()))
        {
            manifest.verify().map_err(|error| self.unusable_recording(error))?;
            source.has_other_inputs = note_lacking(&manifest);
            if let Some(names) = changed_variables {
                print_note(format!(
                    "using the recorded values of {names}; `--inputs current` uses those of your shell"
                ));
            }
            if changed_paths.is_none() && wanted.is_none() {
                changed_paths = changed_programs(&[]);
            }
            if let Some(paths) = changed_paths {
                print_note(format!(
                    "using the recorded inputs; `--inputs current` uses the host's, which differ: {paths}"
                ));
            }
            inputs::replay_with(manifest.clone(), unpacked)?;
            source.recording = Some(manifest);
        } else {
            let what = &self.name.what;
            let edited = changed_programs(&[]).or_else(|| listed(source.changes.edited_by_user()));
            source.has_other_inputs =
                edited.is_some() || changed_paths.is_some() || changed_variables.is_some();
            if let Some(names) = changed_variables {
                print_note(format!("environment variables with other values now: {names}"));
            }
            if let Some(names) = edited {
                print_note(format!("changed since {what} was written: {names}"));
            }
            if has_manifest {
                let paths = changed_paths.map(|paths| format!(", which differ: {paths}")).unwrap_or_default();
                let advice = if wanted.is_none() { "; `--inputs recorded` uses the finding's" } else { "" };
                print_note(format!("using the current inputs{advice}{paths}"));
            } else if manifest_hash.is_some() && wanted.is_none() {
                print_note(format!(
                    "using the current inputs: the folder {FOLDER} next to {what} lacks the recorded ones"
                ));
            }
            finding.recipe.story = host_story;
        }
        Ok(SelectedRun { recipe: finding.replay(), file: Some((given.to_owned(), finding)), source })
    }

    /// Reads a finding's manifest. It must be intact and for this CPU, unless the current inputs are wanted.
    fn read_manifest(&self, finding: &Path, wanted: Option<InputArgs>) -> CommandResult<Option<Manifest>> {
        if wanted == Some(InputArgs::Current) {
            return Ok(manifest_of(finding).unwrap_or(None));
        }
        let manifest = manifest_of(finding).map_err(|error| self.unusable_recording(error))?;
        if let Some(manifest) = &manifest {
            manifest.check_architecture().map_err(|error| self.unusable_recording(error))?;
        }
        Ok(manifest)
    }

    fn unusable_recording(&self, error: io::Error) -> CommandError {
        let text = format!("{}: {error}; `--inputs current` uses the files of the host", self.name.what);
        CommandError::Usage(printable(&text))
    }
}

impl SelectedRun {
    pub(super) fn finding(&self) -> Option<&SavedRun> {
        self.file.as_ref().map(|(_, finding)| finding)
    }

    /// Returns the description of what the failure needs, which only a shrunk finding has.
    pub(super) fn shrink_summary(&self) -> Option<&str> {
        self.finding()?.summary.as_deref()
    }

    /// Returns the path for an output with this extension: next to the finding, or else in `findings/`.
    pub(super) fn default_output(&self, extension: &str) -> PathBuf {
        match &self.file {
            Some((path, _)) => path.with_extension(extension),
            None => Path::new("findings").join(format!("{}.{extension}", self.recipe.name())),
        }
    }

    /// Returns the file name under which this run would be saved as a finding.
    pub fn file_name(&self) -> String {
        self.recipe.name() + ".json"
    }

    /// Returns the kind of the run's story. Whether a Rust story starts executables is only known after running it, so
    /// that part is taken from the finding, if there is one.
    pub fn profile(&self, stories: &Catalog) -> StoryKind {
        let stored = self.finding().map(SavedRun::profile);
        stories.profile(&self.recipe.story).of_run(stored == Some(StoryKind::Executables))
    }

    /// Repeats the run, and returns it as a finding of this build. Fails unless it ends as its file says.
    pub fn confirmed(&self, limits: Limits) -> CommandResult<SavedRun> {
        let outcome = repeat(self.recipe.clone(), limits)?;

        match &self.file {
            None => Ok(SavedRun::new(&self.recipe, outcome)),
            Some((_, old)) if old.is_repeated_by(&outcome) => Ok(old.renewed(outcome)),
            Some((path, _)) => Err(CommandError::usage(format!(
                "{}: the run does not end as the file says; `replay` shows how it differs",
                path.display()
            ))),
        }
    }

    /// Repeats the run in this process until a time, or to its end, and then runs `visitor`.
    pub fn visit(
        self,
        stories: &Catalog,
        limits: Limits,
        time: Duration,
        visitor: impl AsyncFnOnce(World) + Clone + Send + Sync + 'static,
    ) -> CommandResult<RunResult> {
        let run = limits.observed_run(stories, self.recipe)?;
        if run.story.has_trials() {
            return Err(CommandError::usage("this story runs on threads of the test; `debug` looks into it"));
        }

        Ok(run
            .visit(&|request| stories.story_of(request).ok(), &|sim| sim.visit_at(time, visitor.clone()))
            .result)
    }
}

impl Limits {
    /// Prepares a run in this process, with the limits that a worker would give it.
    pub(super) fn observed_run(self, stories: &Catalog, recipe: Recipe) -> CommandResult<ObservedRun> {
        let mut request = recipe.request();
        request.limits.memory = Some(self.memory);
        let story = stories.story_of(&request).map_err(CommandError::Usage)?;
        request.limits.timeout = self.timeout.or(story.timeout).or(Some(self.timeout()));
        Ok(ObservedRun { story, request })
    }
}

/// Names the private inputs of a finding that the host lacks. Returns whether there are any.
fn note_lacking(manifest: &Manifest) -> bool {
    let Some(names) = listed(manifest.lacking.iter().map(|query| &query.name)) else { return false };
    print_note(format!(
        "this machine lacks the finding's private inputs, and uses its own where it has them: {names};\n    \
         `bundle` packs them on the machine that saved the finding"
    ));
    true
}
