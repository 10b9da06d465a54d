//! Runs the check of one history in a process of its own, so that the command outlives it.
//!
//! A failed allocation aborts a Rust process, and a container's memory limit kills it. Stopping a process also keeps
//! clocks out of the checker's loops. The check sends [`Message`]s, from which the supervisor knows how far it came.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(not(unix), path = "unsupported.rs")]
mod host;

use std::io::{PipeWriter, Write};
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

pub(crate) use self::host::{has_little_address_space, supervise};
use crate::rendered::Rendered;
use crate::stage::{HistorySize, PartialResult, Shortage, Stage};

/// The pipe to the supervisor. It is set only in a supervised process.
static SUPERVISOR: OnceLock<PipeWriter> = OnceLock::new();

/// What a check tells its supervisor.
#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Read(HistorySize),
    Reached(Stage),
    /// The headline of a violation has been printed.
    Announced,
    /// A model program leads this process group, which must end with the check.
    Started {
        group: u32,
    },
    Ended {
        group: u32,
    },
    Result(Rendered),
    /// The HTML report, which follows the result so that it cannot cost the verdict.
    Page(String),
}

/// A check, which passes its result and its report to the function that it gets.
type Work<'a> = &'a dyn Fn(&mut dyn FnMut(Message));

/// Sends a message to the supervisor, if this process has one.
pub(crate) fn tell(message: &Message) {
    if let Some(mut pipe) = SUPERVISOR.get() {
        let line = serde_json::to_string(message).expect("a message has no maps") + "\n";
        // A write fails only if the supervisor has ended.
        _ = pipe.write_all(line.as_bytes());
    }
}

/// What a supervised check has delivered.
#[derive(Default)]
pub(crate) struct Delivery {
    pub(crate) partial: PartialResult,
    pub(crate) result: Option<Rendered>,
    pub(crate) page: Option<String>,
    /// What has stopped the check, unless it ended by itself.
    pub(crate) shortage: Option<Shortage>,
    /// The process groups of the model programs that are running.
    groups: Vec<u32>,
}

impl Delivery {
    fn add(&mut self, message: Message) {
        match message {
            Message::Read(size) => {
                self.partial.size = Some(size);
                self.partial.stage = Stage::Checking;
            }
            Message::Reached(stage) => self.partial.stage = stage,
            Message::Announced => self.partial.is_announced = true,
            Message::Started { group } => self.groups.push(group),
            Message::Ended { group } => self.groups.retain(|other| *other != group),
            Message::Result(result) => self.result = Some(result),
            Message::Page(html) => self.page = Some(html),
        }
    }
}
