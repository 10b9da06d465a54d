//! Parses the ways to name a run: `STORY:SEED[:BUG]`, `STORY --seed N --bug NAME`, or a file.

use std::fmt::Display;
use std::path::Path;

use clap::Args;

use super::{args, guess};
use crate::outcome::names_story_file;
use crate::story::StoryDefinition;
use crate::support::{CommandError, CommandResult, printable, shell_word};

#[derive(Args, Default)]
pub struct RunName {
    /// STORY:SEED[:BUG], a story with --seed, or a finding. A story is a TOML file, a name from `list`, or a
    /// built-in system
    #[arg(index = 1, value_name = "RUN", value_parser = super::output::input_name)]
    pub what: String,
    /// Further words, so that `STORY SEED` works and several findings get a helpful message.
    #[arg(index = 2, hide = true)]
    pub(super) rest: Vec<String>,
    /// Seed of the run
    #[arg(long, value_name = "N", value_parser = args::seed)]
    pub(super) seed: Option<u64>,
    /// Switch on a planted bug
    #[arg(long, value_name = "NAME")]
    pub(super) bug: Option<String>,
}

/// A story, as it was typed, with the seed and the bug if they were given.
#[derive(Debug, PartialEq)]
pub(super) struct RunNameParts {
    pub(super) story: String,
    pub(super) seed: Option<u64>,
    pub(super) bug: Option<String>,
}

/// Returns whether an argument names one run instead of stories.
pub(super) fn names_run(text: &str, stories: &[StoryDefinition]) -> bool {
    !names_story_file(text) && (text.contains(':') || names_finding(text, stories))
}

/// Returns whether an argument is meant as a finding or a bundle, whether or not it exists.
fn names_finding(text: &str, stories: &[StoryDefinition]) -> bool {
    let path = Path::new(text);
    !names_story_file(text)
        && stories.iter().all(|story| story.name() != text && story.system() != text)
        && (path.is_file() || path.extension().is_some_and(|it| it == "json" || it == "bundle"))
}

impl RunName {
    /// Returns the story with its seed and bug, or `None` for a finding. The name of a story wins over a file
    /// with that name, such as a program called `raft`.
    pub(super) fn parts(&self, stories: &[StoryDefinition]) -> CommandResult<Option<RunNameParts>> {
        let seed = given_once("seed", self.seed, self.trailing_seed()?)?;
        if names_finding(&self.what, stories) {
            if seed.is_some() || self.bug.is_some() {
                let text = format!("{} has its own seed and bug; leave out --seed and --bug", self.what);
                return Err(CommandError::Usage(printable(&text)));
            }
            return Ok(None);
        }
        let named = split(&self.what)?;
        Ok(Some(RunNameParts {
            seed: given_once("seed", named.seed, seed)?,
            bug: given_once("bug", named.bug, self.bug.clone())?,
            story: named.story,
        }))
    }

    /// Returns the seed of `STORY SEED`. Any other words after the run are an error.
    fn trailing_seed(&self) -> CommandResult<Option<u64>> {
        let Some(first) = self.rest.first() else { return Ok(None) };
        if self.rest.len() == 1
            && let Ok(seed) = args::seed(first)
        {
            return Ok(Some(seed));
        }
        let without_rest: Vec<String> =
            guess::typed().iter().filter(|word| !self.rest.contains(word)).cloned().collect();
        let suggestion = guess::suggestion(&without_rest);
        let word = shell_word(first);
        let follows_json = guess::typed().windows(2).any(|pair| pair[0] == "--json" && pair[1] == *first);
        // An existing file may be a second finding, which the suggested command would overwrite.
        Err(CommandError::Usage(if follows_json && !Path::new(first).exists() {
            format!("--json takes no file in this command{suggestion} > {word}")
        } else {
            format!("this command takes one run, but {word} follows it{suggestion}")
        }))
    }

    pub(super) fn missing_seed_error(&self) -> CommandError {
        let words = [guess::typed(), &["--seed".to_owned(), "1".to_owned()]].concat();
        let text = format!("{} is a story; add the seed of the run", shell_word(&self.what));
        CommandError::Usage(text + &guess::suggestion(&words))
    }

    /// Returns the error for a folder of findings, if that is what was given.
    pub(super) fn folder_error(&self) -> Option<CommandError> {
        let paths = Path::new(&self.what).read_dir().ok()?.flatten().map(|entry| entry.path());
        let first = paths.filter(|path| crate::campaign::SavedRun::load(path).is_ok()).min()?;
        let text = format!("{} is a folder; name one of its findings", shell_word(&self.what));
        Some(CommandError::Usage(
            text + &guess::suggestion_replacing(&self.what, &first.display().to_string()),
        ))
    }
}

/// Merges a value that can be given in two places, and fails if the two differ.
fn given_once<T: Display + PartialEq>(
    noun: &str,
    one: Option<T>,
    other: Option<T>,
) -> CommandResult<Option<T>> {
    match (one, other) {
        (Some(one), Some(other)) if one != other => Err(CommandError::Usage(printable(&format!(
            "the {noun} is given twice, as {one} and as {other}"
        )))),
        (one, other) => Ok(one.or(other)),
    }
}

/// Parses `STORY[:SEED[:BUG]]`. The path of a story file may contain colons.
fn split(text: &str) -> CommandResult<RunNameParts> {
    let colons = text.rmatch_indices(':').map(|(at, _)| at);
    let file_end = std::iter::once(text.len()).chain(colons).find(|at| names_story_file(&text[..*at]));
    let (story, rest) = text.split_at(file_end.or(text.find(':')).unwrap_or(text.len()));
    // `rest` begins with a colon.
    let mut rest = rest.splitn(3, ':').skip(1);
    let seed = rest.next().map(args::seed).transpose();
    Ok(RunNameParts {
        story: story.to_owned(),
        seed: seed.map_err(|error| CommandError::Usage(printable(&format!("`{text}`: {error}"))))?,
        bug: rest.next().map(str::to_owned),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_split_after_its_story() {
        let parts = |story: &str, seed, bug: Option<&str>| RunNameParts {
            story: story.into(),
            seed,
            bug: bug.map(Into::into),
        };
        assert_eq!(split("kv/x:0x1a1:late-ack").unwrap(), parts("kv/x", Some(417), Some("late-ack")));
        assert_eq!(split("C:/a.toml:3").unwrap(), parts("C:/a.toml", Some(3), None));
        assert_eq!(split("C:/a.toml").unwrap(), parts("C:/a.toml", None, None));
        assert!(split("kv/x:").is_err() && split("kv/x:y").is_err());
    }
}
