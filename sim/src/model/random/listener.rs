//! A listener for decisions.

use std::fmt;
use std::sync::Arc;

use super::Decision;

/// A function that is called for every decision as it is made, so that decisions are known even if the run
/// kills its process.
#[derive(Clone)]
pub struct DecisionListener(Arc<dyn Fn(&Decision) + Send + Sync>);

impl DecisionListener {
    /// Creates a listener. `callback` runs outside of the world and must not access it.
    pub fn new(callback: impl Fn(&Decision) + Send + Sync + 'static) -> DecisionListener {
        DecisionListener(Arc::new(callback))
    }

    pub(super) fn call(&self, decision: &Decision) {
        crate::guard::unguarded(|| (self.0)(decision));
    }
}

impl fmt::Debug for DecisionListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DecisionListener")
    }
}
