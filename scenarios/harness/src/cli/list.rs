//! `stormglass list`: the stories, with their claims and planted bugs.

use clap::Args;
use owo_colors::OwoColorize;
use serde::Serialize;

use super::select;
use crate::run::Catalog;
use crate::story::StoryDefinition;
use crate::support::{CommandResult, print_json, print_line, wrapped};

#[derive(Args)]
pub(crate) struct ListCommand {
    /// Names of stories or prefixes; all stories by default
    #[arg(value_name = "STORY")]
    stories: Vec<String>,
    /// Print the list as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct ListedStory<'a> {
    story: &'a str,
    system: &'a str,
    claim: &'a str,
    bugs: &'a [&'static str],
    harmless: &'a [&'static str],
    sometimes: &'a [&'static str],
}

impl ListCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        let chosen = select::stories(stories, &self.stories)?;
        if self.json {
            print_json(&chosen.into_iter().map(json_entry).collect::<Vec<_>>())?;
            return Ok(0);
        }
        let mut text = String::new();
        for story in chosen {
            let remark = if story.is_main { " (main story)" } else { "" };
            text += &format!("{}{remark}\n{}\n", story.name().bold(), wrapped(story.claim(), 2));
            if !story.bugs().is_empty() {
                text += &(wrapped(&format!("catches: {}", story.bugs().join(", ")), 2) + "\n");
            }
            if !story.harmless().is_empty() {
                text += &(wrapped(&format!("does not flag: {}", story.harmless().join(", ")), 2) + "\n");
            }
        }
        print_line(&text)?;
        Ok(0)
    }
}

fn json_entry(story: &StoryDefinition) -> ListedStory<'_> {
    ListedStory {
        story: story.name(),
        system: story.system(),
        claim: story.claim(),
        bugs: story.bugs(),
        harmless: story.harmless(),
        sometimes: story.expected(),
    }
}
