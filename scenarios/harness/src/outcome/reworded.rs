//! Claims that were reworded since version 0.1.0, so that its findings still match their failures.

use super::Violation;

/// One line per claim: the text of 0.1.0, a tab, the current text. An old text may map to several.
const REWORDED: &str = include_str!("reworded.tsv");

/// Returns whether a recorded violation matches a current one, allowing for a reworded claim.
pub(super) fn is_same_claim(stored: &Violation, now: &Violation) -> bool {
    let is_reworded = |line: &str| line.split_once('\t') == Some((&*stored.claim, &*now.claim));
    stored.portable_signature() == now.portable_signature()
        || stored.oracle == now.oracle && REWORDED.lines().any(is_reworded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_is_recognised_by_its_text_of_today() {
        let claim = |oracle, claim| Violation::new(oracle, claim, "");
        let stored = claim("claim", "who is there is served");
        assert!(is_same_claim(&stored, &claim("claim", "a group with a leader receives its shards")));
        assert!(!is_same_claim(&stored, &claim("always", "a group with a leader receives its shards")));
        assert!(!is_same_claim(&stored, &claim("claim", "a lock has one holder")));
        assert!(REWORDED.lines().all(|line| line.matches('\t').count() == 1));
    }
}
