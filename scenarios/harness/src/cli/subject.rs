//! Resolves the arguments of a command to the run that they name, and loads the recorded inputs with which a finding
//! replays.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use stormglass_sim::World;

use super::run_name::{RunName, RunNameParts};
use super::{args, guess, select};
use crate::campaign::{Attachments, Limits, RunRequest, SavedRun, Schedules, story_near};
use crate::faults::StrategyMix;
use crate::outcome::{RunResult, StoryKind, ViolationKind};
use crate::run::Catalog;
use crate::run::inputs::changes::{InputChanges, listed};
use crate::run::inputs::{self, FOLDER, InputStore, Manifest, TrustedStories};
use crate::run::visit::visit;
use crate::story::ThreadPolicy;
use crate::support::inputs::changes;
use crate::support::{CommandError, print_note, printable, shell_word};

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
    pub(super) pins: crate::outcome::PinnedSettings,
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
    pub request: RunRequest,
    /// The file that describes the run, and its content, unless the run is named as `STORY:SEED[:BUG]`.
    pub file: Option<(PathBuf, SavedRun)>,
    pub(super) source: InputSource,
}

/// Where the inputs of a run come from.
#[derive(Default)]
pub(super) struct InputSource {
    /// The list of the finding's recorded inputs, if the run uses them instead of the host's files.
    pub(super) manifest: Option<Manifest>,
    /// How the host's files and environment variables differ from the recorded ones.
    pub(super) changes: InputChanges,
    /// Whether the run has other inputs than its finding had, as far as is known.
    pub(super) differs: bool,
}

/// Returns whether a file is a bundle, by its name or its first bytes.
pub fn is_bundle(path: &Path) -> bool {
    const GZIP: [u8; 2] = [0x1f, 0x8b];
    let mut start = [0; 2];
    path.is_file()
        && (path.extension().is_some_and(|it| it == "bundle")
            || File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == GZIP)
}

/// Returns the manifest of a finding, if this host can replay its recording.
pub(crate) fn replayable_manifest(finding: &Path) -> Option<Manifest> {
    manifest_of(finding).ok()?.filter(|it| it.check_architecture().is_ok() && it.verify().is_ok())
}

/// Reads the manifest of a finding; `None` if it names none, or the store lacks it.
pub fn manifest_of(finding: &Path) -> io::Result<Option<Manifest>> {
    Attachments::read(finding).inputs.map_or(Ok(None), |hash| InputStore::next_to(finding)?.manifest(&hash))
}

/// Describes the finding in a file by its run and the version that wrote it.
pub fn describe_finding(path: &Path) -> Result<String, CommandError> {
    let finding = SavedRun::load(path).map_err(CommandError::Usage)?;
    let lineage = finding.request().lineage();
    let name =
        finding.expected.map_or(finding.story, |run| crate::report::run_name(&RunResult { lineage, ..run }));
    Ok(format!("{name}, by Stormglass {}", finding.stormglass))
}

impl RunArgs {
    /// Returns the run, and makes this command use its inputs. Fails if its story or its bug does not exist.
    pub fn subject(&self, stories: &Catalog) -> Result<SelectedRun, CommandError> {
        self.subject_or(stories, None)
    }

    /// Like `subject`, but uses `default_seed` if the arguments name no seed.
    pub(super) fn subject_or(
        &self,
        stories: &Catalog,
        default_seed: Option<u64>,
    ) -> Result<SelectedRun, CommandError> {
        let what = &self.name.what;
        let mut subject = match self.name.parts(stories)? {
            None => self.open(stories)?,
            Some(RunNameParts { story, seed, bug }) => {
                let story = select::story(stories, &story).map_err(|error| self.explain(error))?;
                let seed = seed.or(default_seed).ok_or_else(|| self.name.missing_seed())?;
                SelectedRun {
                    request: RunRequest::new(story.name(), seed, bug.as_deref()),
                    file: None,
                    source: InputSource::default(),
                }
            }
        };
        if self.inputs == Some(InputArgs::Recorded) && subject.source.manifest.is_none() {
            return Err(CommandError::usage(format!("--inputs recorded: {what} has no recorded inputs")));
        }
        let story = select::story(stories, &subject.request.story)?;
        // This only checks that the bug can be planted in the story.
        select::with_bug(stories, vec![story], subject.request.bug.as_deref())?;
        subject.request.story = story.name().into();
        stories.advice(story.name()).into_iter().for_each(print_note);
        match (&subject.file, self.schedule) {
            (None, schedules) => {
                let request = &mut subject.request;
                *request = schedules.unwrap_or_default().request(story, request.seed, request.bug.as_deref());
                request.rules.strategy = self.strategy.unwrap_or_default();
                request.rules.settings.pinned = self.pins.values();
                Ok(subject)
            }
            (Some(_), _) if !self.pins.values().is_empty() => {
                Err(CommandError::usage(format!("{what} names its own settings; leave out --setting")))
            }
            (Some(_), _) if self.strategy.is_some() => {
                Err(CommandError::usage(format!("{what} names its own faults; leave out --strategy")))
            }
            (Some((_, finding)), Some(schedules)) => Err(CommandError::usage(format!(
                "--schedule {schedules}: {what} describes a run under {}; leave out --schedule",
                finding.schedule
            ))),
            (Some(_), None) => Ok(subject),
        }
    }

    /// Replaces the error about an unknown story if the argument is a seed or a folder of findings.
    fn explain(&self, error: CommandError) -> CommandError {
        let what = &self.name.what;
        if args::seed(what).is_err() {
            return self.name.folder_error().unwrap_or(error);
        }
        let complete = |word: &String| if word == what { format!("STORY:{what}") } else { word.clone() };
        let words = Vec::from_iter(guess::typed().iter().map(complete));
        CommandError::Usage(format!(
            "seed {what} needs a story: a TOML file, or a name from `list`{}",
            guess::suggestion(&words)
        ))
    }

    /// Returns the arguments with which another command repeats the run that has this outcome.
    pub(super) fn reference(
        &self,
        stories: &Catalog,
        is_file: bool,
        outcome: &RunResult,
        mut limits: Limits,
    ) -> String {
        // A lowered limit only matters to a run that has reached it.
        let usual = select::story(stories, &outcome.story)
            .ok()
            .and_then(|it| it.timeout)
            .unwrap_or(Limits::default().timeout());
        let has_ended_in_time =
            outcome.digest.is_some() && outcome.violation_kind() != Some(ViolationKind::OutOfTime);
        limits.timeout.take_if(|limit| has_ended_in_time && *limit <= usual);
        let mut words = if is_file { shell_word(&self.name.what) } else { outcome.reference() };
        let inputs = self.inputs.and_then(|inputs| inputs.to_possible_value());
        words.extend(inputs.map(|inputs| format!(" --inputs {}", inputs.get_name())));
        words + &self.options(limits)
    }

    /// Returns the options that the run needs and no finding records, each after a space.
    pub(super) fn options(&self, limits: Limits) -> String {
        let mut words = String::from_iter(self.allow_host_commands.then_some(" --allow-host-commands"));
        words.extend(limits.timeout.map(|limit| format!(" --cpu-limit {}s", limit.as_secs_f64())));
        words.extend((limits.memory != Limits::default().memory).then(|| match limits.memory % (1 << 20) {
            0 => format!(" --memory {}M", limits.memory >> 20),
            _ => format!(" --memory {}", limits.memory),
        }));
        words
    }

    fn open(&self, stories: &Catalog) -> Result<SelectedRun, CommandError> {
        let (what, given) = (&self.name.what, Path::new(&self.name.what));
        let unpacked = is_bundle(given).then(tempfile::tempdir).transpose()?;
        let path = match &unpacked {
            Some(folder) => stories.unpack(given, folder.path()).map_err(CommandError::Usage)?,
            None => given.to_owned(),
        };
        let mut finding = SavedRun::load(&path).map_err(CommandError::Usage)?;
        let damaged = |error| {
            CommandError::usage(printable(&format!(
                "{what}: {error}; `--inputs current` uses the files of the host"
            )))
        };
        // A bundle uses its recorded inputs by default.
        let wanted = self.inputs.or(unpacked.as_ref().map(|_| InputArgs::Recorded));
        let manifest = match manifest_of(&path) {
            Err(_) if wanted == Some(InputArgs::Current) => None,
            manifest => manifest.map_err(damaged)?,
        };
        let usable = manifest.as_ref().filter(|_| wanted != Some(InputArgs::Current));
        usable.map_or(Ok(()), Manifest::check_architecture).map_err(damaged)?;
        let mut source = InputSource {
            changes: manifest.as_ref().map(InputChanges::since).unwrap_or_default(),
            ..InputSource::default()
        };
        // `here` names the story on the host. A story file is also looked up in the folders above the finding.
        let (here, Attachments { programs, inputs, .. }) =
            (story_near(given, &finding.story), Attachments::read(&path));
        if !self.allow_host_commands {
            // A story that came with the finding must not run commands on the host.
            inputs::set_trust(TrustedStories::of_finding(given, Path::new(&here)));
        }
        let changed = |except: &[String]| changes(programs.as_ref()?, stories.hashes(&here)?, except);
        // A change of the user's own files or programs, unlike one of installed packages, suggests a fix.
        let tries_fix =
            || source.changes.own().next().is_some() || changed(&stories.installed(&here)).is_some();
        let different = source.changes.describe();
        match manifest {
            Some(manifest) if wanted.map_or_else(|| !tries_fix(), |it| it == InputArgs::Recorded) => {
                manifest.verify().map_err(damaged)?;
                if let Some(names) = listed(&source.changes.variables) {
                    print_note(format!(
                        "using the recorded values of {names}; `--inputs current` uses those of your shell"
                    ));
                }
                if let Some(paths) = different.or_else(|| wanted.is_none().then(|| changed(&[]))?) {
                    print_note(format!(
                        "using the recorded inputs; `--inputs current` uses the host's, which differ: {paths}"
                    ));
                }
                inputs::replay_with(manifest.clone(), unpacked)?;
                source.manifest = Some(manifest);
            }
            manifest => {
                let changed = changed(&[]).or_else(|| listed(source.changes.own()));
                let variables = listed(&source.changes.variables);
                source.differs = changed.is_some() || different.is_some() || variables.is_some();
                variables.inspect(|names| {
                    print_note(format!("environment variables with other values now: {names}"))
                });
                changed.inspect(|names| print_note(format!("changed since {what} was written: {names}")));
                if manifest.is_some() {
                    let paths = different.map(|paths| format!(", which differ: {paths}")).unwrap_or_default();
                    let advice =
                        if wanted.is_none() { "; `--inputs recorded` uses the finding's" } else { "" };
                    print_note(format!("using the current inputs{advice}{paths}"));
                } else if inputs.is_some() && wanted.is_none() {
                    print_note(format!(
                        "using the current inputs: the folder {FOLDER} next to {what} lacks the recorded ones"
                    ));
                }
                finding.story = here;
            }
        }
        Ok(SelectedRun { request: finding.request(), file: Some((given.to_owned(), finding)), source })
    }
}

impl SelectedRun {
    /// Returns the file name under which this run would be saved as a finding.
    pub fn file_name(&self) -> String {
        self.request.name() + ".json"
    }

    /// Returns the kind of the run's story. Whether a Rust story starts executables is only known after running it, so
    /// that part is taken from the finding, if there is one.
    pub fn profile(&self, stories: &Catalog) -> StoryKind {
        let stored = self.file.as_ref().map(|(_, finding)| finding.profile());
        stories.profile(&self.request.story).of_run(stored == Some(StoryKind::Executables))
    }

    /// Repeats the run, and returns it as a finding of this build. Fails unless it ends as its file says.
    pub fn confirmed(&self, limits: Limits) -> Result<SavedRun, CommandError> {
        let outcome = limits.pool(1).run_all(vec![self.request.clone()])?.remove(0);
        let new = SavedRun::new(outcome.clone(), self.request.overrides.clone());
        match &self.file {
            None => Ok(new),
            Some((_, old)) if old.is_repeated_by(&outcome) => {
                Ok(SavedRun { until_ns: old.until_ns, summary: old.summary.clone(), ..new })
            }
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
        visitor: impl AsyncFnOnce(World) + Clone + Send + 'static,
    ) -> Result<RunResult, CommandError> {
        let request = RunRequest { memory: Some(limits.memory), ..self.request };
        let story = stories.story_of(&request).map_err(CommandError::Usage)?;
        if story.threads() == ThreadPolicy::AfterTrial {
            return Err(CommandError::usage("this story runs on threads of the test; `debug` looks into it"));
        }
        let timeout = limits.timeout.or(story.timeout).or(Some(limits.timeout()));
        Ok(visit(&story, RunRequest { timeout, ..request }, time, visitor))
    }
}
