//! A node or client that runs in an image.

use std::path::Path;

use stormglass_sim::process::Program;

use super::{Command, Member};
use crate::base::{Base, DependsOn};
use crate::story_file::placeholders::Host;
use crate::story_file::schema::{Condition, File, Group};

pub(super) fn base_of<'a>(file: &'a File, host: &Host) -> Option<&'a Base> {
    let is_own =
        |it: &&Group| *it.name.get_ref() == host.group && it.count.is_some() == (host.name != host.group);
    let bases = &file.node.iter().chain(&file.client).find(is_own)?.bases;
    bases.get(host.index as usize - 1).or(bases.first())
}

impl Command {
    /// Takes the words as they are: only those of a story file have placeholders.
    pub(in crate::story_file) fn in_image(words: &[String]) -> Option<Command> {
        let (name, arguments) = words.split_first()?;
        Some(Command { name: name.clone(), executable: None, arguments: arguments.to_vec() })
    }
}

impl Member {
    /// Takes from an image or a service what its table does not give.
    pub(super) fn inherit(&mut self, mut base: Base, group: &Group, folder: &Path) -> Result<(), String> {
        for (target, file) in &self.files {
            base.add_file(
                target,
                &stormglass_sim::inputs::canonicalize(folder.join(&file.source))
                    .map_err(|it| it.to_string())?,
            )?;
        }
        self.readable.paths.iter().try_for_each(|path| base.add_file(path, path))?;
        let host_name = base.container.host_name.as_ref().unwrap_or(&self.host.name);
        for (name, value) in base.environment.iter().chain([(&"HOSTNAME".to_owned(), host_name)]) {
            self.environment.entry(name.clone()).or_insert_with(|| value.clone());
        }
        base.environment.clone_from(&self.environment);
        self.user = Some(base.container.account.user);
        self.memory = base.memory.filter(|_| group.memory.is_none()).or(self.memory);
        self.stop_timeout = self.stop_timeout.or(base.stop_timeout);
        self.started = self.started.take().or_else(|| Command::in_image(base.started.as_ref()?));
        let first = &self.setup.as_ref().unwrap_or(&self.run).name;
        if self.on.is_none() && !base.may_have(first) {
            return Err(format!("the image `{}` has no program `{first}`", base.image));
        }
        self.base = Some(base);
        Ok(())
    }

    /// Returns the healthcheck of its service or image.
    pub(super) fn healthcheck(&self) -> Option<Condition<Command>> {
        Command::in_image(self.base.as_ref()?.health.as_ref()?).map(Condition::Command)
    }

    /// Puts the program of one of its commands into its image.
    pub(super) fn contain(&self, base: &Base, command: &Command, program: Program) -> Program {
        let mut container = base.container.clone();
        if self.started.as_ref().is_some_and(|started| std::ptr::eq(command, started)) {
            container.account.clone_from(&base.started_as);
        }
        let program = program.container(container).current_dir(&base.folder);
        if base.keeps_stdin_open && std::ptr::eq(command, &self.run) {
            program.piped_stdin()
        } else {
            program
        }
    }

    /// Returns what another must have reached before its own first start.
    pub(in crate::story_file) fn need_of(&self, other: &Member) -> Option<DependsOn> {
        self.base.as_ref()?.needs.get(&other.host.group).copied()
    }
}
