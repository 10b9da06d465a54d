//! Rewrites alternative spellings in a story file to the form that the schema expects. Every value
//! keeps its position, so errors still name the right line.

use serde::Deserialize;
use stormglass_harness::weather::Kind;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::schema::StoryFileError;

/// The shell's metacharacters. A command line without any of them can simply be split at spaces.
const SHELL_CHARACTERS: &str = "\"'\\$`|&;<>()*?~#\n";

/// Programs that are commonly used as health checks.
const PROBES: [&str; 12] = [
    "curl",
    "wget",
    "nc",
    "sh",
    "bash",
    "test",
    "pg_isready",
    "redis-cli",
    "mysqladmin",
    "mongosh",
    "etcdctl",
    "rabbitmq-diagnostics",
];

type Value<'a> = Spanned<DeValue<'a>>;

/// Rewrites the alternative spellings in `table`, which is all or part of the TOML document `text`.
pub(super) fn normalize<'a>(table: &mut DeTable<'a>, text: &'a str) -> Result<(), StoryFileError> {
    hyphenate_keys(table)?;
    for (key, value) in table.iter_mut() {
        match (key.get_ref().as_ref(), value.get_mut()) {
            ("check" | "workload", DeValue::Table(options)) => {
                hyphenate_keys(options)?;
                options.get_mut("supports").into_iter().for_each(string_to_list);
            }
            ("failover" | "faults" | "first" | "membership" | "timing", DeValue::Table(inner)) => {
                normalize(inner, text)?
            }
            ("node" | "client" | "sequence" | "invariant", DeValue::Array(items)) => {
                for item in items.iter_mut() {
                    if let DeValue::Table(inner) = item.get_mut() {
                        normalize(inner, text)?;
                    }
                }
            }
            ("run" | "setup" | "started" | "state" | "upgrade" | "adapter" | "promote" | "demote", _) => {
                normalize_command(value, text)?
            }
            ("leave" | "join", _) => normalize_command(value, text)?,
            ("commands", DeValue::Table(commands)) => {
                commands.iter_mut().try_for_each(|(_, command)| normalize_command(command, text))?;
            }
            ("env", DeValue::Table(variables)) => {
                variables.iter_mut().for_each(|(_, value)| quote(value, text))
            }
            ("env", DeValue::Array(_)) => list_to_table(value, |item| item.split_once('='))?,
            ("files", DeValue::Array(_)) => list_to_table(value, |path| Some((path, path)))?,
            ("ready" | "leader", DeValue::Array(_)) => normalize_command(value, text)?,
            ("ready", DeValue::String(port)) if port.parse::<u16>().is_ok() => unquote(value, text),
            ("ready" | "leader", DeValue::String(line)) if looks_like_probe(line) => {
                let why = "a string here is a URL or a text of the log; write a command as a list: [\"program\", \"argument\"]";
                return Err(StoryFileError::at(value, why));
            }
            ("count" | "processors" | "rate" | "max-down" | "seeds-per-start", _) => unquote(value, text),
            ("strict" | "job" | "idle" | "static-state" | "workload", _) => unquote(value, text),
            ("spares" | "max-actions" | "keep-data" | "start-after-join", _) => unquote(value, text),
            ("memory", _) => require_unit(value)?,
            ("application" | "per" | "workarounds" | "endless" | "try-others", _) => string_to_list(value),
            ("kind", _) => hyphenate_kind(value),
            ("kinds" | "except", DeValue::Array(kinds)) => kinds.iter_mut().for_each(hyphenate_kind),
            ("kinds" | "except", _) => {
                hyphenate_kind(value);
                string_to_list(value);
            }
            ("nodes" | "from" | "exempt" | "exclude" | "ignore" | "templates" | "readable", _) => {
                string_to_list(value)
            }
            _ => {}
        }
    }
    Ok(())
}

fn hyphenate_keys(table: &mut DeTable<'_>) -> Result<(), StoryFileError> {
    for (key, value) in std::mem::take(table) {
        let name = key.get_ref().replace('_', "-");
        if table.insert(Spanned::new(key.span(), name.clone().into()), value).is_some() {
            return Err(StoryFileError::at(&key, format!("`{name}` is given twice, in two spellings")));
        }
    }
    Ok(())
}

/// Normalizes a fault kind such as `power_losses` to `power-losses`. An unknown kind is left
/// unchanged, so that the error message quotes what the user typed.
fn hyphenate_kind(value: &mut Value<'_>) {
    if let DeValue::String(name) = value.get_mut() {
        let hyphenated = name.replace(['_', ' '], "-");
        if Kind::deserialize(toml::Value::String(hyphenated.clone())).is_ok() {
            *name = hyphenated.into();
        }
    }
}

/// Refuses a small size without a unit, which is meant as megabytes rather than bytes.
fn require_unit(value: &Value<'_>) -> Result<(), StoryFileError> {
    match value.get_ref() {
        DeValue::String(size) if size.parse::<u64>().is_ok_and(|bytes| bytes < 1 << 20) => {
            Err(StoryFileError::at(value, "`memory` needs a unit, as in \"512M\""))
        }
        _ => Ok(()),
    }
}

/// Describes a Unicode character that resembles a space or a quote, if the invalid TOML line at
/// `offset` contains one.
pub(super) fn lookalike(text: &str, offset: usize) -> Option<String> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |at| at + 1);
    let is_lookalike = |c: &char| c.is_whitespace() && !c.is_ascii() || "“”‘’\u{200b}".contains(*c);
    let found = text[start..].lines().next()?.chars().find(is_lookalike)?;
    Some(format!("; the line has the character U+{:04X}, so retype its spaces and quotes", u32::from(found)))
}

/// Returns whether `line` is almost certainly a health check command rather than a log message.
fn looks_like_probe(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let is_argument = |word: &str| word.starts_with('-') || word.contains("://") || word == "ping";
    line == "pg_isready"
        || words.next().is_some_and(|program| PROBES.contains(&program))
            && words.next().is_some_and(is_argument)
}

fn string_to_list(value: &mut Value<'_>) {
    if value.get_ref().is_str() {
        let mut list = DeArray::new();
        list.push(value.clone());
        *value.get_mut() = DeValue::Array(list);
    }
}

/// Converts a list of strings to a table. `split` returns the key and the value of an item.
fn list_to_table(
    value: &mut Value<'_>,
    split: fn(&str) -> Option<(&str, &str)>,
) -> Result<(), StoryFileError> {
    let DeValue::Array(items) = value.get_ref() else { return Ok(()) };
    let mut table = DeTable::new();
    for item in items.iter() {
        let Some((name, content)) = item.get_ref().as_str().and_then(split) else {
            return Err(StoryFileError::at(item, "expected a table, such as { NAME = \"value\" }"));
        };
        let content = Spanned::new(item.span(), DeValue::String(content.to_owned().into()));
        if table.insert(Spanned::new(item.span(), name.to_owned().into()), content).is_some() {
            return Err(StoryFileError::at(item, format!("`{name}` is given twice")));
        }
    }
    *value.get_mut() = DeValue::Table(table);
    Ok(())
}

/// Removes the quotes around a number or a boolean.
pub(super) fn unquote<'a>(value: &mut Value<'a>, text: &'a str) {
    if value.get_ref().is_str()
        && let Ok(bare) = DeValue::parse(text[value.span()].trim_matches(['"', '\'']))
        && matches!(bare.get_ref(), DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_))
    {
        *value.get_mut() = bare.into_inner();
    }
}

/// Converts a command to a list of strings.
fn normalize_command<'a>(command: &mut Value<'a>, text: &'a str) -> Result<(), StoryFileError> {
    let span = command.span();
    match command.get_mut() {
        DeValue::Array(words) => words.iter_mut().for_each(|word| quote(word, text)),
        DeValue::String(line) => {
            if let Some(special) = line.trim().chars().find(|character| SHELL_CHARACTERS.contains(*character))
            {
                return Err(StoryFileError::at(
                    command,
                    format!(
                        "no shell reads this command, so {special:?} is ambiguous; write a list: [\"program\", \"argument\"] or [\"sh\", \"-c\", \"...\"]"
                    ),
                ));
            }
            let mut words = DeArray::new();
            for word in super::placeholders::split_words(line) {
                words.push(Spanned::new(span.clone(), DeValue::String(word.to_owned().into())));
            }
            *command.get_mut() = DeValue::Array(words);
        }
        _ => {}
    }
    Ok(())
}

/// Converts a number or a boolean to a string, exactly as it was typed.
fn quote<'a>(value: &mut Value<'a>, text: &'a str) {
    if matches!(value.get_ref(), DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_)) {
        *value.get_mut() = DeValue::String(text[value.span()].into());
    }
}
