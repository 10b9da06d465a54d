//! Reads the public items of a crate from the JSON of rustdoc.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::crates::{Crate, Crates, Item};

/// Crates that have lists of their own. Where one is re-exported whole, only its name is listed.
const LISTED: [&str; 2] = ["stormglass_sim", "stormglass_checker"];

/// Returns the path of every public item by which users can name it. A function has its number of parameters
/// (`World::node/3`), a type its fields, variants and traits (`Seed+Copy`).
pub(super) fn of(crates: &Crates, name: &str) -> Result<BTreeSet<String>, String> {
    let root =
        crates.root(name).ok_or_else(|| format!("rustdoc has not described {name}, or in another format"))?;
    let mut reader = Reader { crates, open: Vec::new(), found: BTreeSet::new() };
    reader.item(root.of, &root.json["id"], "", None);
    match reader.found.len() {
        0 | 1 => Err("the JSON of rustdoc has no items, or another format".to_owned()),
        _ => Ok(reader.found),
    }
}

/// Writes the items of a module, type or trait as one line: `stormglass_sim::Seed .0 ::random/0 +Copy`.
pub(super) fn to_text(items: &BTreeSet<String>) -> String {
    let mut lines: BTreeMap<&str, String> = BTreeMap::new();
    for item in items {
        let end = item.rfind(['.', '+']).or_else(|| item.rfind("::")).unwrap_or(item.len());
        let (parent, member) = item.split_at(end);
        let line = lines.entry(parent).or_default();
        *line += " ";
        *line += member;
    }
    lines.iter().map(|(parent, members)| format!("{parent}{}\n", members.trim_end())).collect()
}

/// Reads what [`to_text`] wrote.
pub(super) fn from_text(text: &str) -> BTreeSet<String> {
    let items = text.lines().flat_map(|line| {
        let (parent, members) = line.split_once(' ').unwrap_or((line, ""));
        members.split(' ').map(move |member| format!("{parent}{member}"))
    });
    items.collect()
}

struct Reader<'a> {
    crates: &'a Crates,
    /// The present item and those that contain it: modules can re-export each other.
    open: Vec<&'a Value>,
    found: BTreeSet<String>,
}

impl<'a> Reader<'a> {
    /// Adds an item and what it contains. `name` replaces its own name where it is re-exported.
    fn item(&mut self, from: &'a Crate, id: &Value, parent: &str, name: Option<&str>) {
        let is_listed =
            |item: &Item<'_>| name.is_some() && LISTED.iter().any(|listed| item.json["name"] == *listed);
        let Some(item) = self.crates.find(from, id).filter(|item| !is_listed(item)) else {
            self.found.extend(name.map(|name| format!("{parent}{name}")));
            return;
        };
        let Some((kind, content)) = item.json["inner"].as_object().and_then(|inner| inner.iter().next())
        else {
            return;
        };
        if self.open.iter().any(|open| std::ptr::eq(*open, item.json)) {
            return;
        }
        self.open.push(item.json);
        let name = name.or(item.json["name"].as_str()).unwrap_or_default();
        match kind.as_str() {
            "use" if content["is_glob"] == true => self.members(item.of, &content["id"], parent),
            "use" => self.item(item.of, &content["id"], parent, content["name"].as_str()),
            "struct_field" => _ = self.found.insert(format!("{}.{name}", parent.trim_end_matches("::"))),
            "function" => {
                let parameters = content["sig"]["inputs"].as_array().map_or(0, Vec::len);
                self.found.insert(format!("{parent}{name}/{parameters}"));
            }
            _ => {
                self.found.insert(format!("{parent}{name}"));
                self.members(item.of, &item.json["id"], &format!("{parent}{name}::"));
            }
        }
        self.open.pop();
    }

    /// Adds what a module, type or trait contains. An alias has the members of its type.
    fn members(&mut self, from: &'a Crate, id: &Value, path: &str) {
        let Some(item) = self.crates.find(from, id) else { return };
        if let Some(alias) = item.json["inner"].get("type_alias") {
            return self.members(item.of, &alias["type"]["resolved_path"]["id"], path);
        }
        for content in item.json["inner"].as_object().into_iter().flat_map(Map::values) {
            let fields = &content["kind"];
            let lists = [
                &content["items"],
                &content["variants"],
                &fields["plain"]["fields"],
                &fields["tuple"],
                &fields["struct"]["fields"],
            ];
            for member in lists.into_iter().filter_map(Value::as_array).flatten().filter(|id| !id.is_null()) {
                self.item(item.of, member, path, None);
            }
            for block in content["impls"].as_array().into_iter().flatten() {
                if let Some(block) = self.crates.find(item.of, block) {
                    self.implementation(block, path);
                }
            }
        }
    }

    /// Adds the methods of an `impl` block, or its trait.
    fn implementation(&mut self, item: Item<'a>, path: &str) {
        let block = &item.json["inner"]["impl"];
        let is_of_every_type = block["is_synthetic"] == true || !block["blanket_impl"].is_null();
        match block["trait"]["path"].as_str() {
            Some("StructuralPartialEq") => {}
            _ if is_of_every_type => {}
            Some(name) => {
                let name = name.rsplit("::").next().unwrap_or(name);
                self.found.insert(format!("{}+{name}", path.trim_end_matches("::")));
            }
            None => {
                for method in block["items"].as_array().into_iter().flatten() {
                    if self
                        .crates
                        .find(item.of, method)
                        .is_some_and(|found| found.json["visibility"] == "public")
                    {
                        self.item(item.of, method, path, None);
                    }
                }
            }
        }
    }
}
