//! A YAML document with the line of each value. Aliases and merge keys are resolved.

use std::collections::BTreeMap;

use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

use super::obstacles::{ComposeError, Remedy};

const MAX_DEPTH: usize = 64;
/// The maximum number of characters of a YAML node's path that are copied into its children's
/// paths. This bounds memory use if keys are very long.
const MAX_PATH: usize = 300;
/// The maximum total size, in bytes, of the values copied to expand YAML aliases. Each value counts
/// as its text plus 64 bytes of overhead.
const MAX_COPIED: usize = 32 << 20;
/// About the most bytes that [`parse`] reads in its further attempts.
const MAX_PARSED_AGAIN: usize = 2 << 20;

pub(super) type Result<T> = std::result::Result<T, ComposeError>;
pub(super) type Map = BTreeMap<String, Node>;

#[derive(Clone)]
pub(super) struct Node {
    /// In a mapping, the line and the name of its key.
    pub(super) line: usize,
    pub(super) key: String,
    /// The path of this node in the document, such as `services.api.volumes[./data:/data]`.
    pub(super) path: String,
    pub(super) value: Value,
}

#[derive(Clone)]
pub(super) enum Value {
    Null,
    /// Also a number or a boolean.
    Text(String),
    List(Vec<Node>),
    Map(Map),
}

impl Node {
    pub(super) fn mistake(&self, why: impl std::fmt::Display) -> ComposeError {
        let text = if self.key.is_empty() { why.to_string() } else { format!("`{}`: {why}", self.key) };
        ComposeError { path: self.path.clone(), ..ComposeError::in_line(self.line, text) }
    }

    pub(super) fn unsupported<T>(&self) -> Result<T> {
        let text = format!("the key `{}` is not supported", self.key);
        Err(ComposeError { text, ..self.mistake("") }.with(Remedy::for_key(&self.key)))
    }

    /// Assigns a path to each descendant of this node. A list item is named by its text if
    /// possible, so that editing the list does not change the item's path.
    pub(super) fn assign_paths(&mut self) {
        let parent = format!("{:.MAX_PATH$}", self.path);
        match &mut self.value {
            Value::Null | Value::Text(_) => {}
            Value::List(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let label = ["target", "path", "source", "subnet"].iter().find_map(|key| item.get(key));
                    let label =
                        label.unwrap_or(item).text().map_or_else(|_| index.to_string(), str::to_owned);
                    item.path = format!("{parent}[{label}]");
                    item.assign_paths();
                }
            }
            Value::Map(map) => {
                for (key, node) in map {
                    node.path = if parent.is_empty() { key.clone() } else { format!("{parent}.{key}") };
                    node.assign_paths();
                }
            }
        }
    }

    /// Removes the descendant of this node that has the given `path`. Returns whether it existed.
    pub(super) fn remove(&mut self, path: &str) -> bool {
        let mut is_found = false;
        let mut keep = |node: &mut Node| {
            is_found |= node.path == path || path.starts_with(&node.path) && node.remove(path);
            node.path != path
        };
        match &mut self.value {
            Value::Null | Value::Text(_) => {}
            Value::List(items) => items.retain_mut(keep),
            Value::Map(map) => map.retain(|_, node| keep(node)),
        }
        is_found
    }

    /// Fails unless it has one of the values that are supported.
    pub(super) fn one_of(&self, supported: &[&str]) -> Result<&str> {
        match self.text()? {
            text if supported.contains(&text) => Ok(text),
            text => Err(self
                .mistake(format!("`{text}` is not supported, only {}", supported.join(", ")))
                .with(Remedy::for_key(&self.key))),
        }
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub(super) fn text(&self) -> Result<&str> {
        match &self.value {
            Value::Text(text) if text.contains('\0') => Err(self.mistake("a text cannot have a zero byte")),
            Value::Text(text) => Ok(text),
            _ => Err(self.mistake("expected a text")),
        }
    }

    pub(super) fn parsed<T: std::str::FromStr>(&self, what: &str) -> Result<T> {
        self.text()?.parse().map_err(|_| self.mistake(format!("expected {what}")))
    }

    pub(super) fn flag(&self) -> Result<bool> {
        match self.text()?.to_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Ok(true),
            "false" | "no" | "n" | "off" => Ok(false),
            _ => Err(self.mistake("expected true or false")),
        }
    }

    /// Returns the items of a list. Any other value is a list of one.
    pub(super) fn items(&self) -> &[Node] {
        match &self.value {
            Value::Null => &[],
            Value::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    pub(super) fn texts(&self) -> Result<Vec<String>> {
        self.items().iter().map(|item| item.text().map(str::to_owned)).collect()
    }

    /// Returns the values of a mapping.
    pub(super) fn entries(&self) -> Result<Vec<&Node>> {
        match &self.value {
            Value::Null => Ok(Vec::new()),
            Value::Map(map) => Ok(map.values().collect()),
            _ => Err(self.mistake("expected keys with values")),
        }
    }

    /// Returns the settings in a mapping: no extensions, and no empty ones.
    pub(super) fn settings(&self) -> Result<Vec<&Node>> {
        Ok(self.entries()?.into_iter().filter(|it| !it.key.starts_with("x-") && !it.is_null()).collect())
    }

    /// Fails if it has other settings than these.
    pub(super) fn only(&self, keys: &[&str]) -> Result<&Node> {
        self.unsupported_keys(keys)?.into_iter().next().map_or(Ok(self), Err)
    }

    /// Returns a mistake for each setting whose key is not in `keys`.
    pub(super) fn unsupported_keys(&self, keys: &[&str]) -> Result<Vec<ComposeError>> {
        let others = self.settings()?.into_iter().filter(|it| !keys.contains(&it.key.as_str()));
        Ok(others.filter_map(|it| it.unsupported::<()>().err()).collect())
    }

    /// If this node is a mapping, removes the entries for which `keep` returns false.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(&mut Node) -> bool) {
        if let Value::Map(map) = &mut self.value {
            map.retain(|_, node| keep(node));
        }
    }

    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        let Value::Map(map) = &mut self.value else { return None };
        map.get_mut(key)
    }

    pub(super) fn get(&self, key: &str) -> Option<&Node> {
        let Value::Map(map) = &self.value else { return None };
        map.get(key).filter(|it| !it.is_null())
    }

    pub(super) fn required(&self, key: &str) -> Result<&Node> {
        self.get(key).ok_or_else(|| self.mistake(format!("missing key `{key}`")))
    }

    /// Returns the values of a mapping, or of a list of `KEY` and `KEY=value`.
    pub(super) fn pairs(&self) -> Result<Vec<Node>> {
        let Value::List(items) = &self.value else {
            return Ok(self.entries()?.into_iter().cloned().collect());
        };
        let pair = |item: &Node| {
            let mut parts = item.text()?.splitn(2, '=').map(str::to_owned);
            let key = parts.next().unwrap_or_default();
            Ok(Node {
                line: item.line,
                key,
                path: item.path.clone(),
                value: parts.next().map_or(Value::Null, Value::Text),
            })
        };
        items.iter().map(pair).collect()
    }

    /// Replaces each text below it.
    pub(super) fn replace_texts(
        &mut self,
        new: &dyn Fn(&str) -> std::result::Result<String, String>,
        mistakes: &mut Vec<ComposeError>,
    ) {
        match &mut self.value {
            Value::Null => {}
            Value::Text(text) => match new(text) {
                Ok(new) => *text = new,
                Err(why) => {
                    let is_well_formed = super::text::interpolate(text, &|_| Some("set".to_owned())).is_ok();
                    let remedy = if is_well_formed { Remedy::SetVariable } else { Remedy::Correct };
                    mistakes.push(self.mistake(why).with(remedy));
                }
            },
            Value::List(items) => items.iter_mut().for_each(|item| item.replace_texts(new, mistakes)),
            Value::Map(map) => map.values_mut().for_each(|item| item.replace_texts(new, mistakes)),
        }
    }

    /// Returns about how many bytes a copy at this depth takes; more than is allowed if it is too deep.
    fn weight(&self, depth: usize) -> usize {
        let below = match &self.value {
            _ if depth > MAX_DEPTH => MAX_COPIED,
            Value::Null => 0,
            Value::Text(text) => text.len(),
            Value::List(items) => items.iter().map(|it| it.weight(depth + 1)).sum(),
            Value::Map(map) => map.values().map(|it| it.weight(depth + 1)).sum(),
        };
        64 + self.key.len() + below
    }
}

/// Returns a scalar without quotes as Compose passes it on: `0x10` becomes 16, and `1.10` becomes 1.1.
fn plain(text: String) -> Value {
    let digits = text.replace('_', "");
    let integer =
        [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter().find_map(|(prefix, radix)| {
            i64::from_str_radix(digits.strip_prefix(prefix).filter(|it| !it.starts_with(['-', '+']))?, radix)
                .ok()
        });
    let float = digits.parse::<f64>().ok().filter(|it| *it == 0.0 || (1e-4..1e15).contains(&it.abs()));
    Value::Text(match text.as_str() {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "True" | "TRUE" | "False" | "FALSE" => text.to_lowercase(),
        _ if text.starts_with('_') => text,
        _ => integer.map(|it| it.to_string()).or(float.map(|it| it.to_string())).unwrap_or(text),
    })
}

struct Reader<'a> {
    parser: Parser<std::str::Chars<'a>>,
    anchors: BTreeMap<usize, Node>,
    copied: usize,
}

impl Reader<'_> {
    /// Returns the next value; `None` at the end of a list, a mapping or the file.
    fn next(&mut self, key: &str, depth: usize) -> Result<Option<Node>> {
        let (event, place) = loop {
            match self.parser.next_token() {
                Ok((Event::StreamStart | Event::DocumentStart | Event::DocumentEnd, _)) => {}
                Ok(next) => break next,
                Err(error) => {
                    return Err(ComposeError::in_line(error.marker().line(), error.info()));
                }
            }
        };
        let mut node =
            Node { line: place.line(), key: format!("{key:.80}"), path: String::new(), value: Value::Null };
        let (anchor, tag);
        (node.value, anchor, tag) = match event {
            _ if depth > MAX_DEPTH => return Err(node.mistake("it is nested too deeply")),
            Event::Scalar(text, TScalarStyle::Plain, anchor, None) => (plain(text), anchor, None),
            Event::Scalar(text, _, anchor, tag) => (Value::Text(text), anchor, tag),
            Event::SequenceStart(anchor, tag) => {
                let items = std::iter::from_fn(|| self.next(key, depth + 1).transpose());
                (Value::List(items.collect::<Result<_>>()?), anchor, tag)
            }
            Event::MappingStart(anchor, tag) => (Value::Map(self.mapping(depth + 1)?), anchor, tag),
            Event::Alias(anchor) => {
                let named = self
                    .anchors
                    .get(&anchor)
                    .ok_or_else(|| node.mistake("an alias is inside of its anchor"))?;
                self.copied += named.weight(depth);
                (named.value.clone(), 0, None)
            }
            _ => return Ok(None),
        };
        if let Some(tag) =
            tag.filter(|tag| !["str", "int", "bool", "seq", "map", "merge"].contains(&tag.suffix.as_str()))
        {
            return Err(node
                .mistake(format!("the tag `!{}` is not supported", tag.suffix))
                .with(Remedy::Flatten));
        }
        if anchor > 0 {
            self.copied += node.weight(depth);
            self.anchors.insert(anchor, node.clone());
        }
        if self.copied > MAX_COPIED {
            return Err(node.mistake(format!("the aliases expand to more than {} MiB", MAX_COPIED >> 20)));
        }
        Ok(Some(node))
    }

    fn mapping(&mut self, depth: usize) -> Result<Map> {
        let (mut own, mut merged) = (Map::new(), Map::new());
        while let Some(name) = self.next("", depth)? {
            let key = name.text()?.to_owned();
            let value = self.next(&key, depth)?.map_or(Value::Null, |it| it.value);
            let node = Node { line: name.line, key: key.clone(), path: String::new(), value };
            if key == "<<" {
                for other in node.items().iter().rev() {
                    merged.extend(other.entries()?.into_iter().map(|it| (it.key.clone(), it.clone())));
                }
            } else if let Some(first) = own.insert(key, node) {
                return Err(
                    name.mistake(format!("the key `{}` is in line {} already", first.key, first.line))
                );
            }
        }
        merged.append(&mut own);
        Ok(merged)
    }
}

/// Parses a document. Unlike YAML 1.2, Compose allows any indentation inside of brackets and quotes. It has no meaning there, so
/// the lines that the parser rejects are indented.
pub(super) fn parse(text: &str) -> Result<Node> {
    let mut lines = Vec::from_iter(text.split_inclusive('\n').map(str::to_owned));
    let mut result = parse_strictly(text);
    let mut last_indented = 0;
    for _ in 0..MAX_PARSED_AGAIN / (text.len() + 4096) {
        let Err(ComposeError { line, text, .. }) = &result else { break };
        last_indented = match text.as_str() {
            // This names the line of the opening quote.
            "invalid indentation in quoted scalar" => last_indented.max(*line) + 1,
            "invalid indentation" | "invalid indentation in flow construct" if *line > last_indented => *line,
            _ => break,
        };
        let Some(line) = lines.get_mut(last_indented - 1) else { break };
        line.insert_str(0, &" ".repeat(MAX_DEPTH));
        result = parse_strictly(&lines.concat());
    }
    result
}

fn parse_strictly(text: &str) -> Result<Node> {
    let mut reader = Reader { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), copied: 0 };
    let document = reader.next("", 0)?.ok_or(ComposeError::in_line(1, "it is empty"))?;
    while let Some(other) = reader.next("", 0)? {
        if !other.is_null() {
            return Err(other.mistake("a second document is not supported"));
        }
    }
    Ok(document)
}
