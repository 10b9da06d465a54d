//! The arguments of `#[stormglass::story]`. Its documentation says what they mean.

use std::path::PathBuf;
use std::time::Duration;

use stormglass_sim::Schedule;

use super::function::{ProcessSettings, TestFunction};
use super::runtime::Runtime;
use crate::Story;
use crate::campaign::{KnownFailures, Limits, Schedules, TimeBudget};
use crate::story::rules::{NO_WORKERS, StoryRules};
use crate::support::{date, duration, duration_or_zero};

/// The number of seeds of a test that sets neither `seeds` nor `time`.
const SEEDS: u64 = 100;

/// The longest delay of a thread in a test of one process. It outlasts a timeout of one second, but no generous one.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// The environment variables that replace the budget of every test.
const SEEDS_VARIABLE: &str = "STORMGLASS_SEEDS";
const TIME_VARIABLE: &str = "STORMGLASS_TIME";

/// The settings of a test. Each method is an argument of the attribute.
#[derive(Debug)]
pub struct Settings {
    seeds: Option<u64>,
    /// The real time after which no further seed is started.
    pub(super) time: Option<Duration>,
    known: Vec<&'static str>,
    pub(super) from: Option<u64>,
    schedules: Schedules,
    pub(super) corpus: PathBuf,
    pub(super) shrink: TimeBudget,
    pub(super) limits: Limits,
    limit: Option<Duration>,
    epoch: Option<Duration>,
    pub(super) process: ProcessSettings,
    rules: StoryRules,
    catches: Vec<&'static str>,
    tolerates: Vec<&'static str>,
    sometimes: Vec<&'static str>,
    /// What is wrong with the first invalid argument.
    error: Option<String>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            seeds: None,
            time: None,
            known: Vec::new(),
            from: None,
            schedules: Schedules::One(Schedule::Random),
            corpus: "stormglass-corpus".into(),
            shrink: TimeBudget::Cpu(Duration::from_secs(30)),
            limits: Limits::default(),
            limit: None,
            epoch: None,
            process: ProcessSettings { is_native: false, runtime: None, max_delay: MAX_DELAY },
            rules: StoryRules { is_test: true, ..StoryRules::default() },
            catches: Vec::new(),
            tolerates: Vec::new(),
            sometimes: Vec::new(),
            error: None,
        }
    }
}

impl Settings {
    /// See [`Story::edition`].
    pub fn edition(self, _ignored: impl Sized) -> Settings {
        self
    }

    /// See [`Story::ends_at_return`].
    pub fn ends_at_return(mut self, ends_at_return: bool) -> Settings {
        self.rules.ends_at_return = ends_at_return;
        self
    }

    /// See [`Story::supervised_panics`].
    pub fn supervised_panics(mut self, texts: impl IntoIterator<Item = &'static str>) -> Settings {
        self.rules.supervised_panics.extend(texts);
        self
    }

    /// See [`Story::workers`].
    pub fn workers(self, count: usize) -> Settings {
        let count = if count == 0 { Err(NO_WORKERS.to_owned()) } else { Ok(count) };
        self.set("workers", count, |settings, count| settings.rules.workers = Some(count))
    }

    /// The number of seeds.
    pub fn seeds(self, seeds: u64) -> Settings {
        self.set("seeds", at_least_one(seeds), |settings, seeds| settings.seeds = Some(seeds))
    }

    /// The real time for trying seeds.
    pub fn time(self, time: &str) -> Settings {
        self.set("time", duration(time), |settings, time| settings.time = Some(time))
    }

    /// The ids of the failures that do not fail the test.
    pub fn known(self, ids: impl IntoIterator<Item = &'static str>) -> Settings {
        let check = |id| {
            let invalid = || format!("{id:?} is not the id of a failure, which the failing test prints");
            if KnownFailures::is_id(id) { Ok(id) } else { Err(invalid()) }
        };
        self.set("known", ids.into_iter().map(check).collect(), |settings, ids| settings.known = ids)
    }

    /// The first seed.
    pub fn from(self, seed: u64) -> Settings {
        Settings { from: Some(seed), ..self }
    }

    /// The name of the schedule.
    pub fn schedule(self, name: &str) -> Settings {
        self.set("schedule", name.parse(), |settings, schedules| settings.schedules = schedules)
    }

    /// The folder of the failures that are kept.
    pub fn corpus(self, folder: &str) -> Settings {
        Settings { corpus: folder.into(), ..self }
    }

    /// The real time for reducing a failure.
    pub fn shrink(self, time: &str) -> Settings {
        self.set("shrink", duration(time), |settings, time| settings.shrink = TimeBudget::Real(time))
    }

    /// Sets the maximum CPU time for each run.
    pub fn timeout(self, time: &str) -> Settings {
        self.set("timeout", duration(time), |settings, time| settings.limits.timeout = Some(time))
    }

    /// The maximum virtual time of a run.
    pub fn limit(self, time: &str) -> Settings {
        self.set("limit", duration(time), |settings, time| settings.limit = Some(time))
    }

    /// The date at which wall clocks start.
    pub fn date(self, text: &str) -> Settings {
        self.set("date", date(text), |settings, epoch| settings.epoch = Some(epoch))
    }

    /// Whether all code runs on the thread of the world.
    pub fn native(mut self, native: bool) -> Settings {
        self.process.is_native = native;
        self
    }

    /// The longest time for which a seed may delay a thread of a test of one process.
    pub fn max_delay(self, time: &str) -> Settings {
        self.set("max_delay", duration_or_zero(time), |settings, time| settings.process.max_delay = time)
    }

    /// The kind of tokio's runtime, as in `tokio::test`.
    pub fn flavor(self, name: &str) -> Settings {
        let runtime = match name {
            "multi_thread" => Ok(Runtime::MultiThread),
            "current_thread" => Ok(Runtime::CurrentThread),
            "local" => Ok(Runtime::Local),
            _ => Err(format!("{name:?} is none of \"multi_thread\", \"current_thread\" and \"local\"")),
        };
        self.set("flavor", runtime, Settings::set_runtime)
    }

    /// Whether tokio's clock starts paused, as in `tokio::test`. The runtime then has one thread.
    pub fn start_paused(self, is_paused: bool) -> Settings {
        if is_paused { self.set("start_paused", Ok(Runtime::Paused), Settings::set_runtime) } else { self }
    }

    fn set_runtime(&mut self, runtime: Runtime) {
        match (self.process.runtime.replace(runtime), runtime) {
            (Some(Runtime::Paused), Runtime::MultiThread) | (Some(Runtime::MultiThread), Runtime::Paused) => {
                self.error.get_or_insert("`start_paused` needs a runtime with one thread".to_owned());
            }
            (Some(Runtime::Paused), _) => self.process.runtime = Some(Runtime::Paused),
            _ => {}
        }
    }

    /// The name that `tokio::test` has for [`workers`](Self::workers).
    pub fn worker_threads(self, count: usize) -> Settings {
        self.workers(count)
    }

    /// Accepts and ignores the arguments `name` and `crate` of `tokio::test`. The attribute passes both to this method.
    pub fn name(self, _ignored: &str) -> Settings {
        self
    }

    /// See [`Story::catches`].
    pub fn catches(self, bugs: impl IntoIterator<Item = &'static str>) -> Settings {
        Settings { catches: Vec::from_iter(bugs), ..self }
    }

    /// See [`Story::tolerates`].
    pub fn tolerates(self, variants: impl IntoIterator<Item = &'static str>) -> Settings {
        Settings { tolerates: Vec::from_iter(variants), ..self }
    }

    /// See [`Story::sometimes`].
    pub fn sometimes(self, events: impl IntoIterator<Item = &'static str>) -> Settings {
        Settings { sometimes: Vec::from_iter(events), ..self }
    }

    /// Stores a valid value. An error is kept for `validate`, since the attribute's chain of calls cannot return it.
    fn set<T>(mut self, name: &str, value: Result<T, String>, set: fn(&mut Settings, T)) -> Settings {
        match value {
            Ok(value) => set(&mut self, value),
            Err(why) => _ = self.error.get_or_insert(format!("the setting `{name}`: {why}")),
        }
        self
    }

    pub(super) fn validate(&self, function: TestFunction) -> Result<(), String> {
        let plants_bugs = !self.catches.is_empty() || !self.tolerates.is_empty();
        if plants_bugs && !matches!(function, TestFunction::Story(_)) {
            return Err(
                "`catches` and `tolerates` need a `Stage`, whose method `bug` says what to plant".to_owned()
            );
        }
        if self.process.runtime.is_some()
            && (self.process.is_native || !matches!(function, TestFunction::AsyncMain(_)))
        {
            return Err(
                "`flavor` and `start_paused` need an `async fn` without a `Stage` and without `native`"
                    .to_owned(),
            );
        }
        self.error.clone().map_or(Ok(()), Err)
    }

    /// Replaces the number of seeds and the time by those of the environment, if it has either.
    pub(super) fn with_budget_of_environment(self) -> Result<Settings, String> {
        let count =
            |text: &str| text.parse().map_err(|_| "expected a number".to_owned()).and_then(at_least_one);
        let (seeds, time) = (variable(SEEDS_VARIABLE, count)?, variable(TIME_VARIABLE, duration)?);
        Ok(if seeds.is_some() || time.is_some() { Settings { seeds, time, ..self } } else { self })
    }

    pub(super) fn max_seeds(&self) -> u64 {
        self.seeds.unwrap_or(if self.time.is_some() { u64::MAX } else { SEEDS })
    }

    pub(super) fn knows(&self, id: &str) -> bool {
        self.known.iter().any(|known| known.eq_ignore_ascii_case(id))
    }

    /// Returns `story` with these settings.
    pub(super) fn apply(&self, story: Story) -> Story {
        // A `sometimes` event counts as missed only after `min_seeds` runs, so never in the replay of a single seed.
        let story = story
            .catches(self.catches.clone())
            .tolerates(self.tolerates.clone())
            .min_seeds(if self.time.is_some() { 2 } else { self.max_seeds().max(2) });
        let mut story = self.sometimes.iter().copied().fold(story, Story::sometimes);
        story.rules = self.rules.clone();
        story.timeout = self.limits.timeout.or(story.timeout);
        story.known.clone_from(&self.known);
        if let Some(limit) = self.limit {
            story = story.limit(limit);
        }
        if let Some(epoch) = self.epoch {
            story = story.epoch(epoch);
        }
        if let Schedules::One(schedule) = self.schedules {
            story.own_schedule = Some(schedule);
        }
        // Such a test may measure durations, so a campaign must not give it a schedule that delays events.
        // Preempted threads may still stall, since that is the purpose of a build with preemption points.
        story.requires_fair_schedule =
            matches!(self.schedules, Schedules::One(Schedule::Random | Schedule::Fifo));
        story.mark_as_test(self.process.is_native);
        story
    }
}

fn at_least_one(seeds: u64) -> Result<u64, String> {
    if seeds == 0 { Err("a test needs at least one seed".to_owned()) } else { Ok(seeds) }
}

/// Parses an environment variable. An empty one counts as not set.
fn variable<T>(name: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
    let text = std::env::var_os(name).unwrap_or_default();
    let text = text.to_string_lossy();
    if text.trim().is_empty() {
        return Ok(None);
    }
    parse(text.trim()).map(Some).map_err(|why| format!("{name}={text:?}: {why}"))
}
