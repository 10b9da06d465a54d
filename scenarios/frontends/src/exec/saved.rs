//! A command as a story file, `NAME.exec.toml`, to which its findings refer.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use stormglass_harness::Story;
use stormglass_harness::internal::{
    COMMAND_SUFFIX, RunRequest, hash_text, printable, recording, write_private,
};

use super::story::Command;

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Stored<C> {
    format: u32,
    command: C,
}

pub(crate) fn is_command(story: &str) -> bool {
    story.ends_with(COMMAND_SUFFIX)
}

/// Returns the story that a worker runs for a unit.
pub(crate) fn story_of(request: &RunRequest) -> Result<Story, String> {
    let command = read(&request.story).map_err(|why| printable(&format!("{}: {why}", request.story)))?;
    Ok(command.story(request.story.clone().leak(), request))
}

/// If the command saved at `path` runs a test program built by cargo or go, returns a note that a
/// replay does not rebuild that program.
pub(crate) fn advice(path: &str) -> Option<String> {
    Some(read(path).ok()?.builder?.advice())
}

fn read(path: &str) -> Result<Command, Box<dyn std::error::Error>> {
    let Stored::<toml::Table> { format, command } = toml::from_slice(&stormglass_sim::inputs::read(path)?)?;
    if format != FORMAT {
        return Err(format!("format {format}, this version reads format {FORMAT}").into());
    }
    // Clear `keep`, because a saved command may be untrusted and must not write to the host.
    let command = Command { keep: None, ..command.try_into()? };
    stormglass_sim::process::Program::new(&command.program).find()?;
    let names = command.environment.iter().map(|variable| variable.name.as_str());
    names
        .filter(|name| command.builder.is_none() || !super::build_tools::is_of_cargo(name))
        .for_each(recording::mark_variable);
    Ok(command)
}

impl Command {
    /// Returns a name for its files: that of the test or the program, and a hash of all settings.
    pub(super) fn name(&self) -> String {
        let program = self.program.file_name().unwrap_or_default().to_string_lossy();
        let name =
            self.test.as_deref().unwrap_or(&program).replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        format!(
            "{name:.40}-{:.6}",
            hash_text(format!("{:?}", Command { keep: None, ..self.clone() }).as_bytes())
        )
    }

    /// Writes the story file, and returns the name of its story.
    pub(super) fn save(&self, folder: &Path) -> io::Result<String> {
        let stored = Stored { format: FORMAT, command: Command { keep: None, ..self.clone() } };
        let path = folder.join(self.name() + COMMAND_SUFFIX);
        write_private(&path, toml::to_string(&stored).map_err(io::Error::other)?.as_bytes())?;
        Ok(path.display().to_string())
    }
}
