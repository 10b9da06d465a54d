//! Turns the evidence in a program's output and stack into the signatures of its failures. Each also gets its *former*
//! signature, that of version 0.2.1, so that the users' lists of known failures still match.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_sim::process::Exit;

use super::signature::{ErrorOrigin, FailureSignature};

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
    pub former_names: Vec<String>,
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

/// The evidence in a program's output and stack about why it ended.
#[derive(Clone, Debug, Default)]
pub struct Symptoms {
    /// The failed tests as version 0.2.1 named them. The texts of violations use these names.
    pub tests: Vec<String>,
    /// The failed assertion of each of `tests`.
    pub assertions: BTreeMap<String, String>,
    /// The failed tests by which the failure is identified.
    pub report: TestReport,
    /// The main reason for the program's end.
    pub origin: ErrorOrigin,
    /// Its further reasons, such as the other members of an exception group.
    pub further_origins: Vec<ErrorOrigin>,
    /// The origin that version 0.2.1 found. `None` stands for `origin`.
    pub former_origin: Option<ErrorOrigin>,
    /// Whether the reason is a failed assertion, a panic or a programming error, and so no deliberate exit.
    pub is_defect: bool,
}

/// A signature, together with the one under which users' files may list the same failure.
#[derive(Clone, Debug)]
pub struct SignaturePair {
    /// The signature of the failure.
    pub identity: FailureSignature,
    /// Its signature in version 0.2.1, unless that is equal or that version did not see the failure.
    pub former: Option<FailureSignature>,
}

impl Symptoms {
    /// Forgets everything that looked like the output of a test runner.
    pub fn forget_tests(&mut self) {
        self.tests.clear();
        self.report = TestReport::default();
    }

    /// If the test with this present or former name has failed, forgets the runner's other failures.
    pub fn keep_only_test(&mut self, name: &str) {
        let is_former = self.tests.iter().any(|test| test == name);
        let is_meant = |test: &&FailedTest| {
            test.name == name || is_former && test.former_names.iter().any(|former| former == name)
        };
        let failures: Vec<_> = self.report.failures.iter().filter(is_meant).cloned().collect();
        let Some(first) = failures.first() else { return };
        if let Some(former) = if is_former { Some(name) } else { self.former_name(first) } {
            self.tests = vec![former.to_owned()];
        }
        self.report = TestReport { failures, ..TestReport::default() };
    }

    /// Returns the distinct signatures for a program whose exit counts as a failure: those of its failed tests, plus
    /// those of the exit itself unless the tests explain it.
    pub fn identities(self, role: &str, exit: Exit) -> Vec<SignaturePair> {
        let of_exit = |origin: &ErrorOrigin| {
            let (role, origin) = (role.to_owned(), origin.clone());
            match exit {
                Exit::Code(code) => Some(FailureSignature::Exit { role, code, origin }),
                Exit::Signal(signal) => Some(FailureSignature::Signal { role, signal, origin }),
                _ => None,
            }
        };
        // In version 0.2.1, any failed test explained an exit code.
        let (had_no_tests, is_signal) = (self.tests.is_empty(), matches!(exit, Exit::Signal(_)));
        let former_origin = self.former_origin.as_ref().unwrap_or(&self.origin);
        let former_exit = if had_no_tests || is_signal { of_exit(former_origin) } else { None };

        let TestReport { failures, other_errors, has_unnamed, is_cut_short } = &self.report;
        let mut all = Vec::new();
        for test in failures {
            let former = if had_no_tests { former_exit.clone() } else { self.former_test(test, role) };
            all.push(SignaturePair { identity: test.clone().into_identity(role), former });
        }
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
        for identity in others {
            all.push(SignaturePair { identity, former: former_exit.clone() });
        }

        // Remove duplicates, and each former signature that equals the current one.
        let mut keys = BTreeSet::new();
        all.retain_mut(|SignaturePair { identity, former }| {
            let key = identity.key();
            former.take_if(|former| former.key() == key);
            keys.insert(key)
        });
        all
    }

    fn former_name<'a>(&self, test: &'a FailedTest) -> Option<&'a str> {
        test.former_names.iter().find(|name| self.tests.contains(name)).map(String::as_str)
    }

    fn former_test(&self, test: &FailedTest, role: &str) -> Option<FailureSignature> {
        let name = self.former_name(test)?.to_owned();
        let assertion = self.assertions.get(&name).cloned();
        Some(FailedTest { name, assertion, ..FailedTest::default() }.into_identity(role))
    }
}

impl FailedTest {
    fn into_identity(self, role: &str) -> FailureSignature {
        let FailedTest { name, has_exact_name, assertion, cause, .. } = self;
        FailureSignature::Test { role: role.to_owned(), name, has_exact_name, assertion, cause }
    }
}
