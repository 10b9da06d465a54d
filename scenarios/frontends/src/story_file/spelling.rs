//! Rewrites the other spellings that a story file may use into those of the schema. Every value
//! keeps its position, so errors still name the right line.

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::schema::Mistake;

/// The characters with which a shell would read a line differently than a split at spaces.
const SHELL_CHARACTERS: &str = "\"'\\$`|&;<>()*?~#\n";

/// Normalizes the document that was parsed from `text`.
pub(super) fn normalize<'a>(document: &mut DeTable<'a>, text: &'a str) -> Result<(), Mistake> {
    join_keys_with("_", document)?;
    for (key, value) in document.iter_mut() {
        match (key.get_ref().as_ref(), value.get_mut()) {
            ("faults" | "check", DeValue::Table(table)) => join_keys_with("-", table)?,
            ("node" | "client", DeValue::Array(groups)) => {
                groups.iter_mut().try_for_each(|group| normalize_group(group, text))?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn join_keys_with(separator: &str, table: &mut DeTable<'_>) -> Result<(), Mistake> {
    for (key, value) in std::mem::take(table) {
        let name = key.get_ref().replace(['-', '_'], separator);
        if table.insert(Spanned::new(key.span(), name.clone().into()), value).is_some() {
            return Err(Mistake::at(&key, format!("`{name}` is given twice, in two spellings")));
        }
    }
    Ok(())
}

fn normalize_group<'a>(group: &mut Spanned<DeValue<'a>>, text: &'a str) -> Result<(), Mistake> {
    let DeValue::Table(table) = group.get_mut() else { return Ok(()) };
    for (key, value) in table.iter_mut() {
        match (key.get_ref().as_ref(), value.get_mut()) {
            ("run" | "setup" | "started" | "upgrade" | "adapter", _) => normalize_command(value, text)?,
            ("first", _) => normalize_group(value, text)?,
            ("commands", DeValue::Table(commands)) => {
                commands.iter_mut().try_for_each(|(_, command)| normalize_command(command, text))?;
            }
            ("env", DeValue::Table(variables)) => {
                variables.iter_mut().for_each(|(_, value)| quote(value, text))
            }
            ("ready" | "leader", DeValue::Array(_)) => normalize_command(value, text)?,
            ("ready", DeValue::String(port)) if port.parse::<u16>().is_ok() => {
                if let Ok(number) = DeValue::parse(text[value.span()].trim_matches(['"', '\''])) {
                    *value.get_mut() = number.into_inner();
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Makes a command a list of strings.
fn normalize_command<'a>(command: &mut Spanned<DeValue<'a>>, text: &'a str) -> Result<(), Mistake> {
    let span = command.span();
    match command.get_mut() {
        DeValue::Array(words) => words.iter_mut().for_each(|word| quote(word, text)),
        DeValue::String(line) => {
            if let Some(special) = line.trim().chars().find(|character| SHELL_CHARACTERS.contains(*character))
            {
                return Err(Mistake::at(
                    command,
                    format!(
                        "no shell reads this command, so {special:?} is ambiguous; write a list: [\"program\", \"argument\"] or [\"sh\", \"-c\", \"...\"]"
                    ),
                ));
            }
            let mut words = DeArray::new();
            for word in line.split_whitespace() {
                words.push(Spanned::new(span.clone(), DeValue::String(word.to_owned().into())));
            }
            *command.get_mut() = DeValue::Array(words);
        }
        _ => {}
    }
    Ok(())
}

/// Makes a number or a boolean a string, exactly as it was typed.
fn quote<'a>(value: &mut Spanned<DeValue<'a>>, text: &'a str) {
    if matches!(value.get_ref(), DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_)) {
        *value.get_mut() = DeValue::String(text[value.span()].into());
    }
}
