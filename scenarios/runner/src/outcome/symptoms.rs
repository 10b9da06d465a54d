//! Turns the evidence in a program's output and stack into the signatures of its failures.

use std::collections::BTreeSet;

use stormglass_sim::process::Exit;

use super::signature::{ErrorOrigin, FailureSignature, id_of};
use super::{Failure, Project, comparable_line};
use crate::support::secrets;

/// Returns the arguments of a command without secrets, and without the values that differ between runs.
fn comparable_arguments(arguments: &str) -> String {
    // The shell has removed its own quotes, so the rest belong to a pattern, as in `grep -q '"index"'`.
    let arguments = secrets::mask(arguments).replace('"', " ");
    // The digits of `check1.py` are no value.
    let is_script = |word: &&str| [".py", ".sh", ".js", ".pl", ".rb"].iter().any(|end| word.ends_with(end));
    let scripts = arguments.split(' ').filter(is_script).filter_map(|path| path.rsplit('/').next());
    comparable_line(&arguments) + &String::from_iter(scripts)
}

/// One failure of a test. Each failed assertion of the test is a separate failure.
#[derive(Clone, Debug, Default)]
pub struct FailedTest {
    /// The name of the test, including its suites and its subtest.
    pub name: String,
    /// Whether `name` certainly comes from a test runner, so that numbers in it are not values.
    pub has_exact_name: bool,
    /// The message to show, with its values.
    pub assertion: Option<String>,
    /// What distinguishes this failure from others of the same test.
    pub cause: ErrorOrigin,
    /// The names under which it may appear in [`Symptoms::tests`], the most specific first.
    pub short_names: Vec<String>,
}

/// What the test runners in a program's output have reported.
#[derive(Clone, Debug, Default)]
pub struct TestReport {
    /// The failures, the main one first.
    pub failures: Vec<FailedTest>,
    /// The fatal errors outside of tests, such as a build failure or an exception after the summary.
    pub other_errors: Vec<ErrorOrigin>,
    /// Whether a runner has counted failures that are not in `failures`.
    pub has_unnamed: bool,
    /// Whether a runner has ended before its summary, for an unknown reason.
    pub is_cut_short: bool,
}

/// A command that a program has started shortly before its end.
#[derive(Clone, Debug)]
pub struct ChildCommand {
    /// The name of its program.
    pub name: String,
    /// Its arguments, separated by spaces.
    pub arguments: String,
    /// Whether it has ended after the last line of output, which therefore is not about it.
    pub follows_output: bool,
}

/// The evidence in a program's output and stack about why it ended.
#[derive(Clone, Debug, Default)]
pub struct Symptoms {
    /// The short names of the failed tests, without their suites. The texts of violations use these.
    pub tests: Vec<String>,
    /// The failed tests by which the failure is identified.
    pub report: TestReport,
    /// The main reason for the program's end.
    pub origin: ErrorOrigin,
    /// Its further reasons, such as the other members of an exception group.
    pub further_origins: Vec<ErrorOrigin>,
    /// The lines that stand for the reason: those of a check, or the last ones of a program that has named no reason.
    pub output: Vec<String>,
    /// Whether `output` is that of a check, a setup or a repair.
    pub is_of_script: bool,
    /// Whether the script also prints `output` when it passes.
    pub is_usual: bool,
    /// The commands on whose results it may have based its exit.
    pub last_children: Vec<ChildCommand>,
    /// Whether `origin` passes over the program's last error on purpose, because the program has survived that.
    pub ignores_last_error: bool,
    /// Whether the reason is a failed assertion, a panic or a programming error, and so no deliberate exit.
    pub is_defect: bool,
    /// Whether it is a programming error or damaged memory, which no fault excuses.
    pub is_bug: bool,
    /// What the output says after the failed tests.
    pub later_pass: LaterPass,
}

/// The evidence that failed tests were run again, and have then passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LaterPass {
    /// There is none.
    #[default]
    None,
    /// A summary without failures follows. It may be that of other tests.
    Unnamed,
    /// Each of them is named as having passed.
    Named,
}

impl Symptoms {
    /// Forgets everything that looked like the output of a test runner.
    pub fn forget_tests(&mut self) {
        self.tests.clear();
        self.report = TestReport::default();
    }

    /// If the test with this full or short name has failed, forgets the runner's other failures.
    pub fn keep_only_test(&mut self, name: &str) {
        let is_short = self.tests.iter().any(|test| test == name);
        let is_meant = |test: &&FailedTest| {
            test.name == name || is_short && test.short_names.iter().any(|short| short == name)
        };
        let failures: Vec<_> = self.report.failures.iter().filter(is_meant).cloned().collect();
        let Some(first) = failures.first() else { return };
        if is_short {
            self.tests = vec![name.to_owned()];
        } else if let Some(short) = first.short_names.iter().find(|short| self.tests.contains(short)) {
            self.tests = vec![short.clone()];
        }
        self.report = TestReport { failures, ..TestReport::default() };
    }

    /// Returns a copy of `failure` for each signature, with its details.
    pub(super) fn failures(
        mut self,
        failure: Failure,
        role: &str,
        project: &Project,
        exit: Exit,
    ) -> Vec<Failure> {
        let children = std::mem::take(&mut self.last_children);
        let Self { is_of_script, is_usual, .. } = self;
        // The last lines of a program only stand in for a missing stack or report.
        let has_output = is_of_script || self.report.failures.is_empty() && self.origin.frames.is_empty();
        let mut seen = BTreeSet::new();
        let mut output = if has_output {
            Vec::from_iter(self.output.iter().map(|line| project.relative(line)))
        } else {
            Vec::new()
        };
        output.retain(|line| seen.insert(comparable_line(line)));
        let with_details = |failure: Failure| {
            let mut failure = failure.within(project);
            if failure.identity.origin().is_some() && !output.is_empty() {
                failure.details.output.clone_from(&output);
                failure.details.is_of_script = is_of_script;
                failure.details.is_usual = is_usual;
            }
            let is_plain_exit = matches!(&failure.identity, FailureSignature::Exit { origin, .. } if origin.frames.is_empty());
            let (names, arguments): (Vec<_>, Vec<_>) = (children.iter())
                .filter(|child| failure.is_silent() || is_plain_exit && child.follows_output)
                .map(|child| (child.name.as_str(), comparable_arguments(&project.relative(&child.arguments))))
                .unzip();
            if !names.is_empty() {
                failure.details.child = Some(names.join(", "));
                failure.details.arguments = Some(id_of(&arguments.join("\n")));
            }
            failure
        };
        failure.split(self.identities(role, exit)).into_iter().map(with_details).collect()
    }

    /// Returns the distinct signatures for a program whose exit counts as a failure: those of its failed tests, plus
    /// those of the exit itself unless the tests explain it.
    pub fn identities(self, role: &str, exit: Exit) -> Vec<FailureSignature> {
        let of_exit = |origin: &ErrorOrigin| {
            let (role, origin) = (role.to_owned(), origin.clone());
            match exit {
                Exit::Code(code) => Some(FailureSignature::Exit { role, code, origin }),
                Exit::Signal(signal) => Some(FailureSignature::Signal { role, signal, origin }),
                _ => None,
            }
        };
        let is_signal = matches!(exit, Exit::Signal(_));

        let TestReport { failures, other_errors, has_unnamed, is_cut_short } = &self.report;

        // A shell exits with 128 + N if signal N has killed its child. Mocha exits with its number of failures.
        let is_crash = is_signal || matches!(exit, Exit::Code(129..160)) && failures.len() < 129;
        // Failed tests explain the exit, unless the program has crashed.
        let has_own_reason = is_crash || failures.is_empty() && !has_unnamed;
        let mut others: Vec<_> = if has_own_reason {
            [&self.origin].into_iter().chain(&self.further_origins).filter_map(of_exit).collect()
        } else {
            other_errors.iter().filter_map(of_exit).collect()
        };
        if *has_unnamed || *is_cut_short && !has_own_reason {
            others.push(FailureSignature::Unexplained { role: role.to_owned() });
        }
        let tests = failures.iter().map(|test| test.clone().into_identity(role));
        let mut keys = BTreeSet::new();
        let place = |identity: &FailureSignature| identity.origin()?.place.clone();
        tests.chain(others).filter(|identity| keys.insert((identity.key(), place(identity)))).collect()
    }
}

impl FailedTest {
    fn into_identity(self, role: &str) -> FailureSignature {
        let FailedTest { name, has_exact_name, assertion, cause, .. } = self;
        FailureSignature::Test { role: role.to_owned(), name, has_exact_name, assertion, cause }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_and_scripts_tell_commands_apart_but_values_do_not() {
        let differ = |first, second| comparable_arguments(first) != comparable_arguments(second);
        assert!(differ(r#"-q "index" f"#, r#"-q "journal" f"#) && differ("check1.py", "check2.py"));
        assert!(!differ("-q 4711 f", "-q 815 f"));
    }
}
