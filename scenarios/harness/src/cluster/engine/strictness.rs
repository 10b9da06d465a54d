//! Reports behaviour that a correct system could show too: as a warning, or in a strict test as missing evidence.

use crate::Stage;
use crate::outcome::{Health, MissingEvidence};
use crate::recovery::{Outage, PartialOutages};

/// How a test treats behaviour that may or may not be a bug.
#[derive(Clone, Copy, Debug)]
pub struct Strictness {
    /// Whether such behaviour prevents a pass.
    pub is_strict: bool,
    /// What the test says about outages in particular.
    pub partial_outages: PartialOutages,
    /// How the test is written.
    pub syntax: AdviceSyntax,
}

/// The language in which a warning gives its advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdviceSyntax {
    /// The keys of a story file.
    Toml,
    /// The options of `maelstrom test`.
    Flags,
}

impl Strictness {
    /// Returns how partial outages are treated. In a strict test, `Auto` becomes `Fail`.
    pub fn policy(self) -> PartialOutages {
        match self.partial_outages {
            PartialOutages::Auto if self.is_strict => PartialOutages::Fail,
            policy => policy,
        }
    }

    /// Records each outage as missing evidence or as a warning. The result is `Broken` if one prevents a pass.
    pub(super) fn report_outages(self, stage: &Stage, outages: impl IntoIterator<Item = Outage>) -> Health {
        // A test that has chosen a policy needs no advice on how to choose one.
        let is_declared = self.policy() != PartialOutages::Auto && self.syntax != AdviceSyntax::Flags;
        let (evidence, mut health) = (&stage.context().evidence, Health::Healthy);
        for Outage { gap: missing, prevents_pass, error } in outages {
            if prevents_pass {
                health = Health::Broken;
                evidence.add_outage(missing, error);
            } else {
                evidence.note_outage(if is_declared { missing.warning() } else { self.warning(&missing) });
                if health == Health::Healthy {
                    health = Health::NoEvidence;
                }
            }
        }
        health
    }

    /// Says what was seen, and what the test can declare about it.
    pub(super) fn warning(self, missing: &MissingEvidence) -> String {
        if self.syntax == AdviceSyntax::Flags {
            return format!("{} (--strict fails on this)", missing.warning());
        }
        let declaration = match missing {
            MissingEvidence::IdleServer { .. } | MissingEvidence::SilentSinceRestart { .. } => {
                "give its [[node]] `idle = true`"
            }
            MissingEvidence::StateNeverChanges { .. } => "give its [[node]] `static-state = true`",
            _ => "set `partial-outages = \"warn\"` in [check]",
        };
        Self::advise(&missing.warning(), declaration)
    }

    /// Adds the advice for a story file with `strict = false`. A cluster test in Rust is always strict.
    pub(super) fn advise(what: &str, declaration: &str) -> String {
        format!("{what}; if that is intended, {declaration}; to fail on this, set `strict = true` in [check]")
    }
}
