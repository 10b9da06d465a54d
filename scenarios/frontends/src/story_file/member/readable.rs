//! Reads the key `readable`, whose entries are paths of the host or programs in its `PATH`.

use std::path::{Path, PathBuf};

use stormglass_sim::inputs;
use toml::Spanned;

use super::{Command, Reader, StoryFileError, find_program};

/// What a member may use of the host, besides the system and the installations of its commands.
#[derive(Default)]
pub(super) struct Readable {
    pub(super) paths: Vec<PathBuf>,
    /// Programs that its scripts start. Their folders enter the node's `PATH` in this order.
    pub(super) programs: Vec<Command>,
}

impl Readable {
    /// Returns an earlier entry whose folder contains a different program called `name`. That folder comes first in the
    /// node's `PATH`, so a script would start that program instead of `executable`.
    fn shadow_of(&self, name: &str, executable: &Path) -> Option<&Command> {
        let own = inputs::canonicalize(executable).ok()?;
        let has_other =
            |path: &PathBuf| inputs::canonicalize(path.with_file_name(name)).is_ok_and(|it| it != own);
        self.programs.iter().find(|it| it.executable.as_ref().is_some_and(has_other))
    }
}

impl Reader<'_> {
    pub(super) fn readable(&self, entries: &[Spanned<String>]) -> Result<Readable, StoryFileError> {
        let mut readable = Readable::default();
        for given in entries {
            let name = self.fill(given.get_ref(), given)?;
            let wrong = |why: String| StoryFileError::at(given, format!("`readable`: {name}: {why}"));
            let Some(program) = name.strip_prefix("$PATH/").filter(|_| self.base.is_none()) else {
                let path = inputs::canonicalize(self.folder.join(&name));
                readable.paths.push(path.map_err(|error| wrong(error.to_string()))?);
                continue;
            };
            let executable = find_program(program, self.folder).map_err(wrong)?;
            if let Some(other) = readable.shadow_of(program, &executable) {
                return Err(wrong(format!(
                    "the folder of `{}` has another one, so list this first",
                    other.name
                )));
            }
            let executable = Some(executable);
            readable.programs.push(Command { name: program.into(), executable, arguments: Vec::new() });
        }
        Ok(readable)
    }
}
