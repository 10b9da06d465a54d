//! Progress on stderr: a bar on a terminal, otherwise a line from time to time.

use std::cell::Cell;
use std::io::{self, IsTerminal};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::support::{Stopwatch, pace, print_note, real_time};

/// The default intervals between two lines, between two lines of a campaign in CI, and between two texts of a bar.
const LINE_INTERVAL: Duration = Duration::from_secs(30);
const CI_INTERVAL: Duration = Duration::from_secs(300);
const BAR_INTERVAL: Duration = Duration::from_millis(100);

/// The environment variable with the interval between two lines: `5s`, `2m`.
const INTERVAL_VARIABLE: &str = "STORMGLASS_PROGRESS";

/// Counts the runs of a command, and shows their number, their rate and the remaining time.
pub struct Progress {
    /// `None` unless stderr is a terminal.
    bar: Option<ProgressBar>,
    total: Option<u64>,
    done: Cell<u64>,
    /// The number of runs that were done before this process began.
    skipped: Cell<u64>,
    /// The least time from `last_text` to the next text.
    interval: Duration,
    began: Stopwatch,
    last_text: Cell<Stopwatch>,
}

impl Progress {
    /// Creates the progress of a campaign with `total` runs. `None` if only time ends it.
    pub fn new(total: Option<u64>) -> Progress {
        Progress::with(total, if total.is_some() { "[{bar:16}] {wide_msg}" } else { "{spinner} {wide_msg}" })
    }

    /// Creates the progress display of a campaign. If stderr is not a terminal, it prints lines only with `--verbose`,
    /// with `STORMGLASS_PROGRESS`, or in CI, because some CI servers kill a silent job.
    pub(crate) fn of_campaign(total: Option<u64>, is_verbose: bool) -> Progress {
        let mut progress = Progress::new(total);
        let is_set = |name| std::env::var_os(name).is_some();
        if progress.bar.is_none() && !is_verbose && !is_set(INTERVAL_VARIABLE) {
            progress.interval = if is_set("CI") { CI_INTERVAL } else { Duration::MAX };
        }
        progress
    }

    /// Creates the progress of a search of unknown length.
    pub(crate) fn searching() -> Progress {
        Progress::with(None, "{elapsed} {spinner} {wide_msg}")
    }

    /// Creates a progress that only shows messages, at most `interval` apart.
    pub fn of_messages(interval: Duration) -> Progress {
        let mut progress = Progress::searching();
        progress.interval = progress.interval.min(interval);
        progress
    }

    fn with(total: Option<u64>, template: &str) -> Progress {
        let bar = io::stderr().is_terminal().then(|| {
            let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
            if let Ok(style) = ProgressStyle::with_template(template) {
                bar.set_style(style.progress_chars("=> "));
            }
            bar.enable_steady_tick(Duration::from_millis(200));
            bar
        });
        let interval = if bar.is_some() { BAR_INTERVAL } else { line_interval() };
        let (done, skipped) = (Cell::new(0), Cell::new(0));
        let began = Stopwatch::start();
        Progress { bar, total, done, skipped, interval, began, last_text: Cell::new(began) }
    }

    /// Describes the progress.
    pub fn message(&self, text: String) {
        match &self.bar {
            Some(bar) => bar.set_message(text),
            None if self.start_interval_if_due() => print_note(text),
            None => {}
        }
    }

    /// Counts a run.
    pub fn step(&self) {
        self.step_and(String::new);
    }

    /// Counts a run. Calls `text` when its result will be shown.
    pub(crate) fn step_and(&self, text: impl FnOnce() -> String) {
        self.done.set(self.done.get() + 1);
        if let Some(bar) = &self.bar {
            bar.inc(1);
        }
        if self.start_interval_if_due() {
            match &self.bar {
                Some(bar) => bar.set_message(self.line(&text())),
                None => print_note(self.line(&text())),
            }
        }
    }

    /// Sets the number of runs that were done before this process began.
    pub(crate) fn skip(&self, runs: u64) {
        self.done.set(runs);
        self.skipped.set(runs);
        if let Some(bar) = &self.bar {
            bar.set_position(runs);
        }
    }

    /// Calls `work`, whose output appears above the bar.
    pub fn aside<T>(&self, work: impl FnOnce() -> T) -> T {
        match &self.bar {
            Some(bar) => bar.suspend(work),
            None => work(),
        }
    }

    /// Estimates the remaining time, once a few runs and seconds have passed.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        let sample = self.done.get().saturating_sub(self.skipped.get());
        let seconds = self.began.elapsed().as_secs_f64();
        if sample < 4 || seconds < 3.0 {
            return None;
        }
        let left = self.total?.saturating_sub(self.done.get());
        Duration::try_from_secs_f64(seconds / sample as f64 * left as f64).ok()
    }

    fn start_interval_if_due(&self) -> bool {
        let due = self.last_text.get().elapsed() >= self.interval;
        if due {
            self.last_text.set(Stopwatch::start());
        }
        due
    }

    fn line(&self, text: &str) -> String {
        let (done, seconds) = (self.done.get(), self.began.elapsed().as_secs_f64().max(1e-9));
        let of = self.total.map_or_else(String::new, |total| format!("/{total}"));
        let rate = done.saturating_sub(self.skipped.get()) as f64 / seconds;
        let mut parts = vec![format!("{done}{of} runs"), text.to_owned(), pace(rate)];
        if let Some(left) = self.time_left() {
            parts.push(format!("{} left", real_time(Duration::from_secs(left.as_secs().max(1)))));
        }
        parts.retain(|part| !part.is_empty());
        parts.join(", ")
    }
}

fn line_interval() -> Duration {
    let Ok(text) = std::env::var(INTERVAL_VARIABLE) else { return LINE_INTERVAL };
    crate::support::duration(&text).unwrap_or_else(|error| {
        let seconds = LINE_INTERVAL.as_secs();
        print_note(format!("{INTERVAL_VARIABLE}: {error}; using the default of {seconds} s"));
        LINE_INTERVAL
    })
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_rate_is_not_zero() {
        let expected = ["204 runs/s", "1.2 runs/s", "25.0 s/run", "0 runs/s"];
        assert_eq!([204.4, 1.18, 0.04, 0.0].map(pace), expected);
    }
}
