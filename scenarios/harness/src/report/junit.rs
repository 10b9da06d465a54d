//! Results as JUnit XML. It has only what the schema of Jenkins' xUnit plugin (`junit-10.xsd`) allows.

use std::fmt::Write;
use std::time::Duration;

use anstream::adapter::strip_str;

use super::publish::plain_failure;
use super::status::OverallStatus;
use super::{Overview, StoryOverview};
use crate::outcome::{Remark, Verdict};

/// The result of one story or history.
#[derive(Default)]
#[doc(hidden)]
pub struct TestCase {
    pub suite: String,
    pub name: String,
    pub time: Duration,
    pub problem: Option<CaseProblem>,
    pub output: Vec<String>,
}

/// Why a case has not passed.
#[doc(hidden)]
pub struct CaseProblem {
    pub element: CaseElement,
    pub kind: String,
    pub message: String,
    pub content: String,
}

/// The XML element of a problem.
#[derive(Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum CaseElement {
    Failure,
    Error,
    Skipped,
}

/// A fact about every suite of a file.
#[doc(hidden)]
pub struct SuiteProperty {
    name: &'static str,
    value: String,
}

/// Returns JUnit XML with one suite per system and one case per story.
pub(crate) fn junit(overview: &Overview<'_>) -> String {
    let result = overview.result;
    let stories = overview.stories.iter().zip(result.cpu_ms_by_story());
    let mut cases: Vec<_> = stories.map(|(story, cpu_ms)| story_case(overview, story, cpu_ms)).collect();
    let without_runs = |suite: &str, name: &str, element, message| {
        let problem =
            CaseProblem { element, message, kind: Verdict::Undecided.to_string(), content: String::new() };
        TestCase { suite: suite.into(), name: name.into(), problem: Some(problem), ..TestCase::default() }
    };
    let obstacles = overview.obstacles().join("; ");
    // An extra case reports a problem of the whole campaign, since all its stories may have passed.
    if result.is_nondeterministic {
        cases.push(without_runs("campaign", "each seed gives one run", CaseElement::Error, obstacles));
    } else if result.incomplete.is_some() {
        cases.push(without_runs("campaign", "the campaign has finished", CaseElement::Error, obstacles));
    } else if !result.is_complete() {
        cases.push(without_runs("merge", "every part has finished", CaseElement::Failure, obstacles));
    }
    // An undecided finding that is listed as known does not keep the campaign from passing.
    let is_undecided = result.stories.iter().any(|tally| tally.has_unverified_finding);
    let not_run = Remark::FindingNotRun { why: "" }.to_string();
    for (file, why) in &result.corpus_skipped {
        let has_failed = is_undecided && !why.starts_with(&not_run);
        let element = if has_failed { CaseElement::Failure } else { CaseElement::Skipped };
        cases.push(without_runs("corpus", file, element, why.clone()));
    }
    let mut properties = vec![SuiteProperty { name: "seeds", value: overview.seeds() }];
    properties
        .extend(result.plan.shard.map(|shard| SuiteProperty { name: "shard", value: shard.to_string() }));
    junit_xml(&cases, &properties)
}

/// Returns the XML of some cases. Those of one suite must be adjacent.
pub fn junit_xml(cases: &[TestCase], properties: &[SuiteProperty]) -> String {
    let mut xml = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".to_owned();
    _ = writeln!(xml, "<testsuites name=\"stormglass\" {}>", totals(cases));
    for suite in cases.chunk_by(|one, next| one.suite == next.suite) {
        let name = escape(&suite[0].suite);
        let skipped = count(suite, CaseElement::Skipped);
        _ = writeln!(xml, r#"    <testsuite name="{name}" {} skipped="{skipped}">"#, totals(suite));
        if !properties.is_empty() {
            xml.push_str("        <properties>\n");
            for SuiteProperty { name, value } in properties {
                _ = writeln!(xml, r#"            <property name="{name}" value="{}"/>"#, escape(value));
            }
            xml.push_str("        </properties>\n");
        }
        for case in suite {
            case.write(&mut xml);
        }
        xml.push_str("    </testsuite>\n");
    }
    xml + "</testsuites>\n"
}

fn story_case(overview: &Overview<'_>, story: &StoryOverview<'_>, cpu_ms: u64) -> TestCase {
    let tally = story.tally;
    let element = match story.status() {
        OverallStatus::Passed | OverallStatus::OnlyKnownFailures => None,
        OverallStatus::NotRun | OverallStatus::NoTests => Some(CaseElement::Skipped),
        OverallStatus::Error => Some(CaseElement::Error),
        OverallStatus::Undecided | OverallStatus::Incomplete | OverallStatus::Failed => {
            Some(CaseElement::Failure)
        }
    };
    let unexpected = || story.failures.iter().filter(|failure| !failure.is_known());
    let titles: Vec<_> =
        unexpected().map(|failure| failure.title.clone()).chain(tally.warnings.clone()).collect();
    let details = unexpected().map(plain_failure).chain(tally.warnings.clone());
    let problem = element.map(|element| CaseProblem {
        element,
        message: titles.join("; "),
        kind: tally.verdict().to_string(),
        content: details.map(|text| text + "\n").collect(),
    });
    // Many CI servers do not show properties.
    let mut output = vec![format!("{} (seeds {})", story.counts(), overview.seeds())];
    output.extend(story.failures.iter().filter(|failure| failure.is_known()).map(plain_failure));
    output.extend(story.warnings.iter().map(|warning| format!("warning: {warning}")));
    TestCase {
        suite: tally.story.split('/').find(|part| !part.is_empty()).unwrap_or_default().to_owned(),
        name: story.name.to_owned(),
        problem,
        output,
        time: Duration::from_millis(cpu_ms),
    }
}

fn count(cases: &[TestCase], element: CaseElement) -> usize {
    cases.iter().flat_map(|case| &case.problem).filter(|problem| problem.element == element).count()
}

/// Returns the attributes that sum up some cases.
fn totals(cases: &[TestCase]) -> String {
    let [failures, errors] = [CaseElement::Failure, CaseElement::Error].map(|element| count(cases, element));
    let time = cases.iter().map(|case| case.time).sum::<Duration>().as_secs_f64();
    format!(r#"tests="{}" failures="{failures}" errors="{errors}" time="{time:.3}""#, cases.len())
}

impl TestCase {
    fn write(&self, xml: &mut String) {
        let [name, suite] = [&self.name, &self.suite].map(|plain| escape(plain));
        let time = self.time.as_secs_f64();
        _ = writeln!(xml, r#"        <testcase name="{name}" classname="{suite}" time="{time:.3}">"#);
        if let Some(CaseProblem { element, kind, message, content }) = &self.problem {
            let element = match element {
                CaseElement::Failure => "failure",
                CaseElement::Error => "error",
                CaseElement::Skipped => "skipped",
            };
            let [message, content] = [message, content].map(|plain| escape(plain));
            _ = writeln!(
                xml,
                r#"            <{element} message="{message}" type="{kind}">{content}</{element}>"#
            );
        }
        if !self.output.is_empty() {
            _ = writeln!(xml, "            <system-out>{}</system-out>", escape(&self.output.join("\n")));
        }
        xml.push_str("        </testcase>\n");
    }
}

/// Escapes a text for XML, and leaves out colours and the characters that XML cannot contain.
fn escape(plain: &str) -> String {
    let mut text = strip_str(plain).to_string();
    text.retain(|c| matches!(c, '\n' | '\t') || !matches!(c, '\0'..' ' | '\u{fffe}' | '\u{ffff}'));
    html_escape::encode_double_quoted_attribute(&text).into_owned()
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
        assert_eq!(escape("\u{1b}[31mred\u{1b}[0m \u{8}\"a\"\n"), "red &quot;a&quot;\n");
    }

    #[test]
    fn cases_are_counted_by_their_result() {
        let xml = junit(&Overview::new(&result(), &[], None));
        assert!(xml.contains("tests=\"2\" failures=\"1\" errors=\"0\""), "{xml}");
        assert!(xml.contains("skipped=\"1\""), "{xml}");
        assert_eq!(xml.matches("</testcase>").count(), 2, "{xml}");
    }

    #[test]
    fn elements_have_only_what_the_schema_of_jenkins_allows() {
        let xml = junit(&Overview::new(&result(), &[], None));
        let attributes = |element: &str| {
            let tag = xml.split_once(element).unwrap().1.split_once('>').unwrap().0;
            Vec::from_iter(tag.split('"').step_by(2).map(str::trim)).concat()
        };
        assert_eq!(attributes("<testsuites "), "name=tests=failures=errors=time=");
        assert_eq!(attributes("<testcase "), "name=classname=time=");
        for case in xml.split("<testcase ").skip(1) {
            assert!(!case.split_once("</testcase>").unwrap().0.contains("<properties>"), "{xml}");
        }
    }
}
