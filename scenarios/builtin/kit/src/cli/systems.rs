//! `stormglass systems`: the registry of built-in systems, for people and for scripts.

use clap::Args;
use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_harness::internal::{print_json, print_line};

use super::CommandResult;
use crate::{Program, System};

#[derive(Args)]
pub(crate) struct Systems {
    /// Print the list as JSON
    #[arg(long)]
    json: bool,
    /// Print the list as a table in Markdown, with the command that shows the best-known failure of each system
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
}

#[derive(Serialize)]
struct Entry {
    name: &'static str,
    summary: &'static str,
    stories: usize,
    bugs: usize,
    harmless: usize,
    /// The failure for which the system is best known, and the command line that shows it.
    known_failure: Option<KnownFailure>,
    /// Command lines that run a part of the system on real machines.
    commands: Vec<String>,
}

#[derive(Serialize)]
struct KnownFailure {
    text: &'static str,
    command: String,
}

impl Systems {
    pub(crate) fn execute(self, systems: &[System]) -> CommandResult {
        let entries: Vec<Entry> = systems.iter().map(entry).collect();
        if self.json {
            print_json(&entries)?;
            return Ok(0);
        }
        if self.markdown {
            print_line(table(&entries).trim_end())?;
            return Ok(0);
        }
        let mut text = String::new();
        for Entry { name, summary, stories, bugs, harmless, known_failure, commands } in entries {
            text.push_str(&format!("{}\n  {summary}\n", name.bold()));
            text.push_str(&format!(
                "  stories: {stories}, planted bugs: {bugs}, harmless variants: {harmless}\n"
            ));
            if let Some(KnownFailure { text: failure, command }) = known_failure {
                text.push_str(&format!("  best-known failure:\n    {failure}\n    stormglass {command}\n"));
            }
            for command in commands {
                text.push_str(&format!("  stormglass {command}\n"));
            }
        }
        print_line(&text)?;
        Ok(0)
    }
}

fn entry(system: &System) -> Entry {
    let name = system.name;
    let roles = system.roles.iter().map(|role: &Program| format!("serve {name} {}", role.name));
    let client = system.client.iter().map(|_| format!("client {name}"));
    let own = system.command.iter().map(|_| name.to_owned());
    let cluster = system.cluster.iter().map(|_| format!("cluster {name}"));
    let harmless = system.bugs.iter().filter(|bug| bug.is_harmless).count();
    Entry {
        name,
        summary: system.summary,
        stories: system.stories().len(),
        bugs: system.bugs.len() - harmless,
        harmless,
        known_failure: system.known_failure.as_ref().and_then(|known| {
            let bug = system.bugs.iter().find(|bug| bug.name == known.bug)?;
            Some(KnownFailure {
                text: known.text,
                command: format!("fuzz {} --bug {} --seeds 200", bug.story, bug.name),
            })
        }),
        commands: roles.chain(client).chain(own).chain(cluster).collect(),
    }
}

/// Returns the systems as a table in Markdown, with links to their pages in `docs/systems`.
fn table(entries: &[Entry]) -> String {
    let mut page = "| system | what it is | best-known failure |\n| --- | --- | --- |\n".to_owned();
    for Entry { name, summary, known_failure, .. } in entries {
        let failure = known_failure.as_ref().map_or(String::new(), |KnownFailure { text, command }| {
            format!("{text}<br>`stormglass {command}`")
        });
        page.push_str(&format!("| [`{name}`]({name}.md) | {summary} | {failure} |\n"));
    }
    page
}
