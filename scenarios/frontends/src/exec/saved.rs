//! A command as a story file, `NAME.exec.toml`, to which its findings refer.
//!
//! The file is shared with the findings. So the user's variables and the standard input are in the private cache, and
//! are recorded as private inputs.

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs, io};

use serde::{Deserialize, Serialize};
use stormglass_harness::Story;
use stormglass_harness::internal::{
    COMMAND_SUFFIX, RunRequest, cache, hash_text, printable, recording, write_private,
};
use stormglass_sim::inputs;

use super::story::{Command, Variable};

/// In format 1, the command itself has the values of its variables and its input. Only format 3 has steps.
const FORMAT: u32 = 3;

#[derive(Serialize, Deserialize)]
struct Stored<C> {
    format: u32,
    /// The name of its [`Private`] part in the cache.
    private: Option<String>,
    command: C,
}

#[derive(Default, Serialize, Deserialize)]
struct Private {
    values: BTreeMap<String, String>,
    input: Option<String>,
}

pub(crate) fn is_command(story: &str) -> bool {
    story.ends_with(COMMAND_SUFFIX)
}

/// Returns the story that a worker runs for a unit.
pub(crate) fn story_of(request: &RunRequest) -> Result<Story, String> {
    let command =
        read(&request.recipe.story).map_err(|why| printable(&format!("{}: {why}", request.recipe.story)))?;
    Ok(command.story(request.recipe.story.clone().leak(), request))
}

/// If the command saved at `path` runs a test program built by cargo or go, returns a note that a
/// replay does not rebuild that program.
pub(crate) fn advice(path: &str) -> Option<String> {
    Some(read(path).ok()?.builder?.advice())
}

fn read(path: &str) -> Result<Command, Box<dyn std::error::Error>> {
    let Stored::<toml::Table> { format, private, command } = toml::from_slice(&inputs::read(path)?)?;
    if !(1..=FORMAT).contains(&format) {
        return Err(format!("format {format}, this version reads format 1 to {FORMAT}").into());
    }
    // Clear the outputs, because a saved command may be untrusted and must not write to the host.
    let mut command = Command { keep: None, goroutines: None, ..command.try_into()? };
    stormglass_sim::process::Program::new(&command.program).find()?;
    if let Some(name) = private.filter(|name| recording::is_hash(name)) {
        let kept =
            fs::read(cache::private_path(&name)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let Private { values, input } = kept.unwrap_or_default();
        for Variable { name, value, .. } in command.environment.iter_mut().filter(|it| it.is_given) {
            let lacks = || io::Error::other(format!("this machine lacks the value of {name}; export it"));
            let find = || values.get(name).cloned().or_else(|| env::var(&name).ok()).ok_or_else(lacks);
            *value = inputs::remember_secret(name, find)?;
        }
        if let Some(text) = &mut command.input {
            let lacks =
                || io::Error::other("this machine lacks its standard input, which a bundle would have");
            *text = inputs::remember_secret("the standard input", || input.ok_or_else(lacks))?;
        }
    }
    Ok(command)
}

impl Command {
    /// Returns the command without what may be secret, and that part as JSON if there is any.
    fn split(&self) -> (Command, Option<Vec<u8>>) {
        let mut command = Command { keep: None, stale: Vec::new(), ..self.clone() };
        let given = command.environment.iter_mut().filter(|it| it.is_given);
        let private = Private {
            values: given.map(|it| (it.name.clone(), std::mem::take(&mut it.value))).collect(),
            input: command.input.as_mut().map(std::mem::take),
        };
        let is_needed = !private.values.is_empty() || private.input.is_some();
        (command, is_needed.then(|| serde_json::to_vec(&private).expect("texts can be encoded")))
    }

    /// Returns a name for its files: that of the test or the program, and a hash of all settings.
    pub(super) fn name(&self) -> String {
        let program = self.program.file_name().unwrap_or_default().to_string_lossy();
        let name =
            self.test.as_deref().unwrap_or(&program).replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        let (command, private) = self.split();
        let private = private.and_then(|json| cache::private_name(&json).ok());
        format!(
            "{name:.40}-{:.6}",
            hash_text(format!("{command:?}{}", private.unwrap_or_default()).as_bytes())
        )
    }

    /// Writes the story file, and returns the name of its story.
    pub(super) fn save(&self, folder: &Path) -> io::Result<String> {
        let (command, private) = self.split();
        let private = private.map(|json| cache::keep_private(&json)).transpose()?;
        let stored = Stored { format: FORMAT, private, command };
        let path = folder.join(self.name() + COMMAND_SUFFIX);
        write_private(&path, toml::to_string(&stored).map_err(io::Error::other)?.as_bytes())?;
        Ok(path.display().to_string())
    }
}
