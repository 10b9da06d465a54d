//! The result of a campaign as JUnit XML.

use std::collections::BTreeMap;
use std::fmt::Write;

use anstream::adapter::strip_str;

use super::publish::plain_failure;
use super::status::OverallStatus;
use super::{Overview, StoryOverview};
use crate::outcome::Verdict;

#[derive(Default)]
struct TestCase {
    suite: String,
    name: String,
    runs: u64,
    cpu_ms: u64,
    properties: BTreeMap<&'static str, String>,
    problem: Option<CaseProblem>,
    output: Vec<String>,
}

/// Why a case has not passed.
struct CaseProblem {
    /// `failure`, `error` or `skipped`.
    element: &'static str,
    message: String,
    verdict: Verdict,
    content: String,
}

/// Returns JUnit XML with one suite per system and one case per story.
pub(crate) fn junit(overview: &Overview<'_>) -> String {
    let result = overview.result;
    let stories = overview.stories.iter().zip(result.cpu_ms_by_story());
    let mut cases =
        Vec::from_iter(stories.map(|(story, cpu_ms)| TestCase { cpu_ms, ..story_case(overview, story) }));
    let without_runs = |suite: &str, name: &str, element, message| TestCase {
        suite: suite.to_owned(),
        name: name.to_owned(),
        problem: Some(CaseProblem { element, message, verdict: Verdict::Undecided, content: String::new() }),
        ..TestCase::default()
    };
    let obstacles = overview.obstacles().join("; ");
    // An extra case reports a problem of the whole campaign, since all its stories may have passed.
    if result.is_nondeterministic {
        cases.push(without_runs("campaign", "each seed gives one run", "error", obstacles));
    } else if result.incomplete.is_some() {
        cases.push(without_runs("campaign", "the campaign has finished", "error", obstacles));
    } else if !result.is_complete() {
        cases.push(without_runs("merge", "every shard has finished", "failure", obstacles));
    }
    cases.extend(
        result.corpus_skipped.iter().map(|(file, why)| without_runs("corpus", file, "skipped", why.clone())),
    );

    let mut xml = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".to_owned();
    _ = writeln!(xml, "<testsuites name=\"stormglass\" {}>", totals(&cases));
    for suite in cases.chunk_by(|one, next| one.suite == next.suite) {
        _ = writeln!(xml, "    <testsuite name=\"{}\" {}>", text(&suite[0].suite), totals(suite));
        suite.iter().for_each(|case| case.write(&mut xml));
        xml.push_str("    </testsuite>\n");
    }
    xml + "</testsuites>\n"
}

fn story_case(overview: &Overview<'_>, story: &StoryOverview<'_>) -> TestCase {
    let tally = story.tally;
    let mut properties = BTreeMap::from([("seeds", overview.seeds())]);
    properties.extend(overview.result.plan.shard.map(|shard| ("shard", shard.to_string())));
    properties.extend((tally.inconclusive > 0).then(|| ("excused", tally.inconclusive.to_string())));
    let element = match story.status() {
        OverallStatus::Passed | OverallStatus::OnlyKnownFailures => None,
        OverallStatus::NotRun | OverallStatus::NoTests => Some("skipped"),
        OverallStatus::Error => Some("error"),
        OverallStatus::Undecided | OverallStatus::Incomplete | OverallStatus::Failed => Some("failure"),
    };
    let unexpected = || story.failures.iter().filter(|it| !it.is_known());
    let problem = element.map(|element| CaseProblem {
        element,
        message: Vec::from_iter(unexpected().map(|it| it.title.clone()).chain(tally.warnings.clone()))
            .join("; "),
        verdict: tally.verdict(),
        content: unexpected().map(plain_failure).chain(tally.warnings.clone()).map(|it| it + "\n").collect(),
    });
    // Many CI servers do not show properties.
    let mut output = vec![format!("{} (seeds {})", story.counts(), overview.seeds())];
    output.extend(story.failures.iter().filter(|it| it.is_known()).map(plain_failure));
    output.extend(story.warnings.iter().map(|warning| format!("warning: {warning}")));
    TestCase {
        suite: tally.story.split('/').find(|part| !part.is_empty()).unwrap_or_default().to_owned(),
        name: story.name.to_owned(),
        runs: tally.runs,
        properties,
        problem,
        output,
        ..TestCase::default()
    }
}

/// Returns the attributes that sum up some cases.
fn totals(cases: &[TestCase]) -> String {
    let [skipped, failures, errors] = ["skipped", "failure", "error"].map(|element| {
        cases.iter().flat_map(|case| &case.problem).filter(|it| it.element == element).count()
    });
    let time = seconds(cases.iter().map(|case| case.cpu_ms).sum());
    format!(
        r#"tests="{}" skipped="{skipped}" failures="{failures}" errors="{errors}" time="{time}""#,
        cases.len()
    )
}

fn seconds(millis: u64) -> String {
    format!("{}.{:03}", millis / 1000, millis % 1000)
}

impl TestCase {
    fn write(&self, xml: &mut String) {
        let [name, suite] = [&self.name, &self.suite].map(|it| text(it));
        let time = seconds(self.cpu_ms);
        _ = writeln!(
            xml,
            r#"        <testcase name="{name}" classname="{suite}" assertions="{}" time="{time}">"#,
            self.runs
        );
        if !self.properties.is_empty() {
            xml.push_str("            <properties>\n");
            for (name, value) in &self.properties {
                _ = writeln!(xml, r#"                <property name="{name}" value="{}"/>"#, text(value));
            }
            xml.push_str("            </properties>\n");
        }
        if let Some(CaseProblem { element, message, verdict, content }) = &self.problem {
            let [message, content] = [message, content].map(|it| text(it));
            _ = writeln!(
                xml,
                r#"            <{element} message="{message}" type="{verdict}">{content}</{element}>"#
            );
        }
        if !self.output.is_empty() {
            _ = writeln!(xml, "            <system-out>{}</system-out>", text(&self.output.join("\n")));
        }
        xml.push_str("        </testcase>\n");
    }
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
        let xml = junit(&Overview::new(&result(), &[], None));
        assert!(xml.contains("<testsuite name=\"kv\" tests=\"1\""), "{xml}");
        assert!(xml.contains("x &lt; 1 &amp; stays"), "{xml}");
        assert!(xml.contains("<testcase name=\"kvonce/y\""), "{xml}");
        assert_eq!(text("\u{1b}[31mred\u{1b}[0m \u{8}\"a\"\n"), "red &quot;a&quot;\n");
    }

    #[test]
    fn cases_are_counted_by_their_result() {
        let xml = junit(&Overview::new(&result(), &[], None));
        assert!(xml.contains("tests=\"2\" skipped=\"1\" failures=\"1\" errors=\"0\""), "{xml}");
        assert_eq!(xml.matches("</testcase>").count(), 2, "{xml}");
    }
}
