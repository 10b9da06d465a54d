//! `cargo xtask systems`: copies what the registry says about each system into the manual.

use std::path::PathBuf;
use std::process::Command;

use crate::{page, program};

/// Write the table of all systems into `docs/systems/README.md`, and each one's best-known failure into its page
#[derive(clap::Args)]
pub(crate) struct Systems {
    /// The built command `stormglass`; without it, a debug build is made
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

impl Systems {
    pub(crate) fn run(&self) -> Result<(), String> {
        let program = self.program.clone().map_or_else(program::build_debug, Ok)?;
        for system in program::json(&program, &["systems", "--json"])?.as_array().into_iter().flatten() {
            let failure = &system["known_failure"];
            let fields = [&system["name"], &failure["text"], &failure["command"]].map(|field| field.as_str());
            let [Some(name), Some(text), Some(command)] = fields else { continue };
            let part = format!("Best-known failure, as a planted bug: {text}.\n\n    stormglass {command}");
            page::rewrite(&format!("systems/{name}"), "failure", &[&part])?;
        }
        let output = Command::new(&program).args(["systems", "--markdown"]).output();
        let output = output.map_err(|error| format!("{}: {error}", program.display()))?;
        if !output.status.success() {
            return Err(format!("{} systems --markdown: {}", program.display(), output.status));
        }
        page::rewrite("systems/README", "systems", &[&String::from_utf8_lossy(&output.stdout)])
    }
}
