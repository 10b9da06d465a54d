//! The result of a campaign as GitHub annotations and Markdown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use super::summary::{Share, acceptance, open_parts, shares};
use super::{Overview, StoryOverview, headline, invocation::command, title};
use crate::campaign::{CampaignResult, FailureReport, StoryTally};

/// Returns the text of a failure without colours.
pub(super) fn plain_failure(report: &FailureReport<'_>) -> String {
    let known = acceptance(report).map(|line| format!("\n{line}")).unwrap_or_default();
    let (id, title) =
        (report.failure.identity.id(), title(report.failure, &report.outcome.focused_on(report.failure)));
    format!("{}\nid {id}: {title}{known}", example(report))
}

/// Returns the headline and the witness of one run with a failure, and the commands that replay it.
fn example(FailureReport { failure, outcome, replay, frequency, kept, .. }: &FailureReport<'_>) -> String {
    let witness = super::witness(&failure.violation).join("\n");
    let replays = std::iter::once(replay.as_str()).chain(kept.iter().copied().filter(|kept| kept != replay));
    let replay = Vec::from_iter(replays.map(|run| command(&format!("replay {run}")))).join("\nreplay: ");
    format!("{} ({frequency})\n{witness}\nreplay: {replay}", headline(&outcome.focused_on(failure)))
}

/// The number of annotations that GitHub shows for one step.
const MAX_ANNOTATIONS: usize = 10;

/// Returns GitHub workflow commands, one line per failure or warning. GitHub shows them with the change. If there
/// are more than it shows, the last one says how many were left out.
pub(crate) fn annotations(result: &CampaignResult) -> Vec<String> {
    let (mut lines, mut warnings) = (Vec::new(), Vec::new());
    for tally in &result.stories {
        for failure in tally.failure_reports().filter(|failure| failure.known.is_none()) {
            let title = format!("{}, seed {}", tally.story, failure.outcome.seed);
            lines.push(annotation("error", &title, &plain_failure(&failure)));
        }
        warnings.extend(tally.warnings.iter().map(|warning| annotation("warning", &tally.story, warning)));
    }
    warnings.extend(open_parts(result).iter().map(|part| annotation("warning", "merge", part)));
    warnings.extend(result.notices().map(|line| annotation("warning", "known failures and corpus", &line)));
    lines.append(&mut warnings);
    if lines.len() > MAX_ANNOTATIONS {
        let more = lines.len() + 1 - MAX_ANNOTATIONS;
        lines.truncate(MAX_ANNOTATIONS - 1);
        let text = format!("{more} more failures and warnings are in the log of this step");
        lines.push(annotation("warning", "Stormglass", &text));
    }
    lines
}

/// Returns one workflow command, escaped as GitHub requires.
fn annotation(kind: &str, title: &str, text: &str) -> String {
    let escaped = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let title = escaped(title).replace(':', "%3A").replace(',', "%2C");
    format!("::{kind} title={title}::{}", escaped(text))
}

/// The bytes of a page that are reserved for the note about omitted sections.
const ROOM_FOR_NOTE: usize = 100;

/// Returns a Markdown page of at most `limit` bytes: verdicts, failures with the commands that replay them,
/// what was tested, and the number of times that each event occurred. It says how many sections were omitted.
pub(crate) fn markdown(overview: &Overview<'_>, limit: usize) -> String {
    let Overview { result, stories } = overview;
    let block = |text: &str| format!("\n{fence}text\n{text}\n{fence}\n", fence = ticks(3, text));
    let mut sections = vec![table(overview)];
    for StoryOverview { tally, failures, gone, .. } in stories {
        let examples = failures.iter().map(|it| (it, example(&it.report)));
        for (failure, lead) in examples.chain(gone.iter().map(|it| (it, "no longer seen".to_owned()))) {
            let (name, quote) = (&failure.title, ticks(1, &failure.title));
            let space = if name.starts_with('`') || name.ends_with('`') { " " } else { "" };
            let text = block(&format!("{lead}\n{}", failure.facts.join("\n")));
            sections.push(format!("\n## {}: {quote}{space}{name}{space}{quote}\n{text}", tally.story));
        }
        sections.extend(tally.warnings.iter().map(|warning| format!("\n**{}**: {warning}\n", tally.story)));
    }
    sections.extend(result.notices().map(|line| block(&line)));
    for story in stories.iter().filter(|it| !it.tested.is_empty()) {
        sections.push(format!("\n## What {} tested\n{}", story.tally.story, block(&story.tested.join("\n"))));
    }
    sections.extend([schedules(result), events(result), unreached(result)]);
    let (mut text, mut left_out) = (String::new(), 0);
    for section in sections {
        if text.len() + section.len() + ROOM_FOR_NOTE <= limit {
            text.push_str(&section);
        } else {
            left_out += 1;
        }
    }
    if left_out > 0 && limit > ROOM_FOR_NOTE {
        _ = write!(
            text,
            "\n{left_out} more sections have no room here; `--markdown FILE` writes all of them.\n"
        );
    }
    text
}

/// Returns the head of the page, with one line per story.
fn table(Overview { result, stories }: &Overview<'_>) -> String {
    let runs: u64 = result.stories.iter().map(|tally| tally.runs).sum();
    let mut text = format!("# Stormglass: {}\n\n{runs} runs", result.verdict);
    if let Some(shard) = result.plan.shard {
        _ = write!(text, ", shard {shard} of the campaign");
    }
    text.push_str(".\n");
    open_parts(result).iter().for_each(|part| _ = writeln!(text, "\n**{part}**"));
    text.push_str("\n| story | runs | inconclusive | verdict | distinct failures |\n");
    text.push_str("| --- | ---: | ---: | --- | ---: |\n");
    for StoryOverview { tally, verdict, failures, .. } in stories {
        let StoryTally { story, runs, inconclusive, .. } = tally;
        _ = writeln!(text, "| {story} | {runs} | {inconclusive} | {verdict} | {} |", failures.len());
    }
    text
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
    let mut text =
        "\n## Schedules\n\n| schedule | runs | failed | distinct failures | under no other schedule |\n\
                    | --- | ---: | ---: | ---: | ---: |\n"
            .to_owned();
    for (schedule, Share { runs, failed, found, alone }) in shares {
        _ = writeln!(text, "| {schedule} | {runs} | {failed} | {found} | {alone} |");
    }
    text
}

/// Returns the table of events.
fn events(result: &CampaignResult) -> String {
    let mut text = String::new();
    for (tally, (event, times)) in
        result.stories.iter().flat_map(|tally| tally.seen.iter().map(move |seen| (tally, seen)))
    {
        if text.is_empty() {
            text.push_str(
                "\n## Events\n\n| story | event | times | per run |\n| --- | --- | ---: | ---: |\n",
            );
        }
        let rate = *times as f64 / tally.runs.max(1) as f64;
        let rate = match rate {
            0.0 => "**never**".to_owned(),
            ..0.1 => format!("1 in {:.0}", 1.0 / rate),
            _ => format!("{rate:.1}"),
        };
        _ = writeln!(text, "| {} | {} | {times} | {rate} |", tally.story, event.replace('|', "\\|"));
    }
    text
}

/// Returns the events that each story did not reach although others of its system did, and those that no run
/// reached.
fn unreached(result: &CampaignResult) -> String {
    let system = |tally: &StoryTally| tally.story.split('/').next().unwrap_or_default().to_owned();
    let mut seen: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for tally in &result.stories {
        let events = tally.seen.iter().filter(|(_, times)| **times > 0).map(|(event, _)| event.as_str());
        seen.entry(system(tally)).or_default().extend(events);
    }
    let lines = result.stories.iter().filter(|tally| !tally.is_untried()).filter_map(|tally| {
        let elsewhere = seen[&system(tally)].iter().filter(|event| !tally.seen.contains_key(**event));
        let missing: Vec<&str> = elsewhere.copied().collect();
        (!missing.is_empty()).then(|| format!("- {}: {}\n", tally.story, missing.join("; ")))
    });
    let lines: String = lines.collect();
    let mut text = String::new();
    if !lines.is_empty() {
        let title = "Events of other stories of the same system that a story did not reach:";
        _ = write!(text, "\n{title}\n\n{lines}");
    }
    if !result.unreached.is_empty() {
        text.push_str("\nNo run reached:\n\n");
        result.unreached.iter().for_each(|place| _ = writeln!(text, "- {place}"));
    }
    text
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::campaign::{Plan, Schedules};
    use crate::outcome::{RunResult, Verdict, Violation};
    use crate::story::Story;

    fn markdown(result: &CampaignResult, limit: usize) -> String {
        super::markdown(&Overview::new(result, "".as_ref(), None), limit)
    }

    pub(in crate::report) fn result() -> CampaignResult {
        let story = Story::new("kv/x", "c", |_| async {}).sometimes("a | retry").min_seeds(1);
        let mut tally = StoryTally::new(&story);
        let violation = Violation::new("always", "x < 1 & stays", "50% went:\nx, then <y>");
        tally.count(&RunResult::lost("kv/x", 417, None, Verdict::Safety, violation));
        let held = StoryTally::new(&Story::new("kvonce/y", "c", |_| async {}));
        let plan = Plan {
            strategy: Default::default(),
            stormglass: "0".into(),
            programs: None,
            variables: None,
            cpu_budget_ms: None,
            stories: Vec::new(),
            from: 0,
            seeds: Some(1),
            time_ms: None,
            shard: None,
            bug: None,
            schedule: Schedules::One(Default::default()),
        };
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
            let mut tally = StoryTally::new(&Story::new(name, "c", |_| async {}));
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
        assert!(page.contains("\nNo run reached:\n\n- a line (mine::server)\n"), "{page}");
        assert!(page.contains("## kv/x: `violated: x < 1 & stays`\n"), "{page}");
    }
}
