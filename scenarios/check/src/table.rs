//! Parses a story file's `[check]` table, whose keys are the options of `stormglass check`.

use std::path::Path;
use std::str::FromStr;

use clap::ValueEnum;
use stormglass_checker::workloads::{Kind, Workload};
use stormglass_harness::internal::{bytes, duration, shell_word};

use super::initial::Initial;
use super::subject::Subject;
use super::workloads::kind;
use super::{BuiltIn, CheckSpec, SpecError, Test};

/// Builds a check's options from a story file's `[check]` table, one key at a time.
pub struct CheckTable<'a> {
    spec: CheckSpec,
    /// The folder of the story file, against which relative paths are resolved.
    folder: &'a Path,
}

impl<'a> CheckTable<'a> {
    /// The options that say what is checked. The others are about files and their formats.
    pub const KEYS: [&'static str; 16] = [
        "model",
        "workload",
        "level",
        "model-program",
        "initial",
        "allow",
        "forbid",
        "scans",
        "total",
        "missing-is-empty",
        "capacity",
        "loose-types",
        "ignore-fields",
        "model-timeout",
        "budget",
        "memory",
    ];

    pub fn new(folder: &'a Path) -> CheckTable<'a> {
        CheckTable { spec: CheckSpec::of_run(), folder }
    }

    /// Sets one of the [`KEYS`](Self::KEYS). The items of a list are separated by commas.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        self.parse(key, value).map_err(|why| match BuiltIn::named(value).map(BuiltIn::option) {
            Some(other) if matches!(key, "model" | "workload") => {
                format!("{value} is a {other}: write {other} = \"{value}\"")
            }
            _ => format!("invalid value '{value}' for `{key}`: {why}"),
        })
    }

    fn parse(&mut self, key: &str, value: &str) -> Result<(), String> {
        let spec = &mut self.spec;
        let items = value.split(',').filter(|item| !item.is_empty());
        match key {
            "model" => spec.subject.model = Some(variant(value)?),
            "workload" => {
                let names = Workload::ALL.iter().map(ToString::to_string);
                spec.subject.workload = Some(parsed(value, &one_of(names))?);
            }
            "level" => spec.level = Some(variant(value)?),
            "model-program" => {
                let folder = self.folder.to_string_lossy();
                spec.subject.model_program = Some(format!("cd {} && {value}", shell_word(&folder)));
            }
            "initial" => {
                spec.initial = Some(match value.strip_prefix('@') {
                    Some(file) => Initial::read(&self.folder.join(file))?,
                    None => Initial::parse(value)?,
                });
            }
            "allow" => spec.rules.allow = items.map(kind).collect::<Result<_, _>>()?,
            "forbid" => spec.rules.forbid = items.map(kind).collect::<Result<_, _>>()?,
            "scans" => spec.rules.scans = items.map(variant).collect::<Result<_, _>>()?,
            "total" => spec.rules.total = Some(parsed(value, "a whole number")?),
            "missing-is-empty" => spec.missing_is_empty = parsed(value, "true or false")?,
            "capacity" => spec.capacity = Some(parsed(value, "a number of elements")?),
            "loose-types" => spec.loose_types = parsed(value, "true or false")?,
            "ignore-fields" => spec.ignore_fields = items.map(str::to_owned).collect(),
            "model-timeout" => spec.model_timeout = duration(value)?,
            "budget" => spec.budget = Some(parsed(value, "a number of states")?),
            "memory" => spec.memory = Some(bytes(value)?),
            _ => return Err("there is no such key".to_owned()),
        }
        Ok(())
    }

    /// Reads the arguments that an export or a recording has stored. The file may be a stranger's, so they can neither
    /// run a program nor read another file.
    pub(super) fn stored(arguments: &[String]) -> Result<CheckSpec, String> {
        let mut table = CheckTable::new(Path::new(""));
        let mut words = arguments.iter().map(String::as_str).peekable();
        while let Some(flag) = words.next().map(|word| word.trim_start_matches('-')) {
            let (key, value) = flag
                .split_once('=')
                .unwrap_or_else(|| (flag, words.next_if(|it| !it.starts_with("--")).unwrap_or("true")));
            match key {
                "model-program" => {}
                "initial" if Initial::file_in(value).is_some() => {
                    return Err("its initial state must not be a file".to_owned());
                }
                _ => table.set(key, value)?,
            }
        }
        Ok(table.spec)
    }

    /// Returns the specification, or an error if the keys conflict.
    pub fn finish(self) -> Result<CheckSpec, SpecError> {
        let Subject { model, workload, model_program } = &self.spec.subject;
        if [model.is_some(), workload.is_some(), model_program.is_some()].iter().filter(|is| **is).count() > 1
        {
            return Err(SpecError::SeveralSubjects);
        }
        let mut spec = self.spec.completed(&Test::default())?;
        // Unanswered operations are allowed, because a story, unlike Maelstrom, may cut off a client.
        // `forbid` overrides this.
        spec.rules.allow.push(Kind::Unanswered);
        Ok(spec)
    }
}

fn parsed<T: FromStr>(value: &str, expected: &str) -> Result<T, String> {
    value.parse().map_err(|_| format!("expected {expected}"))
}

fn variant<T: ValueEnum>(value: &str) -> Result<T, String> {
    let names = T::value_variants().iter().filter_map(T::to_possible_value);
    T::from_str(value, false)
        .map_err(|_| format!("expected {}", one_of(names.map(|name| name.get_name().to_owned()))))
}

fn one_of(names: impl Iterator<Item = String>) -> String {
    format!("one of {}", Vec::from_iter(names).join(", "))
}
