//! The names by which the coordinator tells workers to run `wc` and `indexer`.
//!
//! Earlier versions send the plain names, and count only ASCII letters as parts of words. One job must not mix both
//! definitions of a word, so the names differ, and old and new processes refuse to work together.

use std::rc::Rc;

use stormglass_mapreduce::app::{Application, built_in};
use stormglass_mapreduce::message::Bytes;

pub(crate) const WC: &str = "wc-unicode";
pub(crate) const INDEXER: &str = "indexer-unicode";

/// Returns the name by which users know the application of a job.
pub(crate) fn plain_name(app: &str) -> &str {
    app.strip_suffix("-unicode").unwrap_or(app)
}

/// Returns the application that a coordinator names.
pub(crate) fn find(app: &str, args: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    if [WC, INDEXER].map(plain_name).contains(&app) {
        return Err(format!(
            "the coordinator runs `{app}` of an earlier version, whose words have only ASCII letters; use the same version \
             of Stormglass for it and its workers"
        ));
    }
    built_in(plain_name(app), args)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_job_with_unicode_words_is_joined() {
        assert_eq!([WC, INDEXER, "sort"].map(|app| find(app, &[]).is_ok()), [true; 3]);
        for app in ["wc", "indexer"] {
            assert!(find(app, &[]).is_err_and(|why| why.contains("an earlier version")), "{app}");
        }
    }
}
