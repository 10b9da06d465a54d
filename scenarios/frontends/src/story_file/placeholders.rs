//! Expands the placeholders in arguments, environment variables and paths.
//!
//! Every placeholder except `{name}` and `{index}` contains a space, so that variables in scripts
//! are not mistaken for placeholders.

use std::net::Ipv4Addr;

/// What follows the opening brace of a placeholder.
const OPENINGS: [&str; 5] = ["name}", "index}", "address of ", "each ", "other "];

/// One copy of a table.
#[derive(Clone)]
pub(super) struct Host {
    pub(super) name: String,
    /// The name of its table.
    pub(super) group: String,
    /// Its number in the table, from 1.
    pub(super) index: u32,
    /// The node's IP address in a story with a Compose file. Otherwise it follows from the node's position.
    pub(super) address: Option<Ipv4Addr>,
    /// Whether it is no member of its cluster at first. Lists of the copies leave it out.
    pub(super) is_spare: bool,
}

/// Returns the address of the node at this position of the file. The world itself has 10.0.0.1.
pub(super) fn address_of(nodes: &[Host], position: usize) -> Ipv4Addr {
    nodes[position]
        .address
        .unwrap_or(Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 2).to_bits() + position as u32))
}

/// Replaces the placeholders in a text of `me`. After `$`, braces are a variable of a shell.
pub(super) fn fill(text: &str, me: &Host, nodes: &[Host]) -> Result<String, String> {
    fill_nested(text, me, nodes, 0)
}

fn fill_nested(mut text: &str, me: &Host, nodes: &[Host], depth: u32) -> Result<String, String> {
    let mut filled = String::new();
    while let Some((before, rest)) = text.split_once('{') {
        filled.push_str(before);
        let begins = OPENINGS.iter().any(|word| rest.starts_with(word));
        let end = (begins && !before.ends_with('$')).then(|| closing_brace(rest)).flatten();
        match end {
            Some(end) => filled.push_str(&value(&rest[..end], me, nodes, depth)?),
            None => filled.push('{'),
        }
        text = &rest[end.map_or(0, |end| end + 1)..];
    }
    Ok(filled + text)
}

/// Splits a command at the spaces outside of its placeholders, so that the value of each stays in one argument.
pub(super) fn split_words(line: &str) -> impl Iterator<Item = &str> {
    let (mut offset, mut placeholder_end) = (0, 0);
    let is_separator = move |character: char| {
        offset += character.len_utf8();
        let rest = &line[offset..];
        let opens =
            character == '{' && OPENINGS.iter().chain(&["setting "]).any(|word| rest.starts_with(word));
        if opens && offset > placeholder_end {
            placeholder_end = offset + closing_brace(rest).unwrap_or(0);
        }
        character.is_whitespace() && offset > placeholder_end
    };
    line.split(is_separator).filter(|word| !word.is_empty())
}

fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 1;
    text.bytes().position(|byte| {
        open += i32::from(byte == b'{') - i32::from(byte == b'}');
        open == 0
    })
}

fn value(inside: &str, me: &Host, nodes: &[Host], depth: u32) -> Result<String, String> {
    let Some((word, rest)) = inside.split_once(' ') else {
        return Ok(if inside == "name" { me.name.clone() } else { me.index.to_string() });
    };
    if depth == 2 {
        return Err(format!("{{{inside}}} is nested too deeply"));
    }
    if let Some(name) = inside.strip_prefix("address of ") {
        let name = fill_nested(name, me, nodes, depth + 1)?;
        let position = nodes.iter().position(|node| node.name == name);
        return position
            .map(|at| address_of(nodes, at).to_string())
            .ok_or(format!("{{{inside}}}: no node is called `{name}`"));
    }
    let (group, template) = rest.split_once(": ").unwrap_or((rest, "{name}"));
    if group.contains(' ') {
        // Code, such as a comprehension of Python.
        return Ok(format!("{{{}}}", fill_nested(inside, me, nodes, depth + 1)?));
    }
    if nodes.iter().all(|node| node.group != group) {
        return Err(format!("{{{inside}}}: no [[node]] is called `{group}`"));
    }
    let copies = nodes
        .iter()
        .filter(|node| node.group == group && !node.is_spare && (word == "each" || node.name != me.name));
    let parts: Vec<String> =
        copies.map(|copy| fill_nested(template, copy, nodes, depth + 1)).collect::<Result<_, _>>()?;
    Ok(parts.join(if template.ends_with(char::is_whitespace) { "" } else { "," }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_split_outside_of_its_placeholders() {
        let words =
            ["é", "{address of {name}}:1", "-p={each db: {name} }", "{setting a}", "{b", "c}", "{each", "x"];
        assert_eq!(Vec::from_iter(split_words(&words.join("  "))), words);
    }

    #[test]
    fn placeholders_are_replaced_and_other_braces_stay() {
        let nodes = [1, 2, 3, 4].map(|index| Host {
            name: format!("db{index}"),
            group: "db".into(),
            index,
            address: None,
            is_spare: index == 4,
        });
        for (text, expected) in [
            ("{name} {index} ${name} {peers} {\"a\":{index}} {", Ok("db2 2 ${name} {peers} {\"a\":2} {")),
            ("{each db}", Ok("db1,db2,db3")),
            ("{name}: {other db: {name}={address of {name}}:1}", Ok("db2: db1=10.0.0.2:1,db3=10.0.0.4:1")),
            ("{each db: s.{index}\n}", Ok("s.1\ns.2\ns.3\n")),
            ("{other for other in all}", Ok("{other for other in all}")),
            ("{each bd}", Err("{each bd}: no [[node]] is called `bd`")),
            ("{address of db}", Err("{address of db}: no node is called `db`")),
        ] {
            assert_eq!(fill(text, &nodes[1], &nodes), expected.map(String::from).map_err(String::from));
        }
    }
}
