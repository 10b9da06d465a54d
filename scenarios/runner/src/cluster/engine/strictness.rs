//! Reports behaviour that a correct system could show too: as a warning, or in a strict test as missing evidence.

use crate::Stage;
use crate::outcome::{Health, MissingEvidence, Remark};
use crate::recovery::{Outage, PartialOutages};

/// How a test treats behaviour that may or may not be a bug.
#[derive(Clone, Copy, Debug)]
pub struct Strictness {
    /// Whether such behaviour prevents a pass.
    pub is_strict: bool,
    /// What the test says about outages in particular.
    pub partial_outages: PartialOutages,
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
        let is_declared = self.policy() != PartialOutages::Auto;
        let (evidence, mut health) = (&stage.context().evidence, Health::Healthy);
        for Outage { gap: missing, prevents_pass, error } in outages {
            if prevents_pass {
                health = Health::Broken;
                evidence.add_outage(missing, error);
            } else {
                let what = &missing.warning();
                let lenient = Remark::NotStrict { what, declaration: Self::declaration(&missing) };
                evidence.note_outage(if is_declared { Remark::DeclaredOutage { what } } else { lenient });
                if health == Health::Healthy {
                    health = Health::NoEvidence;
                }
            }
        }
        health
    }

    /// Returns how a story file declares that something is intended. A cluster test in Rust is always strict.
    pub fn declaration(missing: &MissingEvidence) -> &'static str {
        match missing {
            MissingEvidence::IdleServer { .. } | MissingEvidence::SilentSinceRestart { .. } => {
                "give its [[node]] `idle = true`"
            }
            MissingEvidence::StateNeverChanges { .. } => "give its [[node]] `static-state = true`",
            _ => "set `partial-outages = \"warn\"` in [check]",
        }
    }
}
