//! Finds the failed tests of a program that has nevertheless exited with 0, as it does behind `tee`.

use super::{Expectation, Process, exits};
use crate::outcome::{Failure, LaterPass, MissingEvidence, Remark, Tested, Violation};

pub(super) fn check(
    process: &Process,
    failures: &mut Vec<Failure>,
    gaps: &mut Vec<MissingEvidence>,
    tested: &mut Tested,
) {
    // The log of a server may only resemble a test report.
    if process.is_of_node() && process.expectation != Expectation::Job
        || process.expectation == Expectation::Resident
    {
        return;
    }
    let title = &process.title(&process.role);
    for end in process.starts.iter().filter_map(|start| start.own_end()).filter(|end| end.exit.is_success()) {
        let symptoms = &end.symptoms;
        let unnamed = symptoms.report.has_unnamed.then_some("a test");
        let Some(test) = symptoms.tests.first().map(String::as_str).or(unnamed) else { continue };
        match symptoms.later_pass {
            LaterPass::Named => {
                _ = tested.notes.insert(Remark::RetriedTest { process: title, test }.to_string(), 1)
            }
            LaterPass::Unnamed => {
                gaps.push(MissingEvidence::FailedTestUnresolved {
                    name: title.clone(),
                    test: test.to_owned(),
                });
            }
            LaterPass::None => {
                let witness = format!(
                    "{title} exited with 0 although it reported that {test} failed\na pipe or a wrapper may hide the exit code{}{}",
                    end.output,
                    process.how_to_expect(test)
                );
                let violation = Violation::new("claim", format!("no test of {title} fails"), witness);
                failures.extend(exits::failures(process, end, violation));
            }
        }
    }
}
