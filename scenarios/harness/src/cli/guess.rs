//! Suggests the command that a mistaken command line probably meant.

use std::ffi::OsString;
use std::sync::OnceLock;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command};

use super::synonyms;
use crate::report;
use crate::support::{print_note, shell_word};

/// The commands whose options people confuse.
const RELATED: [&str; 3] = ["run", "replay", "fuzz"];

static TYPED: OnceLock<Vec<String>> = OnceLock::new();

/// Keeps the arguments of the command line, from the subcommand on.
pub(super) fn remember(words: &[OsString]) {
    TYPED.get_or_init(|| words.iter().map(|word| word.to_string_lossy().into_owned()).collect());
}

pub(super) fn typed() -> &'static [String] {
    TYPED.get().map_or(&[], Vec::as_slice)
}

/// Returns a line with a command to try, after a line break.
pub(super) fn suggestion(words: &[String]) -> String {
    let words = Vec::from_iter(words.iter().map(|word| shell_word(word)));
    format!("\n  try:     {}", report::command(&words.join(" ")))
}

/// Says what `fuzz --timeout` does, since other tools end the whole campaign with it.
pub(super) fn warn_of_timeout() {
    let has = |option: &str| typed().iter().any(|word| word.split('=').next() == Some(option));
    if typed().first().is_some_and(|name| name == "fuzz") && has("--timeout") && !has("--time") {
        print_note("--timeout limits one run, as --cpu-limit does; --time limits the whole campaign");
    }
}

/// Returns a message to print in place of clap's, if another command line is a likely fit.
pub(super) fn correction(root: &Command, error: &clap::Error) -> Option<String> {
    let (name, arguments) = typed().split_first()?;
    let mut words = typed().to_vec();
    if error.kind() == ErrorKind::InvalidSubcommand {
        words[0] = synonyms::command(root, name)?.to_owned();
        return Some(format!("there is no command {}{}", shell_word(name), suggestion(&words)));
    }
    let unknown = error.get(ContextKind::InvalidArg)?.to_string();
    if error.kind() == ErrorKind::MissingRequiredArgument && unknown == "<RUN>" && !arguments.is_empty() {
        words.insert(1, "STORY".to_owned());
        return Some(format!(
            "{name} needs a story: a TOML file, or a name from `list`{}",
            suggestion(&words)
        ));
    }
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    // The values of these options are positional. For any other option, look for a synonym, and then for a related
    // command that has it.
    if ["--story", "--system", "--finding", "--file"].contains(&&*unknown) {
        words.remove(words.iter().position(|word| *word == unknown)?);
    } else if let Some(replaced) = synonyms::replace_option(root.find_subcommand(name)?, &unknown, &words) {
        words = replaced;
    } else {
        let fits = |other: &&Command| arguments.iter().all(|word| accepts(other, word));
        let others = RELATED.iter().filter(|other| RELATED.contains(&&**name) && *other != name);
        others
            .filter_map(|other| root.find_subcommand(other))
            .find(fits)?
            .get_name()
            .clone_into(&mut words[0]);
    }
    Some(format!("{} has no option {}{}", shell_word(name), shell_word(&unknown), suggestion(&words)))
}

/// Returns whether a word is one of the command's options, or no option at all.
fn accepts(command: &Command, word: &str) -> bool {
    let Some(option) = word.strip_prefix('-').filter(|rest| !rest.is_empty()) else { return true };
    let is_it = |arg: &Arg| match option.strip_prefix('-').and_then(|long| long.split('=').next()) {
        Some(long) => {
            arg.get_long() == Some(long) || arg.get_all_aliases().is_some_and(|all| all.contains(&long))
        }
        None => arg.get_short() == option.chars().next(),
    };
    command.get_arguments().any(is_it)
}
