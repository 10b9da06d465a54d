//! Names of files and folders.

use std::collections::BTreeSet;

use super::Violation;
use super::tree::Tree;

/// The parts that every system has, as files or folders. It also has one for each role, named as in its paper.
const PARTS: [&str; 5] = ["lib", "message", "protocol", "spec", "bugs"];

/// Folders that are no systems: code that several systems share.
const SHARED: [&str; 3] = ["base", "kvpaxos", "signature"];

/// Names that do not say what a file holds.
const EMPTY: [&str; 6] = ["util", "utils", "helper", "helpers", "common", "misc"];

pub(super) fn a_system_has_its_parts(tree: &Tree) -> Vec<Violation> {
    let systems: BTreeSet<_> = tree
        .rust()
        .filter_map(|file| Some(file.in_system()?.0))
        .filter(|system| !SHARED.contains(system))
        .collect();
    let paths: BTreeSet<_> = tree.rust().map(|file| file.path.as_str()).collect();
    let missing = |system: &str, name: &str| {
        let folder = format!("systems/{system}/src");
        let is_there = |path: String| paths.contains(path.as_str());
        (!is_there(format!("{folder}/{name}.rs")) && !is_there(format!("{folder}/{name}/mod.rs"))).then(|| Violation {
            path: folder,
            line: 0,
            what: format!("has no {name}.rs"),
            remedy: "every system has lib, message, protocol, spec and bugs; put code that systems share into systems/base",
        })
    };
    systems.iter().flat_map(|system| PARTS.iter().filter_map(move |name| missing(system, name))).collect()
}

pub(super) fn a_file_is_named_after_what_it_holds(tree: &Tree) -> Vec<Violation> {
    tree.rust()
        .filter(|file| {
            let mut folders = file.path.split('/').rev().skip(1);
            EMPTY.contains(&file.stem()) || folders.any(|folder| EMPTY.contains(&folder))
        })
        .map(|file| {
            file.violation(0, "has a name that does not say what it holds", "name it after its subject")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    #[test]
    fn a_missing_part_of_a_system_is_found() {
        let whole = ["lib.rs", "message.rs", "protocol/mod.rs", "spec/mod.rs", "bugs.rs"];
        let paths: Vec<_> = whole.iter().map(|name| format!("systems/raft/src/{name}")).collect();
        let mut files: Vec<_> = paths.iter().map(|path| (path.as_str(), "")).collect();
        files.extend([
            ("systems/src/lib.rs", ""),
            ("systems/base/src/lib.rs", ""),
            ("systems/tests/raft/x.rs", ""),
        ]);
        assert_eq!(caught(a_system_has_its_parts, &files), [""; 0]);
        for (index, name) in whole.iter().enumerate() {
            let mut files = files.clone();
            files.remove(index);
            assert_eq!(caught(a_system_has_its_parts, &files), ["systems/raft/src:0"], "{}", name);
        }
    }

    #[test]
    fn an_empty_name_is_found() {
        let files = [("sim/src/utils.rs", ""), ("sim/tests/common/mod.rs", ""), ("sim/src/commons.rs", "")];
        let expected = ["sim/src/utils.rs:0", "sim/tests/common/mod.rs:0"];
        assert_eq!(caught(a_file_is_named_after_what_it_holds, &files), expected);
    }
}
