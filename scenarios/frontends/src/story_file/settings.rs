//! The `[settings]` table, and the placeholder `{setting NAME}`.
//!
//! Arguments and environment variables are filled in during a run. A `count` changes what the file describes, so the file
//! is read once for each combination of such settings.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_harness::Stage;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::messages::unknown_name;
use super::placeholders::{Host, fill};
use super::schema::StoryFileError;

const OPENING: &str = "{setting ";

/// The most combinations of the settings that are used as a `count`.
const MAX_VARIANTS: usize = 16;

/// The most combinations of settings in one argument that are searched for the names of files.
const MAX_FILLINGS: usize = 256;

/// The keys whose values are commands, or tables of them.
const COMMANDS: [&str; 13] = [
    "run", "setup", "started", "state", "upgrade", "adapter", "promote", "demote", "ready", "leader",
    "commands", "leave", "join",
];

/// For each setting that is used as a `count`, the position of its value. A missing one has its first value.
pub(super) type Sizes = BTreeMap<String, usize>;

/// The values of each setting.
pub(super) type Values = BTreeMap<String, Vec<String>>;

/// What a file is read for.
#[derive(Clone, Copy)]
pub(super) enum Reading<'a> {
    /// Simulated runs with these sizes, which draw the other settings.
    Runs(&'a Sizes),
    /// A command without seeds, for which each setting has its first value.
    FirstValues,
}

#[derive(Clone, Default)]
pub(super) struct Settings {
    values: Values,
    /// The sizes with which the file was read.
    sizes: Sizes,
}

impl Settings {
    /// Reads the table of a normalized document, checks its placeholders, and replaces those that `reading` decides.
    pub(super) fn apply<'a>(
        document: &mut DeTable<'a>,
        text: &'a str,
        reading: Reading<'_>,
    ) -> Result<Settings, StoryFileError> {
        // Without the table, such a placeholder is ordinary text.
        let Some(table) = document.get("settings").and_then(|it| it.get_ref().as_table()).cloned() else {
            return Ok(Settings::default());
        };
        let mut walk =
            Walk { table: &table, text, reading, settings: Settings::default(), used: BTreeSet::new() };
        for (name, list) in &table {
            if !is_name(name.get_ref()) {
                return Err(StoryFileError::at(
                    name,
                    "the name of a setting consists of letters, digits, `-` and `_`",
                ));
            }
            let items = list.get_ref().as_array().filter(|items| !items.is_empty());
            let values = items.and_then(|items| items.iter().map(|item| spelled(item, text)).collect());
            let why = "a setting is a list of numbers, booleans or texts, such as [1000, 10]";
            walk.settings
                .values
                .insert(name.get_ref().to_string(), values.ok_or_else(|| StoryFileError::at(list, why))?);
        }
        document.iter_mut().try_for_each(|(_, value)| walk.visit(value, Place::Other))?;
        match table.keys().find(|name| !walk.used.contains(name.get_ref().as_ref())) {
            Some(name) => {
                Err(StoryFileError::at(name, format!("nothing uses {OPENING}{}}}", name.get_ref())))
            }
            None => Ok(walk.settings),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Returns all combinations of sizes, beginning with that of the first values.
    pub(super) fn all_sizes(&self) -> Vec<Sizes> {
        self.sizes.keys().fold(vec![Sizes::new()], |all, name| {
            let with =
                |sizes: &Sizes, index| sizes.clone().into_iter().chain([(name.clone(), index)]).collect();
            all.iter()
                .flat_map(|sizes| (0..self.values[name].len()).map(move |index| with(sizes, index)))
                .collect()
        })
    }

    /// Draws the settings of a run, and returns whether it has the sizes with which the file was read.
    pub(super) fn fit(&self, stage: &Stage) -> bool {
        self.values.iter().all(|(name, values)| {
            let index = stage.context().setting_index(name, values);
            self.sizes.get(name).is_none_or(|own| *own == index)
        })
    }

    /// Returns the values as one node gets them, since they may have placeholders such as `{name}` themselves.
    /// A value that does not fit this node stays as it is, because it may be meant for another.
    pub(super) fn with_placeholders_of(&self, host: &Host, nodes: &[Host]) -> Result<Values, String> {
        let mut own = self.values.clone();
        for value in own.values_mut().flatten() {
            let text = value.clone();
            match fill(&text, host, nodes) {
                Ok(filled) => *value = filled,
                Err(_) if nodes.iter().any(|node| fill(&text, node, nodes).is_ok()) => {}
                Err(why) => return Err(why),
            }
        }
        Ok(own)
    }

    /// Replaces the placeholders in an argument or an environment variable with the `own` values of a node.
    pub(super) fn fill(&self, text: &str, own: &Values, stage: &Stage) -> String {
        fill_with(text, own, &|name| stage.context().setting_index(name, &self.values[name]))
    }
}

fn fill_with(text: &str, values: &Values, index: &dyn Fn(&str) -> usize) -> String {
    values.iter().fold(text.to_owned(), |text, (name, values)| {
        text.replace(&format!("{OPENING}{name}}}"), &values[index(name)])
    })
}

/// Returns the texts that an argument can become. Of very many combinations, it returns enough to have each value.
pub(super) fn all_fillings(text: &str, values: &Values) -> Vec<String> {
    let mut all = vec![text.to_owned()];
    for (name, values) in values {
        let placeholder = format!("{OPENING}{name}}}");
        if text.contains(&placeholder) {
            let has_room = all.len() * values.len() <= MAX_FILLINGS;
            let earlier = std::mem::take(&mut all);
            for (index, value) in values.iter().enumerate() {
                let texts = if has_room || index == 0 { &earlier[..] } else { &earlier[..1] };
                all.extend(texts.iter().map(|text| text.replace(&placeholder, value)));
            }
        }
    }
    all
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

/// Returns a value as a program gets it.
fn spelled(value: &Spanned<DeValue<'_>>, text: &str) -> Option<String> {
    match value.get_ref() {
        DeValue::String(own) if !own.contains('\0') => Some(own.to_string()),
        DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_) => {
            Some(text[value.span()].replace('_', ""))
        }
        _ => None,
    }
}

/// Where in a file a value stands.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    Command,
    /// An argument or an environment variable.
    Argument,
    Count,
    Other,
}

/// A visit of all values of a file.
struct Walk<'w, 'a> {
    table: &'w DeTable<'a>,
    text: &'a str,
    reading: Reading<'w>,
    settings: Settings,
    used: BTreeSet<String>,
}

impl<'a> Walk<'_, 'a> {
    fn visit(&mut self, value: &mut Spanned<DeValue<'a>>, place: Place) -> Result<(), StoryFileError> {
        match value.get_mut() {
            DeValue::Table(table) => table.iter_mut().try_for_each(|(key, inner)| {
                let place = match key.get_ref().as_ref() {
                    _ if place != Place::Other => place,
                    "count" => Place::Count,
                    "env" => Place::Argument,
                    key if COMMANDS.contains(&key) => Place::Command,
                    _ => Place::Other,
                };
                self.visit(inner, place)
            }),
            DeValue::Array(items) => items.iter_mut().enumerate().try_for_each(|(index, item)| {
                self.visit(item, if place == Place::Command && index > 0 { Place::Argument } else { place })
            }),
            DeValue::String(text) => {
                let text = text.to_string();
                self.replace(value, &text, place)
            }
            _ => Ok(()),
        }
    }

    fn replace(
        &mut self,
        value: &mut Spanned<DeValue<'a>>,
        text: &str,
        place: Place,
    ) -> Result<(), StoryFileError> {
        let names = text.split(OPENING).skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        for name in names.filter(|name| is_name(name)) {
            let Some(list) = self.table.get(name).and_then(|list| list.get_ref().as_array()) else {
                let known = Vec::from_iter(self.settings.values.keys().map(String::as_str));
                let why = match known.is_empty() {
                    true => format!("the setting `{name}` needs a list of values in [settings]"),
                    false => unknown_name("setting", name, &known),
                };
                return Err(StoryFileError::at(value, why));
            };
            self.used.insert(name.to_owned());
            match (place, self.reading) {
                (Place::Argument, Reading::Runs(_)) => {}
                (Place::Argument, Reading::FirstValues) => {
                    *value.get_mut() = DeValue::String(fill_with(text, &self.settings.values, &|_| 0).into());
                }
                (Place::Count, reading) if text == format!("{OPENING}{name}}}") => {
                    let index = match reading {
                        Reading::Runs(sizes) => sizes.get(name).copied().unwrap_or(0),
                        Reading::FirstValues => 0,
                    };
                    self.settings.sizes.insert(name.to_owned(), index);
                    if self.settings.all_sizes().len() > MAX_VARIANTS {
                        return Err(StoryFileError::at(
                            value,
                            format!("the counts have more than {MAX_VARIANTS} combinations"),
                        ));
                    }
                    *value = list[index].clone();
                    super::spelling::unquote(value, self.text);
                }
                _ => {
                    return Err(StoryFileError::at(
                        value,
                        "a setting can only be in an argument, in `env`, or be a whole `count`",
                    ));
                }
            }
        }
        Ok(())
    }
}
