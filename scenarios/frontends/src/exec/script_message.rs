//! Collects what a check, a setup or a repair prints. All of that is its message, whatever the stream and the words.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::Path;
use std::rc::Rc;

use stormglass_harness::internal::{LogLine, Symptoms};
use stormglass_sim::process::{Program, UNSUPPORTED_NOTE};

use crate::output::{MAX_LINE, without_colors};

/// The number of last lines that are kept.
const MAX_LINES: usize = 200;

#[derive(Default)]
pub(super) struct ScriptMessage {
    lines: Rc<RefCell<VecDeque<String>>>,
}

impl ScriptMessage {
    /// Replaces `folder` by `.` in each line, so that an id is the same in every copy of a project.
    pub(super) fn listen(&self, program: Program, folder: &Path) -> Program {
        let lines = self.lines.clone();
        let folder = folder.parent().map(|_| folder.to_string_lossy().into_owned());
        program.on_line(move |_, line| {
            let text = without_colors(String::from_utf8_lossy(&line[..line.len().min(MAX_LINE)]).trim());
            if text.is_empty() || text.starts_with(UNSUPPORTED_NOTE) || LogLine::is_sdk_message(line) {
                return;
            }
            let mut lines = lines.borrow_mut();
            if lines.len() == MAX_LINES {
                lines.pop_front();
            }
            lines.push_back(folder.as_ref().map_or_else(|| text.clone(), |folder| text.replace(folder, ".")));
        })
    }

    pub(super) fn add_to(&self, symptoms: &mut Symptoms) {
        let lines = self.lines.take();
        if !lines.is_empty() {
            symptoms.output = lines.into();
        }
    }
}
