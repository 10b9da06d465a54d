//! The result of a campaign as GitHub annotations and Markdown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use super::summary::{ScheduleShare, shares};
use super::{FailureOverview, Overview, StoryOverview, headline};
use crate::campaign::{CampaignResult, FailureReport, StoryTally};
use crate::support::printable;

/// Returns one run with a failure, what is known about the failure, and the commands that replay it.
pub(super) fn plain_failure(overview: &FailureOverview<'_>) -> String {
    let FailureReport { failure, outcome, .. } = overview.report;
    let mut lines = vec![headline(&outcome.focused_on(failure))];
    lines.extend(super::witness(&failure.violation));
    lines.push(format!("failure: {}", overview.title));
    lines.extend(overview.report_facts());
    lines.extend(overview.replays.iter().map(|command| format!("replay: {command}")));
    lines.join("\n")
}

/// The number of annotations that GitHub shows for one step.
const MAX_ANNOTATIONS: usize = 10;

/// Returns GitHub workflow commands, one line per failure or warning. GitHub shows them with the change. If there
/// are more than it shows, the last one says how many were left out.
pub(crate) fn annotations(overview: &Overview<'_>) -> Vec<String> {
    let general_warning = |text: &String| annotation("warning", "Stormglass", text);
    let mut lines: Vec<_> = overview.obstacles().iter().map(general_warning).collect();
    let mut warnings = Vec::new();
    for story in &overview.stories {
        for failure in story.failures.iter().filter(|failure| !failure.is_known()) {
            let title = match failure.report.runs {
                Some(_) => format!("{}, seed {}", story.name, failure.report.outcome.seed),
                None => format!("{}, corpus", story.name),
            };
            lines.push(annotation("error", &title, &plain_failure(failure)));
        }
        warnings.extend(story.warnings.iter().map(|warning| annotation("warning", story.name, warning)));
    }
    warnings.extend(overview.warnings.iter().map(general_warning));
    lines.append(&mut warnings);
    if lines.len() > MAX_ANNOTATIONS {
        let more = lines.len() + 1 - MAX_ANNOTATIONS;
        lines.truncate(MAX_ANNOTATIONS - 1);
        let text = format!("{more} more failures and warnings are in the log of this step");
        lines.push(general_warning(&text));
    }
    lines
}

/// Returns one workflow command, escaped as GitHub requires.
fn annotation(kind: &str, title: &str, text: &str) -> String {
    let escaped =
        |text: &str| crate::support::ci_log::inert(&printable(text)).replace('%', "%25").replace('\n', "%0A");
    let title = escaped(title).replace(':', "%3A").replace(',', "%2C");
    format!("::{kind} title={title}::{}", escaped(text))
}

/// The bytes of a page that are reserved for the note about omitted sections.
const ROOM_FOR_NOTE: usize = 100;

/// Returns a Markdown page of at most `limit` bytes: verdicts, failures with the commands that replay them,
/// what was tested, and the number of times that each event occurred. It says how many sections were omitted.
pub(crate) fn markdown(overview: &Overview<'_>, limit: usize) -> String {
    let Overview { result, stories, .. } = overview;
    let block = |text: &str| format!("\n{fence}text\n{}\n{fence}\n", printable(text), fence = ticks(3, text));
    let mut sections = vec![table(overview)];
    sections.extend(overview.resume.iter().map(|command| format!("\nTo continue it:\n{}", block(command))));
    for StoryOverview { name, failures, gone, warnings, .. } in stories {
        let name = inline(name);
        let section = |title: &str, text: String| {
            let quote = ticks(1, title);
            let space = if title.starts_with('`') || title.ends_with('`') { " " } else { "" };
            format!("\n## {name}: {quote}{space}{title}{space}{quote}\n{}", block(&text))
        };
        sections.extend(failures.iter().map(|failure| section(&failure.title, plain_failure(failure))));
        for failure in gone {
            sections.push(section(&failure.title, format!("no longer seen\n{}", failure.facts.join("\n"))));
        }
        for warning in warnings {
            sections.push(format!("\n**Warning** for {name}: {}\n", inline(warning)));
        }
    }
    sections.extend(overview.warnings.iter().map(|warning| format!("\n**Warning**: {}\n", inline(warning))));
    for story in stories.iter().filter(|story| story.tally.runs > 0) {
        let details = block(&story.details().join("\n"));
        sections.push(format!("\n## What {} tested\n{details}", inline(story.name)));
    }
    sections.extend([never_tested(result), schedules(result), events(result), unreached(result)]);
    let (mut text, mut left_out) = (String::new(), 0);
    for section in sections {
        if text.len() + section.len() + ROOM_FOR_NOTE <= limit {
            text.push_str(&section);
        } else {
            left_out += 1;
        }
    }
    if left_out > 0 && limit > ROOM_FOR_NOTE {
        text +=
            &format!("\n{left_out} more sections have no room here; `--markdown FILE` writes all of them.\n");
    }
    text
}

/// Returns the head of the page, with one line per story.
fn table(overview: &Overview<'_>) -> String {
    let mut text =
        format!("# Stormglass: {}\n\n{}. Seeds {}", overview.status(), overview.totals(), overview.seeds());
    text.extend(overview.result.plan.shard.map(|shard| format!(", part {shard}")));
    text.push_str(".\n");
    text.extend(overview.obstacles().iter().map(|obstacle| format!("\n**{}**\n", inline(obstacle))));
    text.push_str("\n| story | runs | failed | result | distinct failures |\n");
    text.push_str("| --- | ---: | ---: | --- | ---: |\n");
    for story in &overview.stories {
        let super::VerdictCounts { runs, failed, .. } = story.counts();
        let name = inline(story.name);
        _ = writeln!(text, "| {name} | {runs} | {failed} | {} | {} |", story.status(), story.failures.len());
    }
    text
}

/// Escapes a text for a paragraph, a heading or a table cell.
fn inline(text: &str) -> String {
    let mut escaped = String::new();
    for c in printable(&text.replace('\n', " ")).chars() {
        // An underscore inside a word opens no emphasis.
        if "\\`*[]<>|&~$".contains(c) || c == '_' && !escaped.ends_with(char::is_alphanumeric) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

/// Returns enough backticks to quote a text that may contain backticks itself.
fn ticks(least: usize, text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(least.max(longest + 1))
}

/// Returns the table of schedules, if there are several.
fn schedules(result: &CampaignResult) -> String {
    let shares = shares(&result.stories);
    if shares.len() < 2 {
        return String::new();
    }
    let mut rows = String::new();
    for (schedule, ScheduleShare { runs, failed, found, alone }) in shares {
        _ = writeln!(rows, "| {schedule} | {runs} | {failed} | {found} | {alone} |");
    }
    let head = "| schedule | runs | failed | distinct failures | found by no other |";
    format!("\n## Schedules\n\n{head}\n| --- | ---: | ---: | ---: | ---: |\n{rows}")
}

/// Puts a heading before the lines of a section, unless there are none.
fn headed(heading: &str, lines: String) -> String {
    if lines.is_empty() { lines } else { format!("\n{heading}\n{lines}") }
}

fn events(result: &CampaignResult) -> String {
    let mut rows = String::new();
    for tally in &result.stories {
        for (event, times) in &tally.seen {
            let rate = match *times as f64 / tally.runs.max(1) as f64 {
                0.0 => "**never**".to_owned(),
                rate @ ..0.1 => format!("1 in {:.0}", 1.0 / rate),
                rate => format!("{rate:.1}"),
            };
            _ = writeln!(rows, "| {} | {} | {times} | {rate} |", inline(&tally.story), inline(event));
        }
    }
    headed("## Events\n\n| story | event | times | per run |\n| --- | --- | ---: | ---: |", rows)
}

/// Returns the events that each story did not reach although others of its system did.
fn unreached(result: &CampaignResult) -> String {
    let system = |tally: &StoryTally| tally.story.split('/').next().unwrap_or_default().to_owned();
    let mut seen: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for tally in &result.stories {
        let events = tally.seen.iter().filter(|(_, times)| **times > 0).map(|(event, _)| event.as_str());
        seen.entry(system(tally)).or_default().extend(events);
    }
    let mut lines = String::new();
    for tally in result.stories.iter().filter(|tally| !tally.is_untried()) {
        let of_system = seen[&system(tally)].iter().copied();
        let missing: Vec<&str> = of_system.filter(|event| !tally.seen.contains_key(*event)).collect();
        if !missing.is_empty() {
            _ = writeln!(lines, "- {}: {}", inline(&tally.story), inline(&missing.join("; ")));
        }
    }
    headed("Events of other stories of the same system that a story did not reach:\n", lines)
}

fn never_tested(result: &CampaignResult) -> String {
    let coverage = result.coverage.iter().map(|coverage| inline(&coverage.summary()) + "\n").collect();
    let items =
        result.never_tested().iter().map(|item| format!("- {}\n", inline(&item.to_string()))).collect();
    headed("## Coverage\n", coverage) + &headed("## Never tested\n", items)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::campaign::CampaignPlan;
    use crate::outcome::{RunResult, Verdict, Violation};
    use crate::story::StoryDefinition;

    fn markdown(result: &CampaignResult, limit: usize) -> String {
        super::markdown(&Overview::new(result, &[], None), limit)
    }

    fn annotations(result: &CampaignResult) -> Vec<String> {
        super::annotations(&Overview::new(result, &[], None))
    }

    #[test]
    fn names_stay_text() {
        let mut result = result();
        let name = "<b>[a_b](c)\n\u{1b}";
        result.stories[0].warnings.push(name.to_owned());
        result.stories[0].seen.insert(name.to_owned(), 1);
        assert_eq!(markdown(&result, usize::MAX).matches(r"\<b\>\[a_b\](c) \\u{1b}").count(), 2);
    }

    pub(in crate::report) fn result() -> CampaignResult {
        let story = crate::Story::new("kv/x", "c", |_| async {}).sometimes("a | retry").min_seeds(1);
        let mut tally = StoryTally::new(&story);
        let violation = Violation::new("always", "x < 1 & stays", "50% went:\nx, then <y>");
        tally.count(&RunResult::lost("kv/x", 417, None, Verdict::Safety, violation));
        let held = StoryTally::new(&StoryDefinition::new("kvonce/y", "c", |_| async {}));
        let plan = CampaignPlan { seeds: Some(1), ..CampaignPlan::default() };
        let unreached = vec!["a line (mine::server)".to_owned()];
        CampaignResult { unreached, ..CampaignResult::new(plan, vec![tally, held], 0) }
    }

    #[test]
    fn a_text_with_backticks_is_quoted() {
        assert_eq!((ticks(1, "a `b` ``c``"), ticks(3, "no tick")), ("```".into(), "```".into()));
        assert_eq!(ticks(3, "```\nx\n```"), "````");
    }

    #[test]
    fn an_annotation_is_one_line() {
        let lines = annotations(&result());
        assert!(lines.iter().all(|line| !line.contains('\n')), "{lines:?}");
        assert!(lines[0].starts_with("::error title=kv/x%2C seed 417::VIOLATED: x < 1 & stays"), "{lines:?}");
        assert!(lines[0].contains("50%25 went:%0Ax, then <y>"), "{lines:?}");
        assert_eq!(lines[1], "::warning title=kv/x::never seen in 1 runs: a | retry");
    }

    #[test]
    fn the_limits_of_github_are_kept() {
        let mut many = result();
        many.stories[0].warnings = (0..20).map(|n| format!("warning {n}")).collect();
        let lines = annotations(&many);
        assert_eq!(lines.len(), MAX_ANNOTATIONS);
        assert!(lines[0].starts_with("::error") && lines[9].contains("12 more failures"), "{lines:?}");

        let (whole, limit) = (markdown(&many, usize::MAX), 700);
        let page = markdown(&many, limit);
        assert!(whole.len() > limit && page.len() <= limit, "{}, {}", whole.len(), page.len());
        assert!(page.contains("| kv/x | 1 |") && page.contains(" more sections have no room here"), "{page}");
        assert_eq!(markdown(&many, 50), "");
    }

    #[test]
    fn a_page_names_events_that_a_story_does_not_reach() {
        let tally = |name: &'static str, events: &[(&str, u64)]| {
            let mut tally = StoryTally::new(&StoryDefinition::new(name, "c", |_| async {}));
            let seen = events.iter().map(|(event, times)| ((*event).to_owned(), *times)).collect();
            tally.count(&RunResult {
                seen,
                ..RunResult::lost(name, 1, None, Verdict::Holds, Violation::new("", "", ""))
            });
            tally
        };
        let whole = CampaignResult {
            stories: vec![
                tally("kv/x", &[("a retry", 3), ("a copy", 0)]),
                tally("kv/y", &[("a retry", 1), ("a crash", 2)]),
                tally("raft/z", &[("a vote", 1)]),
            ],
            ..result()
        };
        let page = markdown(&whole, usize::MAX);
        let (_, missing) = page.split_once("that a story did not reach").expect("a section");
        assert!(missing.contains("- kv/x: a crash\n"), "{missing}");
        assert!(!missing.contains("kv/y") && !missing.contains("raft/z"), "{missing}");
    }

    #[test]
    fn a_page_names_events_that_never_occurred() {
        let page = markdown(&result(), usize::MAX);
        assert!(page.contains("| kv/x | a \\| retry | 0 | **never** |"), "{page}");
        assert!(page.contains("\n- reaching \"a line (mine::server)\"\n"), "{page}");
        assert!(page.contains("## kv/x: `violated: x < 1 & stays`\n"), "{page}");
    }
}
