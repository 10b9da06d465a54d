//! Finds out whether a program will report that the setup is complete. Until it does, it looks like one that never will.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use stormglass_sim::inputs;

use super::{Member, on_node, words_in};
use crate::assertions::mentions_setup;
use crate::story_file::schema::Condition;

/// The value of `ready` that asks for the message.
const KEY: &str = "antithesis_setup";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::story_file) enum Announces {
    No,
    /// It is compiled, and may have the SDK's function without calling it.
    Perhaps,
    Yes,
}

fn of_content(content: &[u8]) -> Announces {
    match mentions_setup(content) {
        false => Announces::No,
        true if content.contains(&0) => Announces::Perhaps,
        true => Announces::Yes,
    }
}

impl Member {
    pub(super) fn detect_announcement(&mut self) {
        if self.ready.take_if(|it| matches!(it, Condition::Text(text) if text == KEY)).is_some() {
            self.announces = Announces::Yes;
        } else if self.ready.is_none() {
            let words = || words_in(&self.run.arguments).chain([self.run.name.as_str()]);
            let copied = words().filter_map(|word| self.files.get(&on_node(None, Path::new(word))));
            let texts =
                self.run.arguments.iter().map(String::as_bytes).chain(copied.map(|file| &file.content[..]));
            let mut paths = BTreeSet::from_iter(self.run.executable.clone());
            paths.extend(
                words()
                    .map(PathBuf::from)
                    .filter(|path| self.readable.iter().any(|top| path.starts_with(top))),
            );
            paths.extend(self.base.iter().flat_map(|base| words().flat_map(|word| base.stored(word))));
            paths.retain(|path| inputs::metadata(path).is_ok_and(|found| found.is_file()));
            let of_files = paths.iter().flat_map(inputs::read).map(|content| of_content(&content));
            self.announces = texts.map(of_content).chain(of_files).fold(Announces::No, Ord::max);
        }
    }
}
