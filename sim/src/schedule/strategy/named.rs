//! The schedules and their names.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::priorities::{Chains, Orders};
use super::{Dice, Event, Lateness, Strategy};

/// The scheduling strategy of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Schedule {
    /// Runs the task that has been ready for the longest time. Time passes when none is ready.
    Fifo,
    /// Runs a random ready task, by a decision of the stream `world/schedule`. Time passes when none is
    /// ready.
    #[default]
    Random,
    /// Partial-order sampling: every event has a random priority, which is drawn again when the event loses a
    /// race (Yuan, Yang and Gu, CAV 2018).
    Pos,
    /// Probabilistic concurrency testing over chains of events, in which each event is the cause of the next:
    /// random priorities, with two points at which the highest priority is lowered below all others
    /// (Burckhardt et al., ASPLOS 2010; Ozkan et al., OOPSLA 2018). The bug depth is always 3; the field is
    /// ignored.
    PctCp(u8),
    /// The asynchronous model with the oldest candidate first. `explore` varies the order, and its findings
    /// override the choices.
    Asynchronous,
}

impl Schedule {
    /// All schedules that have a name, in the order of the documentation.
    pub const ALL: [Schedule; 5] = [
        Schedule::Fifo,
        Schedule::Random,
        Schedule::Pos,
        Schedule::PctCp(super::priorities::DEPTH),
        Schedule::Asynchronous,
    ];

    /// Creates the strategy. `None` for the two schedules that only order ready tasks.
    pub(crate) fn strategy(self) -> Option<Box<dyn Strategy>> {
        Some(match self {
            Schedule::Fifo | Schedule::Random => return None,
            Schedule::Pos => Box::<Orders>::default(),
            Schedule::PctCp(_) => Box::<Chains>::default(),
            Schedule::Asynchronous => Box::new(Asynchronous),
        })
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Schedule::Fifo => "fifo",
            Schedule::Random => "random",
            Schedule::Pos => "pos",
            Schedule::PctCp(_) => "pctcp3",
            Schedule::Asynchronous => "asynchronous",
        })
    }
}

/// The asynchronous model with the oldest candidate first.
struct Asynchronous;

impl Strategy for Asynchronous {
    fn choose(&mut self, _: &[Event], _: &mut Dice) -> usize {
        0
    }

    fn lateness(&self) -> Lateness {
        Lateness::Any
    }
}

/// The error for an unknown name of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a schedule; the schedules are {names}", names = names())]
pub struct ParseScheduleError(String);

fn names() -> String {
    Schedule::ALL.map(|schedule| schedule.to_string()).join(", ")
}

impl FromStr for Schedule {
    type Err = ParseScheduleError;

    fn from_str(text: &str) -> Result<Schedule, ParseScheduleError> {
        let named = Schedule::ALL.into_iter().find(|schedule| schedule.to_string() == text);
        named.ok_or_else(|| ParseScheduleError(text.to_owned()))
    }
}

impl TryFrom<String> for Schedule {
    type Error = ParseScheduleError;

    /// Reads a name from a stored file. That of a schedule which no longer exists selects the nearest one.
    fn try_from(text: String) -> Result<Schedule, ParseScheduleError> {
        match &*text {
            "walk" => Ok(Schedule::Pos),
            "pct1" | "pct2" | "pct3" | "pctcp1" | "pctcp2" | "starve" => "pctcp3".parse(),
            name => name.parse(),
        }
    }
}

impl From<Schedule> for String {
    fn from(schedule: Schedule) -> String {
        schedule.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_parses_back() {
        for schedule in Schedule::ALL {
            assert_eq!(schedule.to_string().parse(), Ok(schedule));
        }
        let error = "pct4".parse::<Schedule>().unwrap_err().to_string();
        assert!(error.contains("'pct4'") && error.contains("pctcp3"), "{error}");
    }

    #[test]
    fn only_stored_files_may_name_removed_schedules() {
        for (name, nearest) in [("walk", "pos"), ("pct2", "pctcp3"), ("starve", "pctcp3")] {
            assert_eq!(Schedule::try_from(name.to_owned()), nearest.parse());
            assert!(name.parse::<Schedule>().is_err());
        }
    }
}
