//! The small languages of Compose: `${VARIABLES}`, files of variables, and command lines.

use std::collections::BTreeMap;

/// The most bytes of a file, and of a text with its variables replaced.
pub(super) const MAX_BYTES: usize = 4 << 20;
const MAX_DEPTH: u32 = 32;

pub(super) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the text of a file without its byte order mark, and ends all lines with `\n`.
pub(super) fn decode(bytes: &[u8]) -> Result<String, String> {
    // UTF-16 without a byte order mark can be valid UTF-8, in which every other character is a NUL.
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or("it is not UTF-8; save it as UTF-8")?;
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n"))
}

/// Replaces `$NAME`, `${NAME}`, its forms with `-`, `+` and `?`, and `$$`.
pub(super) fn interpolate(text: &str, lookup: Lookup<'_>) -> Result<String, String> {
    interpolate_nested(text, lookup, 0)
}

/// Splits after the name of a variable.
fn split_name(text: &str) -> (&str, &str) {
    let is_part = |(at, byte): &(usize, u8)| {
        *byte == b'_' || byte.is_ascii_alphabetic() || (*at > 0 && byte.is_ascii_digit())
    };
    text.split_at(text.bytes().enumerate().take_while(is_part).count())
}

fn interpolate_nested(mut text: &str, lookup: Lookup<'_>, depth: u32) -> Result<String, String> {
    let mut result = String::new();
    while let Some((before, rest)) = text.split_once('$') {
        result.push_str(before);
        if let Some(inside) = rest.strip_prefix('{') {
            let mut open = 1;
            let end = inside.bytes().position(|byte| {
                open += i32::from(byte == b'{') - i32::from(byte == b'}');
                open == 0
            });
            let end =
                end.ok_or_else(|| format!("`${rest:.40}` lacks its `}}`; for a dollar sign write $$"))?;
            result.push_str(&braced(&inside[..end], lookup, depth + 1)?);
            text = &inside[end + 1..];
        } else if let (name, after) = split_name(rest)
            && !name.is_empty()
        {
            result.extend(lookup(name));
            text = after;
        } else {
            result.push('$');
            text = rest.strip_prefix('$').unwrap_or(rest);
        }
        if result.len() > MAX_BYTES {
            return Err(format!("the environment variables expand to more than {} MiB", MAX_BYTES >> 20));
        }
    }
    Ok(result + text)
}

fn braced(inside: &str, lookup: Lookup<'_>, depth: u32) -> Result<String, String> {
    let invalid =
        || Err(format!("`${{{inside:.40}}}` is not a valid substitution; for a dollar sign write $$"));
    let (name, rest) = split_name(inside);
    if name.is_empty() || depth > MAX_DEPTH {
        return invalid();
    }
    // With a colon, an empty variable counts as missing.
    let value = lookup(name).filter(|value| !(value.is_empty() && rest.starts_with(':')));
    match (rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1), value) {
        (_, value) if rest.is_empty() => Ok(value.unwrap_or_default()),
        (Some(("-" | "?", _)), Some(value)) => Ok(value),
        (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => {
            interpolate_nested(other, lookup, depth)
        }
        (Some(("+", _)), None) => Ok(String::new()),
        (Some(("?", why)), None) => Err(format!("the environment variable {name} needs a value: {why}")),
        _ => invalid(),
    }
}

/// Adds the variables of a file such as `.env`. In its values, `outer` ones come before its own. An error begins with the line.
pub(super) fn read_variables(
    text: &str,
    outer: Lookup<'_>,
    all: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    let mut rest = text.trim_start();
    while let Some(line) = rest.lines().next() {
        let start = text.len() - rest.len();
        let wrong = |why: &str| format!("{}: {why}", 1 + text[..start].matches('\n').count());
        let (key, given) =
            line.split_once(['=', ':']).map_or((line, None), |(key, value)| (key, Some(value)));
        let name = key.strip_prefix("export ").unwrap_or(key).trim();
        let lookup = |name: &str| outer(name).or_else(|| all.get(name).cloned());
        let mut end = line.len();
        let value = match given.map(str::trim_start) {
            _ if line.starts_with('#') => None,
            _ if name.is_empty() || name.contains(char::is_whitespace) => {
                return Err(wrong("expected NAME=value"));
            }
            None => outer(name).map(Ok),
            Some(given) if given.starts_with(['"', '\'']) => {
                let mut after = rest[line.len() - given.len()..].chars();
                let template = quoted(&mut after).ok_or_else(|| wrong("the quote is not closed"))?;
                end = rest.len() - after.as_str().len();
                Some(interpolate(&template, &lookup))
            }
            Some(given) => {
                Some(interpolate(given.split(" #").next().unwrap_or_default().trim_end(), &lookup))
            }
        };
        all.extend(value.transpose().map_err(|why| wrong(&why))?.map(|value| (name.to_owned(), value)));
        rest = rest[end..].trim_start();
    }
    Ok(())
}

/// Takes a value in quotes. A dollar sign that must stay is doubled.
fn quoted(text: &mut std::str::Chars<'_>) -> Option<String> {
    let (quote, mut value) = (text.next()?, String::new());
    loop {
        match text.next()? {
            end if end == quote => return Some(value),
            '$' if quote == '\'' => value.push_str("$$"),
            '\\' => match (quote, text.next()?) {
                (_, next) if next == quote => value.push(next),
                ('"', 'n') => value.push('\n'),
                ('"', 'r') => value.push('\r'),
                ('"', 't') => value.push('\t'),
                ('"', '\\') => value.push('\\'),
                ('"', '$') => value.push_str("$$"),
                (_, '$') => value.push_str("\\$$"),
                (_, next) => value.extend(['\\', next]),
            },
            other => value.push(other),
        }
    }
}

/// Splits a command as Compose does. Unlike a shell, it knows no comments, and replaces `\n` and `\t`.
pub(super) fn split_words(line: &str) -> Result<Vec<String>, String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (None | Some('"'), '\\') => {
                word.get_or_insert_default().push(
                    match characters.next().ok_or("it ends with a backslash")? {
                        'n' => '\n',
                        't' => '\t',
                        other => other,
                    },
                );
            }
            (None, '"' | '\'') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, ' ' | '\t' | '\n' | '\r') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                return Err(format!(
                    "Compose drops everything from the `{character}` on; quote it, or use sh -c \"...\""
                ));
            }
            _ => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    if quote.is_some() { Err("a quote is not closed".to_owned()) } else { Ok(words) }
}
