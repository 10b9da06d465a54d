//! The arguments of `#[stormglass::story]`. Its documentation says what they mean.

use std::path::PathBuf;
use std::time::Duration;

use stormglass_sim::Schedule;

use crate::campaign::{Limits, Schedules};
use crate::story::edition::{Edition, Rules};
use crate::story::{Story, Threads};
use crate::support::units::{date, duration};

/// The settings of a test. Each method is an argument of the attribute.
#[derive(Debug)]
pub struct Settings {
    pub(super) seeds: u64,
    pub(super) from: Option<u64>,
    pub(super) schedules: Schedules,
    pub(super) corpus: PathBuf,
    pub(super) shrink: Duration,
    pub(super) limits: Limits,
    limit: Option<Duration>,
    epoch: Option<Duration>,
    native: bool,
    rules: Rules,
    catches: Vec<&'static str>,
    tolerates: Vec<&'static str>,
    sometimes: Vec<&'static str>,
    /// What is wrong with the first invalid argument.
    error: Option<String>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            seeds: 100,
            from: None,
            schedules: Schedules::default(),
            corpus: "stormglass-corpus".into(),
            shrink: Duration::from_secs(30),
            limits: Limits::default(),
            limit: None,
            epoch: None,
            native: false,
            rules: Rules { is_test: true, ..Rules::default() },
            catches: Vec::new(),
            tolerates: Vec::new(),
            sometimes: Vec::new(),
            error: None,
        }
    }
}

impl Settings {
    /// See [`Story::edition`].
    pub fn edition(self, edition: u32) -> Settings {
        self.set("edition", Edition::numbered(edition), |settings, edition| settings.rules.edition = edition)
    }

    /// See [`Story::supervised_panics`].
    pub fn supervised_panics(mut self, texts: impl IntoIterator<Item = &'static str>) -> Settings {
        self.rules.supervised_panics.extend(texts);
        self
    }

    /// The number of seeds.
    pub fn seeds(self, seeds: u64) -> Settings {
        let seeds = if seeds == 0 { Err("a test needs at least one".to_owned()) } else { Ok(seeds) };
        self.set("seeds", seeds, |settings, seeds| settings.seeds = seeds)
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
        self.set("shrink", duration(time), |settings, time| settings.shrink = time)
    }

    /// Sets the maximum CPU time for each run.
    pub fn timeout(self, time: &str) -> Settings {
        self.set("timeout", duration(time), |settings, time| settings.limits.timeout = Some(time))
    }

    /// The virtual time of a run.
    pub fn limit(self, time: &str) -> Settings {
        self.set("limit", duration(time), |settings, time| settings.limit = Some(time))
    }

    /// The date at which wall clocks start.
    pub fn date(self, text: &str) -> Settings {
        self.set("date", date(text), |settings, epoch| settings.epoch = Some(epoch))
    }

    /// Whether all code runs on the thread of the world.
    pub fn native(self, native: bool) -> Settings {
        Settings { native, ..self }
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

    fn set<T>(mut self, name: &str, value: Result<T, String>, set: fn(&mut Settings, T)) -> Settings {
        match value {
            Ok(value) => set(&mut self, value),
            Err(why) => _ = self.error.get_or_insert(format!("the setting `{name}`: {why}")),
        }
        self
    }

    pub(super) fn validate(&self) -> Result<(), String> {
        self.error.clone().map_or(Ok(()), Err)
    }

    pub(super) fn has_threads(&self) -> bool {
        !self.native
    }

    pub(super) fn apply(&self, story: Story) -> Story {
        let story = story
            .catches(self.catches.clone())
            .tolerates(self.tolerates.clone())
            .min_seeds(self.seeds.max(2));
        let mut story = self.sometimes.iter().copied().fold(story, Story::sometimes);
        story.rules = self.rules.clone();
        if let Some(limit) = self.limit {
            story = story.limit(limit);
        }
        if let Some(epoch) = self.epoch {
            story = story.epoch(epoch);
        }
        // A test that has not asked for another schedule may measure time, also in a campaign.
        if matches!(self.schedules, Schedules::One(Schedule::Random | Schedule::Fifo)) {
            story = story.keeps_fair_schedule();
        }
        story.with_threads(if self.native { Threads::Never } else { Threads::Always })
    }
}
