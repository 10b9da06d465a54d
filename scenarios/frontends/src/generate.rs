//! `stormglass generate`: prints shell completions, the man page, or the JSON Schema of story files.

use std::io::{self, Write};

use clap_complete::aot::{Bash, Fish, Zsh, generate};
use clap_mangen::Man;
use stormglass_harness::internal::CommandResult;

const NAME: &str = "stormglass";

#[derive(clap::Args)]
pub(crate) struct Generate {
    /// What to print
    what: Output,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Output {
    /// Completions for Bash
    Bash,
    /// Completions for Zsh
    Zsh,
    /// Completions for fish
    Fish,
    /// The man page
    Man,
    /// The JSON Schema of story files, for editors
    Schema,
}

impl Generate {
    pub(crate) fn execute(self, command: clap::Command) -> CommandResult {
        let mut command = command.name(NAME).disable_help_subcommand(true);
        // Write to a buffer first, because `clap_complete` panics if a write to stdout fails.
        let mut text = Vec::new();
        match self.what {
            Output::Bash => generate(Bash, &mut command, NAME, &mut text),
            Output::Zsh => generate(Zsh, &mut command, NAME, &mut text),
            Output::Fish => generate(Fish, &mut command, NAME, &mut text),
            Output::Man => write_man_page(command, &mut text)?,
            Output::Schema => text.extend(include_bytes!("story_file/story.schema.json")),
        }
        io::stdout().write_all(&text)?;
        Ok(0)
    }
}

/// Writes a single man page for `command`, with a section for each subcommand.
fn write_man_page(mut command: clap::Command, page: &mut Vec<u8>) -> io::Result<()> {
    command.build();
    let top = Man::new(command.clone());
    top.render_title(page)?;
    top.render_name_section(page)?;
    top.render_synopsis_section(page)?;
    for subcommand in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        let man = Man::new(subcommand.clone());
        let mut section = Vec::new();
        man.render_description_section(&mut section)?;
        man.render_synopsis_section(&mut section)?;
        man.render_options_section(&mut section)?;
        writeln!(page, ".SH \"{NAME} {}\"", subcommand.get_name())?;
        page.extend(String::from_utf8_lossy(&section).replace("\n.SH ", "\n.SS ").bytes());
    }
    top.render_extra_section(page)
}
