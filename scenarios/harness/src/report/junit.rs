//! The result of a campaign as JUnit XML.

use std::fmt::Write;

use anstream::adapter::strip_str;

use super::publish::plain_failure;
use super::summary::open_parts;
use crate::campaign::{CampaignResult, StoryTally};
use crate::outcome::Verdict;

/// The cases of one suite, or of all, by their result.
#[derive(Default)]
struct Counts {
    tests: usize,
    skipped: usize,
    errors: usize,
    failures: usize,
}

/// Returns JUnit XML with one suite per system and one case per story.
pub(crate) fn junit(result: &CampaignResult) -> String {
    let system = |tally: &StoryTally| {
        tally.story.split('/').find(|part| !part.is_empty()).unwrap_or_default().to_owned()
    };
    let Counts { mut tests, mut skipped, errors, mut failures } = count(&result.stories);
    tests += result.corpus_skipped.len();
    skipped += result.corpus_skipped.len();
    let open_parts = open_parts(result).join("; ");
    if !open_parts.is_empty() {
        (tests, failures) = (tests + 1, failures + 1);
    }
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"stormglass\" tests=\"{tests}\" \
         skipped=\"{skipped}\" failures=\"{failures}\" errors=\"{errors}\">\n"
    );
    for suite in result.stories.chunk_by(|one, next| system(one) == system(next)) {
        let name = text(&system(&suite[0]));
        let Counts { tests, skipped, errors, failures } = count(suite);
        _ = writeln!(
            xml,
            "    <testsuite name=\"{name}\" tests=\"{tests}\" skipped=\"{skipped}\" errors=\"{errors}\" \
             failures=\"{failures}\">"
        );
        suite.iter().for_each(|tally| case(&mut xml, tally, &name));
        xml.push_str("    </testsuite>\n");
    }
    if !open_parts.is_empty() {
        let message = text(&open_parts);
        _ = writeln!(
            xml,
            "    <testsuite name=\"merge\" tests=\"1\" skipped=\"0\" errors=\"0\" failures=\"1\">\n        \
             <testcase name=\"every shard has finished\" classname=\"merge\">\n            \
             <failure message=\"{message}\" type=\"undecided\"/>\n        </testcase>\n    </testsuite>"
        );
    }
    skipped_corpus(&mut xml, result);
    xml + "</testsuites>\n"
}

/// Adds a skipped case for each finding of the corpus that is undecided or did not run.
fn skipped_corpus(xml: &mut String, result: &CampaignResult) {
    let count @ 1.. = result.corpus_skipped.len() else { return };
    _ = writeln!(
        xml,
        "    <testsuite name=\"corpus\" tests=\"{count}\" skipped=\"{count}\" errors=\"0\" failures=\"0\">"
    );
    for (file, why) in &result.corpus_skipped {
        _ = writeln!(xml, "        <testcase name=\"{}\" classname=\"corpus\">", text(file));
        _ = writeln!(xml, "            <skipped message=\"{}\"/>\n        </testcase>", text(why));
    }
    xml.push_str("    </testsuite>\n");
}

/// Returns the element that says how a story ended; `None` for a story that holds.
fn element(tally: &StoryTally) -> Option<&'static str> {
    match tally.verdict() {
        _ if tally.is_untried() => Some("skipped"),
        Verdict::Holds => None,
        Verdict::Broken => Some("error"),
        _ => Some("failure"),
    }
}

fn count(stories: &[StoryTally]) -> Counts {
    let mut counts = Counts { tests: stories.len(), ..Counts::default() };
    for tally in stories {
        match element(tally) {
            Some("skipped") => counts.skipped += 1,
            Some("error") => counts.errors += 1,
            Some(_) => counts.failures += 1,
            None => {}
        }
    }
    counts
}

fn case(xml: &mut String, tally: &StoryTally, system: &str) {
    let (name, runs) = (text(&tally.story), tally.runs);
    _ = writeln!(xml, "        <testcase name=\"{name}\" classname=\"{system}\" assertions=\"{runs}\">");
    if tally.inconclusive > 0 {
        let inconclusive = tally.inconclusive;
        _ = writeln!(
            xml,
            "            <properties>\n                <property name=\"excused\" value=\"{inconclusive}\"/>\n            \
             </properties>"
        );
    }
    if let Some(element) = element(tally) {
        let unexpected = || tally.failure_reports().filter(|failure| failure.known.is_none());
        let titles = unexpected().map(|failure| super::title(failure.failure, failure.outcome));
        let message = titles.chain(tally.warnings.clone()).collect::<Vec<_>>().join("; ");
        let reports = unexpected().map(|failure| plain_failure(&failure));
        let content: String =
            reports.chain(tally.warnings.clone()).flat_map(|report| [report, "\n".to_owned()]).collect();
        let (message, kind) = (text(&message), tally.verdict());
        _ = writeln!(
            xml,
            "            <{element} message=\"{message}\" type=\"{kind}\">{}</{element}>",
            text(&content)
        );
    }
    let known = tally.failure_reports().filter(|failure| failure.known.is_some());
    let known = Vec::from_iter(known.map(|failure| plain_failure(&failure)));
    if !known.is_empty() {
        _ = writeln!(xml, "            <system-out>{}</system-out>", text(&known.join("\n")));
    }
    xml.push_str("        </testcase>\n");
}

/// Escapes a text for XML, and leaves out colours and the characters that XML cannot contain.
fn text(plain: &str) -> String {
    let mut escaped = String::with_capacity(plain.len());
    for c in strip_str(plain).to_string().chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\n' | '\t' => escaped.push(c),
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => {}
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::publish::tests::result;

    #[test]
    fn xml_is_escaped() {
        let xml = junit(&result());
        assert!(xml.contains("<testsuite name=\"kv\" tests=\"1\""), "{xml}");
        assert!(xml.contains("x &lt; 1 &amp; stays"), "{xml}");
        assert!(xml.contains("<testcase name=\"kvonce/y\""), "{xml}");
        assert_eq!(text("\u{1b}[31mred\u{1b}[0m \u{8}\"a\"\n"), "red &quot;a&quot;\n");
    }

    #[test]
    fn cases_are_counted_by_their_result() {
        let xml = junit(&result());
        assert!(xml.contains("tests=\"2\" skipped=\"1\" failures=\"1\" errors=\"0\""), "{xml}");
        assert_eq!(xml.matches("</testcase>").count(), 2, "{xml}");
    }
}
