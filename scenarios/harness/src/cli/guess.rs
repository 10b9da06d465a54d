//! Suggests the command that a mistaken command line probably meant.

use std::ffi::OsString;
use std::path::Path;
use std::sync::OnceLock;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command};

use super::synonyms;
use crate::campaign::SavedRun;
use crate::report;
use crate::support::{print_note, shell_word};

pub(super) const NEEDS_STORY: &str = "needs a story: a TOML file, or a name from `list`";

/// The commands whose options people confuse.
const RELATED: [&str; 3] = ["run", "replay", "fuzz"];

/// The arguments of the command line, from the subcommand on.
static TYPED: OnceLock<Vec<String>> = OnceLock::new();

pub(super) fn remember(words: &[OsString]) {
    TYPED.get_or_init(|| words.iter().map(|word| word.to_string_lossy().into_owned()).collect());
}

pub(super) fn typed() -> &'static [String] {
    TYPED.get().map_or(&[], Vec::as_slice)
}

/// Returns a line with a command to try, after a line break.
pub(super) fn suggestion(words: &[String]) -> String {
    let words: Vec<String> = words.iter().map(|word| shell_word(word)).collect();
    format!("\n  try:     {}", report::command(&words.join(" ")))
}

/// Suggests the command as it was typed, but with `new` in place of the word `old`.
pub(super) fn suggestion_replacing(old: &str, new: &str) -> String {
    let replace = |word: &String| if word == old { new.to_owned() } else { word.clone() };
    suggestion(&typed().iter().map(replace).collect::<Vec<_>>())
}

/// Says what those options of `fuzz` do that mean something else in other tools.
pub(super) fn warn_of_false_friends() {
    let has = |option: &str| typed().iter().any(|word| word.split('=').next() == Some(option));
    if typed().first().is_none_or(|name| name != "fuzz") {
        return;
    }
    if has("--timeout") && !has("--time") {
        print_note("--timeout limits one run, as --cpu-limit does; --time limits the whole campaign");
    }
    let has_count = ["--seeds", "--runs", "--iterations"].into_iter().any(has)
        || typed().iter().any(|word| word.starts_with("-n"));
    if has("--seed") && !has_count {
        let words = [typed(), &["--seeds".to_owned(), "1".to_owned()]].concat();
        print_note(format!(
            "--seed is only the first of many seeds; --seeds 1 runs no other{}",
            suggestion(&words)
        ));
    }
}

/// Returns a message to print in place of clap's, if another command line is a likely fit.
pub(super) fn correction(root: &Command, error: &clap::Error) -> Option<String> {
    let (name, arguments) = typed().split_first()?;
    let mut words = typed().to_vec();
    if error.kind() == ErrorKind::InvalidSubcommand {
        let mut ours = synonyms::command(root, name)?;
        // A history is drawn by the command that checks it.
        let is_history = |file: &String| !is_finding(file) && Path::new(file).is_file();
        if !synonyms::further_arguments(name).is_empty() && arguments.first().is_some_and(is_history) {
            ours = "check";
        }
        words[0] = ours.to_owned();
        words.extend(synonyms::further_arguments(name).iter().map(|word| (*word).to_owned()));
        return Some(format!("there is no command {}{}", shell_word(name), suggestion(&words)));
    }
    let unknown = error.get(ContextKind::InvalidArg)?.to_string();
    if error.kind() == ErrorKind::MissingRequiredArgument && unknown == "<RUN>" && !arguments.is_empty() {
        words.insert(1, "STORY".to_owned());
        return Some(format!("{name} {NEEDS_STORY}{}", suggestion(&words)));
    }
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    if let Some(advice) = synonyms::advice(name, &unknown) {
        return Some(format!("{} has no option {}: {advice}", shell_word(name), shell_word(&unknown)));
    }
    // The values of these options are positional.
    if ["--story", "--system", "--finding", "--file"].contains(&&*unknown) {
        words.remove(words.iter().position(|word| *word == unknown)?);
    } else if let Some(replaced) = synonyms::replace_option(root.find_subcommand(name)?, &unknown, &words) {
        words = replaced;
    } else {
        words[0] = related_command(root, name, arguments)?.to_owned();
    }
    Some(format!("{} has no option {}{}", shell_word(name), shell_word(&unknown), suggestion(&words)))
}

fn is_finding(file: &str) -> bool {
    SavedRun::load(Path::new(file)).is_ok()
}

/// Returns a command that people confuse with `name`, and that has all options among `arguments`.
fn related_command(root: &Command, name: &str, arguments: &[String]) -> Option<&'static str> {
    if !RELATED.contains(&name) {
        return None;
    }
    let fits = |command: &Command| arguments.iter().all(|word| accepts(command, word));
    RELATED.into_iter().find(|other| *other != name && root.find_subcommand(other).is_some_and(fits))
}

/// Returns whether a word is one of the command's options, or no option at all.
fn accepts(command: &Command, word: &str) -> bool {
    let Some(option) = word.strip_prefix('-').filter(|rest| !rest.is_empty()) else { return true };
    let is_named = |arg: &Arg| match option.strip_prefix('-').and_then(|long| long.split('=').next()) {
        Some(long) => {
            arg.get_long() == Some(long) || arg.get_all_aliases().is_some_and(|all| all.contains(&long))
        }
        None => arg.get_short() == option.chars().next(),
    };
    command.get_arguments().any(is_named)
}
