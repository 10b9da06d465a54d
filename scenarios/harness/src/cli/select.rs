//! Finds stories and bugs by the names given on the command line, and suggests the closest name for a wrong one.

use std::collections::BTreeSet;

use super::{guess, run_name};
use crate::outcome::names_story_file;
use crate::run::Catalog;
use crate::story::StoryDefinition;
use crate::support::{CommandError, CommandResult, print_note, printable, shell_word};

/// Returns the stories that any of the patterns names, or all of them without a pattern.
///
/// A pattern is a whole name, a system (`raft`), a prefix, or a story file; `-` may stand for `_`.
pub(crate) fn stories<'a>(
    stories: &'a Catalog,
    patterns: &[String],
) -> CommandResult<Vec<&'a StoryDefinition>> {
    let (files, names): (Vec<_>, Vec<_>) = patterns.iter().cloned().partition(|it| names_story_file(it));
    let has_only_files = names.is_empty() && !files.is_empty();
    let mut chosen = if has_only_files { Vec::new() } else { by_name(stories, &names)? };
    for file in files {
        let story = stories.file(&file).map_err(CommandError::Usage)?;
        if chosen.iter().all(|other| other.name() != story.name()) {
            chosen.push(story);
        }
    }
    Ok(chosen)
}

fn by_name<'a>(
    stories: &'a [StoryDefinition],
    patterns: &[String],
) -> CommandResult<Vec<&'a StoryDefinition>> {
    if stories.is_empty() {
        let text = "there are no stories to run".to_owned();
        return Err(CommandError::NoStory { name: patterns.first().cloned(), text });
    }
    if patterns.is_empty() {
        return Ok(stories.iter().collect());
    }
    let mut chosen = BTreeSet::new();
    for pattern in patterns {
        chosen.extend(matching(stories, pattern)?);
    }
    Ok(chosen.into_iter().map(|index| &stories[index]).collect())
}

/// Returns the indexes of the stories that a pattern names: as a whole name, or else as a system, or else as a prefix.
fn matching(stories: &[StoryDefinition], pattern: &str) -> CommandResult<Vec<usize>> {
    let wanted = pattern.replace('-', "_");
    let folder = format!("{}/", wanted.trim_end_matches('/'));
    let is_whole_name = |name: &str| name == wanted;
    let is_system = |name: &str| name.starts_with(&folder);
    let is_prefix = |name: &str| !wanted.is_empty() && name.starts_with(&wanted);
    for matches in [&is_whole_name as &dyn Fn(&str) -> bool, &is_system, &is_prefix] {
        let found: Vec<usize> = (0..stories.len()).filter(|index| matches(stories[*index].name())).collect();
        if !found.is_empty() {
            return Ok(found);
        }
    }
    if run_name::names_run(pattern, stories) {
        let text = format!("{} names one run, but this command takes stories", shell_word(pattern));
        return Err(CommandError::Usage(text + &guess::suggestion(&["replay".into(), pattern.into()])));
    }
    let names = stories.iter().flat_map(|story| [story.name(), story.system()]);
    let text = unknown("story", pattern, names, "`list` shows them all");
    Err(CommandError::NoStory { name: Some(pattern.into()), text })
}

/// Returns the one story that a pattern names. The name of a built-in system selects its main story.
pub(crate) fn story<'a>(all: &'a Catalog, pattern: &str) -> CommandResult<&'a StoryDefinition> {
    let found = stories(all, &[pattern.to_owned()])?;
    let main = found.iter().find(|story| story.is_main && story.system() == pattern.trim_end_matches('/'));
    match (&found[..], main) {
        ([story], _) => Ok(story),
        (_, Some(main)) => {
            print_note(format!("using {}, the main story of {}", main.name(), main.system()));
            Ok(main)
        }
        _ => Err(CommandError::usage(format!(
            "`{pattern}` names {} stories; choose one, such as {}\n  list:    {}",
            found.len(),
            found[0].name(),
            crate::report::command(&format!("list {}", shell_word(pattern)))
        ))),
    }
}

/// Returns every bug and harmless variant of a system. Each can be planted in all stories of that system.
pub(crate) fn bugs_of<'a>(
    all: &'a [StoryDefinition],
    system: &'a str,
) -> impl Iterator<Item = &'static str> + use<'a> {
    all.iter()
        .filter(move |story| story.system() == system)
        .flat_map(|story| story.bugs().iter().chain(story.harmless()).chain(&story.plantable).copied())
}

/// Returns the chosen stories in which the bug can be planted; all of them without a bug.
pub(crate) fn with_bug<'a>(
    all: &'a [StoryDefinition],
    chosen: Vec<&'a StoryDefinition>,
    bug: Option<&str>,
) -> CommandResult<Vec<&'a StoryDefinition>> {
    let Some(bug) = bug else { return Ok(chosen) };
    let has_bug = |system: &str| bugs_of(all, system).any(|known| known == bug);
    let plantable: Vec<&StoryDefinition> =
        chosen.iter().filter(|story| has_bug(story.system())).copied().collect();
    if !plantable.is_empty() {
        return Ok(plantable);
    }
    let systems: BTreeSet<&str> = chosen.iter().map(|story| story.system()).collect();
    if let Some(owner) = all.iter().map(StoryDefinition::system).find(|system| has_bug(system)) {
        let systems = systems.into_iter().collect::<Vec<_>>().join(", ");
        let text = format!("`{bug}` is a bug of {owner}: it cannot be planted in stories of {systems}");
        return Err(CommandError::Usage(text));
    }
    let known = systems.iter().flat_map(|system| bugs_of(all, system));
    Err(CommandError::usage(unknown("bug", bug, known, "`list` shows them with their stories")))
}

/// Returns the message for a name that does not exist, with the closest one that does.
fn unknown<'a>(what: &str, name: &str, known: impl Iterator<Item = &'a str>, advice: &str) -> String {
    let closest = known.min_by_key(|known| strsim::levenshtein(known, name));
    let hint = closest.map_or_else(String::new, |closest| format!(", did you mean `{closest}`?"));
    printable(&format!("no {what} is called `{name}`{hint}\n  {advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn catalog() -> Catalog {
        let story = |name| crate::Story::new(name, "c", |_| async {});
        Catalog::new(vec![
            story("kv/lost_reply").catches(["late-ack"]),
            story("kv/lock"),
            story("kvraft/lock").catches(["stale-read"]),
        ])
    }

    fn names(patterns: &[&str]) -> CommandResult<Vec<&'static str>> {
        let patterns: Vec<String> = patterns.iter().map(|pattern| (*pattern).to_owned()).collect();
        stories(&catalog(), &patterns).map(|found| found.iter().map(|story| story.name()).collect())
    }

    fn usage_text<T>(result: CommandResult<T>) -> String {
        match result {
            Err(CommandError::Usage(text) | CommandError::NoStory { text, .. }) => text,
            _ => panic!("a usage error was expected"),
        }
    }

    #[test]
    fn a_system_takes_precedence_over_a_prefix() {
        assert_eq!(names(&["kv"]).unwrap(), ["kv/lost_reply", "kv/lock"]);
        assert_eq!(names(&["kvr"]).unwrap(), ["kvraft/lock"]);
        assert_eq!(names(&["kv/lost-reply"]).unwrap(), ["kv/lost_reply"]);
        assert_eq!(names(&["kv/l", "kvraft/", "kv"]).unwrap().len(), 3, "each story once");
    }

    #[test]
    fn the_closest_name_is_suggested() {
        assert!(usage_text(names(&["kv/lost_replies"])).contains("did you mean `kv/lost_reply`?"));
        let all = catalog();
        let chosen = stories(&all, &[]).unwrap();
        assert!(usage_text(with_bug(&all, chosen, Some("late-akc"))).contains("did you mean `late-ack`?"));
        assert!(usage_text(story(&all, "kv")).contains("names 2 stories"));
    }

    #[test]
    fn a_bug_is_planted_in_the_stories_of_its_system_only() {
        let all = catalog();
        let plantable = with_bug(&all, stories(&all, &[]).unwrap(), Some("late-ack")).unwrap();
        assert_eq!(
            plantable.iter().map(|story| story.name()).collect::<Vec<_>>(),
            ["kv/lost_reply", "kv/lock"]
        );
        let other = with_bug(&all, vec![&all[0]], Some("stale-read"));
        assert!(
            usage_text(other)
                .contains("`stale-read` is a bug of kvraft: it cannot be planted in stories of kv")
        );
    }
}
