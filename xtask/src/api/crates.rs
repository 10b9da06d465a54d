//! Rustdoc's JSON of several crates, in which an item of one crate is found from another.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

/// The descriptions of this project's crates, by name.
pub(super) struct Crates(BTreeMap<String, Crate>);

/// The description of one crate.
pub(super) struct Crate {
    json: Value,
    /// The ids of its own items, by kind and path.
    ids: BTreeMap<String, String>,
}

/// An item, with the crate to which the ids in it refer.
#[derive(Clone, Copy)]
pub(super) struct Item<'a> {
    pub(super) of: &'a Crate,
    pub(super) json: &'a Value,
}

impl Crates {
    /// Reads the files `stormglass*.json` in a folder.
    pub(super) fn read(folder: &Path) -> Result<Crates, String> {
        let mut crates = BTreeMap::new();
        for entry in fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?.flatten()
        {
            let file = entry.file_name().to_string_lossy().into_owned();
            let Some(name) = file.strip_suffix(".json").filter(|name| name.starts_with("stormglass")) else {
                continue;
            };
            let text = fs::read(entry.path()).map_err(|error| format!("{file}: {error}"))?;
            let json: Value = serde_json::from_slice(&text).map_err(|error| format!("{file}: {error}"))?;
            let own =
                json["paths"].as_object().into_iter().flatten().filter(|(_, path)| path["crate_id"] == 0);
            let ids = own.map(|(id, path)| (key(path), id.clone())).collect();
            crates.insert(name.to_owned(), Crate { json, ids });
        }
        Ok(Crates(crates))
    }

    /// Returns the root module of a crate.
    pub(super) fn root(&self, name: &str) -> Option<Item<'_>> {
        let of = self.0.get(name)?;
        of.item(&of.json["root"].to_string())
    }

    /// Returns the item that has this id in crate `from`, unless it belongs to another project.
    pub(super) fn find<'a>(&'a self, from: &'a Crate, id: &Value) -> Option<Item<'a>> {
        let id = id.to_string();
        let path = &from.json["paths"][&id];
        if path["crate_id"].as_u64().is_none_or(|number| number == 0) {
            return from.item(&id);
        }
        let of = self.0.get(path["path"][0].as_str()?)?;
        of.item(of.ids.get(&key(path))?)
    }
}

impl Crate {
    /// Returns an item, unless it is marked as hidden and so no part of the API.
    fn item(&self, id: &str) -> Option<Item<'_>> {
        let is_hidden = |json: &Value| json["attrs"].to_string().contains("doc(hidden)");
        self.json["index"].get(id).filter(|json| !is_hidden(json)).map(|json| Item { of: self, json })
    }
}

fn key(path: &Value) -> String {
    format!("{} {}", path["kind"], path["path"])
}
