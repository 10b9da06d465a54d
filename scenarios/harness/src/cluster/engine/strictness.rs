//! Reports suspicious behaviour that a correct system could show too: as a warning, or in a strict test as missing
//! evidence.

use crate::Stage;
use crate::outcome::MissingEvidence;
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

    pub(super) fn report_outage(self, stage: &Stage, Outage { gap, prevents_pass, error }: Outage) {
        // A test that has chosen a policy needs no advice on how to choose one.
        let is_declared = self.policy() != PartialOutages::Auto && self.syntax != AdviceSyntax::Flags;
        let evidence = &stage.context().evidence;
        match prevents_pass {
            true => evidence.add_outage(gap, error),
            false if is_declared => evidence.note(gap.warning()),
            false => evidence.note(self.warning(&gap)),
        };
    }

    /// Says what was seen, and what the test can declare about it.
    pub(super) fn warning(self, gap: &MissingEvidence) -> String {
        let declaration = match (gap, self.syntax) {
            (_, AdviceSyntax::Flags) => return format!("{} (--strict fails on this)", gap.warning()),
            (
                MissingEvidence::IdleServer { name } | MissingEvidence::SilentSinceRestart { name },
                AdviceSyntax::Rust,
            ) => {
                format!("call `.idle({name:?})`")
            }
            (MissingEvidence::IdleServer { .. } | MissingEvidence::SilentSinceRestart { .. }, _) => {
                "give its [[node]] `idle = true`".into()
            }
            (MissingEvidence::StateNeverChanges { .. }, AdviceSyntax::Rust) => {
                "call `.static_state()`".into()
            }
            (MissingEvidence::StateNeverChanges { .. }, _) => {
                "give its [[node]] `static-state = true`".into()
            }
            (_, AdviceSyntax::Rust) => "call `.partial_outages(PartialOutages::Warn)`".into(),
            (_, AdviceSyntax::Toml) => "set `partial-outages = \"warn\"` in [check]".into(),
        };
        self.advise(&gap.warning(), &declaration)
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
