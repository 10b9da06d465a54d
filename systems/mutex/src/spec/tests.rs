//! Each property fails when it should.

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{FencingToken, Generation};

fn token(round: u64, entry: u64) -> FencingToken {
    FencingToken { generation: Generation { round, member: 0, process: 0 }, entry }
}

fn entered(member: u32, token: FencingToken, is_ring: bool) -> Observation {
    Observation::Entered { member, token, is_ring }
}

/// Returns the property that the last of these observations violates.
fn violated(events: Vec<Observation>) -> Option<&'static str> {
    let mut ghost = Ghost::default();
    let mut found = None;
    for seen in events {
        assert_eq!(found, None);
        found = ghost.observe(seen).err().map(|violation| violation.clause);
    }
    found
}

#[test]
fn each_property_can_fail() {
    let left = || Observation::Left { member: 0 };
    let accepted = |round| Observation::Accepted { token: token(round, 0) };
    let first = || entered(0, token(1, 1), false);
    assert_eq!(violated(vec![first(), left(), entered(1, token(2, 1), false)]), None);
    assert_eq!(violated(vec![first(), entered(1, token(2, 1), false)]), Some("X1 one_client_is_inside"));
    let growing = Some("X2 entries_have_growing_tokens");
    assert_eq!(violated(vec![first(), left(), entered(1, token(1, 1), false)]), growing);

    let first = || entered(0, token(2, 1), true);
    assert_eq!(violated(vec![first(), entered(1, token(1, 1), true)]), None, "the tokens differ");
    assert_eq!(violated(vec![first(), entered(1, token(2, 2), true)]), Some("X1 one_client_is_inside"));
    assert_eq!(violated(vec![first(), left(), entered(1, token(2, 1), true)]), growing);
    let old = || entered(0, token(1, 5), true);
    assert_eq!(violated(vec![first(), left(), old()]), Some("X3 members_discard_old_tokens"));
    assert_eq!(violated(vec![first(), Observation::Started { member: 0 }, old()]), None);

    assert_eq!(violated(vec![accepted(1), accepted(1), accepted(2)]), None);
    let refused = Some("X4 the_resource_refuses_earlier_entries");
    assert_eq!(violated(vec![accepted(2), accepted(1)]), refused);
    let answered = Observation::Answered { token: token(2, 0) };
    assert_eq!(violated(vec![accepted(2), Observation::Recovered, accepted(1)]), None, "a power loss");
    assert_eq!(violated(vec![accepted(2), answered, Observation::Recovered, accepted(1)]), refused);
}
