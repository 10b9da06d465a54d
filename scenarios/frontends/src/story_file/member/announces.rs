//! Finds out whether a program will report that the setup is complete. Until it does, it looks like one that never will.

use std::collections::BTreeSet;
use std::path::Path;

use stormglass_harness::internal::recording::is_installed;
use stormglass_sim::inputs;

use super::{Member, on_node, words_in};
use crate::assertions::{STOP_FAULTS, mentions_setup};
use crate::story_file::schema::Condition;

/// The value of `ready` that asks for the message.
const KEY: &str = "antithesis_setup";

const MAX_SCRIPT: u64 = 1 << 20;
const SCRIPTS: [&str; 4] = [".sh", ".py", ".js", ".rb"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::story_file) enum Announces {
    No,
    /// It has the SDK's function or names a script with the message, but may not use it.
    Perhaps,
    /// The program's script or arguments mention the `antithesis_setup` message.
    Probably,
    /// The story declares that the program sends the `antithesis_setup` message.
    Yes,
}

fn of_content(content: &[u8]) -> Announces {
    match mentions_setup(content) {
        false => Announces::No,
        true if content.contains(&0) => Announces::Perhaps,
        true if mentions_setup(&without_comments(content)) => Announces::Probably,
        true => Announces::No,
    }
}

fn without_comments(script: &[u8]) -> Vec<u8> {
    let is_code = |line: &&[u8]| !matches!(line.trim_ascii_start(), [b'#', ..] | [b'/', b'/', ..]);
    script.split_inclusive(|byte| *byte == b'\n').filter(is_code).flatten().copied().collect()
}

impl Member {
    pub(super) fn detect_announcement(&mut self) {
        if self.ready.take_if(|it| matches!(it, Condition::Text(text) if text == KEY)).is_some() {
            self.announces = Announces::Yes;
        } else if self.ready.is_none() {
            let has_healthcheck = self.healthcheck().is_some();
            let most = if has_healthcheck { MAX_SCRIPT } else { u64::MAX };
            let mut contents =
                self.contents(words_in(&self.run.arguments).chain([self.run.name.as_str()]), most);
            contents.extend(self.run.executable.iter().flat_map(inputs::read));
            contents.retain(|content| !has_healthcheck || !content.contains(&0));
            let arguments = self.run.arguments.iter().map(String::as_bytes);
            let direct = contents.iter().map(Vec::as_slice).chain(arguments).map(of_content);
            let indirect = contents.iter().any(|content| self.starts_announcer(content));
            self.announces =
                direct.chain(indirect.then_some(Announces::Perhaps)).fold(Announces::No, Ord::max);
        }
    }

    /// Returns whether its program, its arguments or its files name the variable that stops faults.
    pub(in crate::story_file) fn mentions_stop_faults(&self) -> bool {
        let words = words_in(&self.run.arguments).chain([self.run.name.as_str()]);
        let mut named = self.contents(words, MAX_SCRIPT);
        named.extend(self.run.executable.iter().filter(|path| !is_installed(path)).flat_map(inputs::read));
        let files = named.iter().chain(self.files.values().map(|file| &file.content)).map(Vec::as_slice);
        let mut texts = files.chain(self.run.arguments.iter().map(String::as_bytes));
        texts.any(|text| memchr::memmem::find(text, STOP_FAULTS.as_bytes()).is_some())
    }

    /// Returns whether a script, such as an entrypoint, names another that has the words.
    fn starts_announcer(&self, content: &[u8]) -> bool {
        let is_script = content.len() as u64 <= MAX_SCRIPT && !content.contains(&0);
        let text = is_script.then(|| String::from_utf8_lossy(content).into_owned());
        let named =
            words_in(text.as_slice()).filter(|word| SCRIPTS.iter().any(|ending| word.ends_with(ending)));
        self.contents(named, MAX_SCRIPT).iter().any(|other| mentions_setup(other))
    }

    /// Returns the files that some words may name on its node. Reads none of more than `most` bytes.
    fn contents<'a>(&self, words: impl Iterator<Item = &'a str>, most: u64) -> Vec<Vec<u8>> {
        let (mut contents, mut paths) = (Vec::new(), BTreeSet::new());
        for word in BTreeSet::from_iter(words) {
            let path = Path::new(word);
            contents.extend(self.files.get(&on_node(None, path)).map(|file| file.content.clone()));
            paths
                .extend(self.readable.paths.iter().any(|top| path.starts_with(top)).then(|| path.to_owned()));
            paths.extend(self.base.iter().flat_map(|base| base.stored(word)));
        }
        paths.retain(|path| inputs::metadata(path).is_ok_and(|found| found.is_file() && found.size <= most));
        for path in paths {
            // An argument may name a key that no program opens, so a file is recorded only if it can matter here.
            let content = inputs::without_journal(|| inputs::read(&path)).unwrap_or_default();
            let mut words = SCRIPTS.iter().chain([&STOP_FAULTS]);
            if mentions_setup(&content)
                || words.any(|word| memchr::memmem::find(&content, word.as_bytes()).is_some())
            {
                contents.extend(inputs::read(&path));
            }
        }
        contents
    }
}
