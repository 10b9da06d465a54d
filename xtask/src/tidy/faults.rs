//! Faults change the world in one file, and their planners know no format of findings.

use super::Violation;
use super::source::{code, line_of};
use super::tree::Tree;

const FAULTS: &str = "scenarios/runner/src/faults/";

/// The other code that asks for faults.
const CALLERS: [&str; 6] = [
    "scenarios/runner/src/story/context/faults/durability.rs",
    "scenarios/runner/src/story/context/faults/mod.rs",
    "scenarios/runner/src/story/context/faults/storm.rs",
    "scenarios/runner/src/story/faults.rs",
    "scenarios/runner/src/weather/partition.rs",
    "scenarios/frontends/src/maelstrom/nemesis.rs",
];

/// The methods of `World` that begin or end a fault.
const CALLS: &str = "crash power_off restart pause resume terminate wipe damage_file disk skew partition \
                     partition_one_way heal heal_one_way hold release link links reset_connections set_crash_points";

pub(super) fn faults_pass_the_injector(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for file in tree.rust().filter(|it| it.path.starts_with(FAULTS) || CALLERS.contains(&&*it.path)) {
        if file.path.ends_with("tests.rs") || file.path.ends_with("/active.rs") {
            continue;
        }
        let code = code(&file.text);
        let mut forbid = |text: &str, remedy| {
            let places = code.match_indices(text).map(|(at, _)| line_of(&code, at));
            found.extend(places.map(|line| file.violation(line, format!("uses `{text}`"), remedy)));
        };
        for call in CALLS.split(' ') {
            for world in ["world", "world()"] {
                forbid(&format!("{world}.{call}("), "change the world in faults/active.rs");
            }
        }
        for format in ["switches()", ".format"] {
            forbid(format, "a finding replays from its scripts, so no planner needs its format");
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    #[test]
    fn a_fault_or_a_format_in_a_planner_is_found() {
        let text = "world.crash(node);\nworld.is_up(node);\noptions.switches();";
        let [planner, active] = ["plan/walk.rs", "active.rs"].map(|name| format!("{FAULTS}{name}"));
        let found = caught(faults_pass_the_injector, &[(&planner, text), (&active, text)]);
        assert_eq!(found, [1, 3].map(|line| format!("{planner}:{line}")));
    }
}
