//! The texts of the failures of a history's check, which all front ends share. `class` has their signatures.

use stormglass_checker::decide::Decision;
use stormglass_checker::workloads::Kind;

use super::{BuiltIn, CheckRules, Level, Producer, ScanFault};
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};

impl ScanFault {
    pub(crate) fn failure(self, witness: String) -> Failure {
        let claim = match self {
            ScanFault::Range => "a scan returns only keys of its range, and each at most once",
            ScanFault::Order => "a scan returns its keys in ascending order",
            ScanFault::Atomicity => "a scan reads all its keys at one instant",
        };
        let violation = Violation::new(ViolationKind::Claim.name(), claim, witness);
        Failure::new(Verdict::Safety, violation).identified_as(self.signature())
    }
}

impl CheckRules {
    /// Returns the check's display name, such as "the history (register, linearizable)".
    pub fn title(&self) -> String {
        let details = match (&self.own_claim, self.checker) {
            (Some(claim), _) => claim.clone(),
            _ if self.is_basic || self.has_own_model() => self.level.name(),
            (_, Some(checker)) if self.own_workload().is_some() => checker.name(),
            (_, checker) => {
                format!(
                    "{}, {}",
                    checker.map_or("model program".to_owned(), BuiltIn::name),
                    self.level.name()
                )
            }
        };
        format!("the history ({details})")
    }

    /// Returns the name of the workload, if claims name it instead of a level.
    fn claimed_workload(&self) -> Option<String> {
        let is_named = self.own_workload().is_some()
            || self.producer == Producer::Maelstrom && self.level.isolation().is_none();
        if is_named { self.checker.map(BuiltIn::name) } else { None }
    }

    /// Returns the claim and its negation, such as "the history is causal" and "the history is not causal".
    fn claim(&self) -> [String; 2] {
        let (verbs, object) = match self.claimed_workload() {
            Some(workload) => (["satisfies", "violates"], workload),
            None => (["is", "is not"], self.level.adjective().to_owned()),
        };
        verbs.map(|verb| format!("the history {verb} {object}"))
    }

    pub(crate) fn claims_linearizability(&self) -> bool {
        self.level == Level::Linearizable && self.claimed_workload().is_none()
    }

    pub(crate) fn violated(&self, explanation: &str) -> Failure {
        let [claim, opposite] = self.claim();
        let violation = match self.claims_linearizability() {
            true => Violation::new(ViolationKind::Linearizable.name(), claim, explanation),
            false => {
                Violation::new(ViolationKind::History.name(), claim, format!("{opposite}\n{explanation}"))
            }
        };
        Failure::new(Verdict::Safety, violation).identified_as(self.signature())
    }

    pub(crate) fn undecided(&self, why: &str) -> Failure {
        self.failure(Verdict::Undecided, format!("the check of the history has no verdict\n{why}"))
    }

    fn failure(&self, verdict: Verdict, witness: String) -> Failure {
        let [claim, _] = self.claim();
        Failure::new(verdict, Violation::new(ViolationKind::History.name(), claim, witness))
    }

    /// Returns the failure for an operation that the checker cannot read. A node of Maelstrom answers by itself,
    /// whereas any other test converts the answers.
    pub(crate) fn malformed(&self, why: String) -> Failure {
        if self.producer != Producer::Maelstrom {
            return self.failure(Verdict::Broken, why);
        }
        let claim = "a reply has the form that its request asks for";
        Failure::new(Verdict::Safety, Violation::new(ViolationKind::Claim.name(), claim, why))
    }

    /// Returns the failure of final reads that lack acknowledged writes.
    pub(crate) fn not_read_back(&self, kind: Kind, sentence: &str) -> Failure {
        let (headline, condition) = match kind {
            Kind::Lost => ("acknowledged writes are lost", "the system may lose writes"),
            _ => ("a replica still lacks acknowledged writes after the recovery", "replicas may stay behind"),
        };
        let witness =
            format!("{headline}\n{kind}: {sentence}\nif {condition}, add {}", self.allowing(&[kind]));
        let recovery = "; if it needs more time, raise `recovery`";
        let witness = witness + if self.producer == Producer::StoryFile { recovery } else { "" };
        let claim = "the final reads have every acknowledged write";
        Failure::new(Verdict::Safety, Violation::new(ViolationKind::History.name(), claim, witness))
    }

    /// If Jepsen would accept a history with these violations, says so, and how to allow them.
    pub fn beyond_jepsen(&self, decision: &Decision) -> Option<String> {
        let stricter = self.own_workload()?.forbids_beyond_jepsen();
        let kinds = Vec::from_iter(decision.found.iter().filter(|it| it.is_violation).map(|it| it.kind));
        (!kinds.is_empty() && kinds.iter().all(|kind| stricter.contains(kind))).then(|| {
            format!("Jepsen and Maelstrom accept this; to do the same, add {}", self.allowing(&kinds))
        })
    }

    /// Returns what the user writes to tolerate anomalies.
    fn allowing(&self, kinds: &[Kind]) -> String {
        let names = Vec::from_iter(kinds.iter().map(|kind| kind.name()));
        match self.producer {
            Producer::StoryFile => format!("allow = {names:?} to [check]"),
            Producer::RustTest => {
                let paths = Vec::from_iter(kinds.iter().map(|kind| format!("Anomaly::{kind:?}")));
                format!("`.allow([{}])` to the workload", paths.join(", "))
            }
            Producer::Maelstrom | Producer::File => format!("--allow {}", names.join(",")),
        }
    }
}
