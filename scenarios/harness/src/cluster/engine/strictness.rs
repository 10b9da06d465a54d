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
    /// The methods of a cluster test.
    Rust,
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
        let (in_rust, in_toml) = match missing {
            MissingEvidence::IdleServer { name } | MissingEvidence::SilentSinceRestart { name } => {
                (format!("call `.idle({name:?})`"), "give its [[node]] `idle = true`")
            }
            MissingEvidence::StateNeverChanges { .. } => {
                ("call `.static_state()`".into(), "give its [[node]] `static-state = true`")
            }
            _ => (
                "call `.partial_outages(PartialOutages::Warn)`".into(),
                "set `partial-outages = \"warn\"` in [check]",
            ),
        };
        self.advise(&missing.warning(), if self.syntax == AdviceSyntax::Rust { &in_rust } else { in_toml })
    }

    pub(super) fn advise(self, what: &str, declaration: &str) -> String {
        let switch = if self.syntax == AdviceSyntax::Rust {
            "call `.strict()`"
        } else {
            "set `strict = true` in [check]"
        };
        format!("{what}; if that is intended, {declaration}; to fail on this, {switch}")
    }
}
