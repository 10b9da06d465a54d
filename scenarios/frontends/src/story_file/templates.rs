//! Finds the Antithesis test templates in the images and mounts of a story.

use std::collections::BTreeMap;

use toml::Spanned;

use super::member::{Announces, Command, Member};
use super::messages::unknown_name;
use super::schema::{File, Phase, StoryFileError};
use crate::base::Base;

pub(super) const FOLDER: &str = "/opt/antithesis/test/v1";

/// The start of a command's file name, which decides when the command runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Prefix {
    First,
    Parallel,
    Serial,
    Singleton,
    Anytime,
    Eventually,
    Finally,
}

impl Prefix {
    pub(super) const DRIVERS: [Prefix; 3] = [Prefix::Parallel, Prefix::Serial, Prefix::Singleton];

    fn of(file: &str) -> Option<Prefix> {
        let (first, rest) = file.split_once('_')?;
        match first {
            "first" => Some(Prefix::First),
            "anytime" => Some(Prefix::Anytime),
            "eventually" => Some(Prefix::Eventually),
            "finally" => Some(Prefix::Finally),
            _ if !rest.starts_with("driver_") => None,
            "parallel" => Some(Prefix::Parallel),
            "serial" => Some(Prefix::Serial),
            "singleton" => Some(Prefix::Singleton),
            _ => None,
        }
    }
}

pub(super) struct TestCommand {
    /// The template name and the file name, as in `main/first_schema`.
    pub(super) name: String,
    pub(super) prefix: Prefix,
    pub(super) command: Command,
    /// The indices of the nodes that have this command.
    pub(super) nodes: Vec<usize>,
}

/// An Antithesis test template. It merges the commands from the same subfolder of `FOLDER` on all
/// nodes.
#[derive(Default)]
pub(super) struct Template {
    pub(super) commands: Vec<TestCommand>,
}

#[derive(Default)]
pub(super) struct Templates {
    /// The templates to run. Each run uses one of them.
    pub(super) selected: Vec<Template>,
    /// Whether templates were found but are skipped, because the story has its own clients and no
    /// `templates` key.
    pub(super) are_skipped: bool,
    /// Whether the story names the nodes that get faults.
    pub(super) has_explicit_targets: bool,
}

/// Returns the names of the templates in an image and its mounts.
pub(super) fn names_in(base: &Base) -> impl Iterator<Item = String> {
    let has_files = |name: &str| !base.list(&format!("{FOLDER}/{name}")).is_empty();
    base.list(FOLDER).into_iter().filter(move |name| !name.starts_with("helper_") && has_files(name))
}

impl Templates {
    pub(super) fn new(
        file: &File,
        nodes: &mut [Member],
        clients: &[Member],
    ) -> Result<Templates, StoryFileError> {
        let mut holders = BTreeMap::new();
        for group in file.node.iter().chain(&file.client) {
            for name in group.bases.iter().flat_map(names_in) {
                holders.entry(name).or_insert(&group.name);
            }
        }
        if let Some(given) = &file.templates {
            let known = Vec::from_iter(holders.keys().map(String::as_str));
            if let Some(name) = given.get_ref().iter().find(|name| !holders.contains_key(*name)) {
                return Err(StoryFileError::at(given, unknown_name("test template", name, &known)));
            }
            holders.retain(|name, _| given.get_ref().contains(name));
        } else if clients.iter().any(|client| client.phase == Phase::Storm && !client.is_workload) {
            return Ok(Templates { are_skipped: !holders.is_empty(), ..Templates::default() });
        }
        let read = |(name, holder): (String, &Spanned<String>)| {
            Template::read(&name, nodes).map_err(|why| {
                let advice = "In a story file, `templates` lists the templates to run";
                StoryFileError::at(holder, format!("the test template {FOLDER}/{name} {why}. {advice}"))
            })
        };
        Ok(Templates {
            selected: holders.into_iter().map(read).collect::<Result<_, _>>()?,
            are_skipped: false,
            has_explicit_targets: file.faults.nodes.is_some() || file.faults.sequence.is_some(),
        })
    }
}

impl Template {
    fn read(template: &str, nodes: &mut [Member]) -> Result<Template, String> {
        let mut commands = BTreeMap::new();
        for (position, node) in nodes.iter_mut().enumerate() {
            let Some(base) = &node.base else { continue };
            for file in base.list(&format!("{FOLDER}/{template}")) {
                let name = format!("{template}/{file}");
                let path = format!("{FOLDER}/{name}");
                let Some(prefix) = Prefix::of(&file).filter(|_| base.list(&path).is_empty()) else {
                    continue;
                };
                if base.mode(&path).is_some_and(|mode| mode & 0o111 == 0) {
                    return Err(format!("has a command that is not executable: run `chmod +x` on {file}"));
                }
                let command = Command::in_image(&[path]).expect("it has a word");
                let new = TestCommand { name, prefix, command, nodes: Vec::new() };
                commands.entry(file).or_insert(new).nodes.push(position);
                node.announces = node.announces.max(Announces::Perhaps);
            }
        }
        let template = Template { commands: commands.into_values().collect() };
        if template.with(&Prefix::DRIVERS).is_empty() && template.with(&[Prefix::Anytime]).is_empty() {
            return Err("needs a command whose name begins with `parallel_driver_`, `serial_driver_`, \
                        `singleton_driver_` or `anytime_`, on a service that is not a [[client]]"
                .to_owned());
        }
        Ok(template)
    }

    /// Returns the commands that have one of these prefixes.
    pub(super) fn with(&self, prefixes: &[Prefix]) -> Vec<&TestCommand> {
        self.commands.iter().filter(|command| prefixes.contains(&command.prefix)).collect()
    }
}
