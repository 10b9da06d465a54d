//! Three rules for the runner and the harness: their total number of lines has a limit, no two of their types have the
//! same name, and the modules of a folder do not import each other in a circle.

use std::collections::BTreeMap;

use super::Violation;
use super::modules::{Imports, cycle};
use super::source::{code, heads, line_of, words};
use super::tree::{File, Tree};

const SOURCES: [&str; 2] = ["scenarios/runner/src/", "scenarios/harness/src/"];

/// The most lines that the Rust files in [`SOURCES`] may have together. Lower it when you delete code.
const MAX_LINES: usize = 81_044;

/// A file that is compiled instead of another one, and defines the same types.
const ALTERNATIVE: &str = "support/os/windows.rs";

/// The path of a module or an item, without `crate`.
type ItemPath = Vec<String>;

/// Returns the files below `source`, each with its path in that folder.
fn files<'a>(tree: &'a Tree, source: &'a str) -> impl Iterator<Item = (&'a File, &'a str)> {
    tree.rust().filter_map(move |file| Some((file, file.path.strip_prefix(source)?)))
}

fn all_files(tree: &Tree) -> impl Iterator<Item = (&File, &str)> {
    SOURCES.iter().flat_map(|source| files(tree, source))
}

pub(super) fn the_sum_of_lines_is_held(tree: &Tree) -> Vec<Violation> {
    let lines: usize = all_files(tree).map(|(file, _)| file.lines()).sum();
    Vec::from_iter((lines > MAX_LINES).then(|| Violation {
        path: SOURCES.join(" and "),
        line: 0,
        what: format!("have {lines} lines, but the limit is {MAX_LINES}"),
        remedy: "delete what the new code replaces, or a feature that finds no bug of its own",
    }))
}

pub(super) fn type_names_are_unique(tree: &Tree) -> Vec<Violation> {
    let mut defined_in = BTreeMap::new();
    let mut found = Vec::new();
    for (file, path) in all_files(tree).filter(|(_, path)| *path != ALTERNATIVE) {
        let text = code(&file.text);
        for keyword in ["struct", "enum", "trait", "type"] {
            for at in words(&text, keyword) {
                let is_indented = text[..at].rsplit('\n').next().is_some_and(|line| line.starts_with(' '));
                // An associated type has the name that its trait gives it.
                if keyword == "type" && is_indented {
                    continue;
                }
                let name = heads(&text, at + keyword.len()).concat();
                if let Some(other) = defined_in.insert(name.clone(), path) {
                    let what = format!("defines `{name}`, as {other} does");
                    found.push(file.violation(
                        line_of(&text, at),
                        what,
                        "choose a name that needs no module path",
                    ));
                }
            }
        }
    }
    found
}

/// Finds the modules of one folder that import each other. They may all use what their `mod.rs` defines.
pub(super) fn no_cycles_within_folders(tree: &Tree) -> Vec<Violation> {
    SOURCES.iter().flat_map(|source| cycles_below(tree, source)).collect()
}

fn cycles_below(tree: &Tree, source: &str) -> Vec<Violation> {
    let mut used: BTreeMap<ItemPath, Vec<ItemPath>> = BTreeMap::new();
    for (file, path) in
        files(tree, source).filter(|(_, path)| !path.ends_with("tests.rs") && !path.contains("/tests/"))
    {
        let module: ItemPath =
            path.trim_end_matches(".rs").trim_end_matches("/mod").split('/').map(String::from).collect();
        let text = code(file.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default());
        used.insert(module.clone(), paths_in(&text, &module));
    }
    let mut folders: BTreeMap<String, Imports> = BTreeMap::new();
    for (module, paths) in &used {
        for path in paths {
            let path = behind_export(path, &used).unwrap_or(path);
            if let Some(depth @ 1..) = module.iter().zip(path).position(|(own, other)| own != other) {
                let imports = folders.entry(module[..depth].join("/")).or_default();
                imports.entry(module[depth].clone()).or_default().insert(path[depth].clone());
            }
        }
    }
    folders.iter().filter_map(|(folder, imports)| cycle(&format!("{source}{folder}"), imports)).collect()
}

/// Returns the path of an item that its module has only imported from a module below it.
fn behind_export<'a>(path: &[String], used: &'a BTreeMap<ItemPath, Vec<ItemPath>>) -> Option<&'a ItemPath> {
    if used.contains_key(path) {
        return None;
    }
    let (name, module) = path.split_last()?;
    used.get(module)?.iter().find(|other| other.last() == Some(name) && other.starts_with(module))
}

/// Returns the paths that the code of a module imports, or that begin with `crate` or `super`.
fn paths_in(text: &str, module: &[String]) -> Vec<ItemPath> {
    let inline = words(text, "crate").chain(words(text, "super")).filter(|at| !text[..*at].ends_with("::"));
    let mut paths = Vec::new();
    for at in words(text, "use").map(|at| at + "use ".len()).chain(inline) {
        let written = text[at..].split(|c: char| !c.is_alphanumeric() && !"_:".contains(c)).next();
        let Some((prefix, _)) = written.and_then(|written| written.rsplit_once("::")) else { continue };
        let mut parent = module.to_vec();
        for part in prefix.split("::") {
            match part {
                "crate" => parent.clear(),
                "super" => _ = parent.pop(),
                "self" => {}
                name => parent.push(name.to_owned()),
            }
        }
        for name in heads(text, at + prefix.len() + "::".len()) {
            paths.push([&parent[..], &[name.to_owned()]].concat());
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    #[test]
    fn both_crates_count_towards_the_limit() {
        let half = "x\n".repeat(MAX_LINES / 2 + 1);
        let found = |second| {
            caught(the_sum_of_lines_is_held, &[("scenarios/runner/src/a.rs", &half), (second, &half)]).len()
        };
        assert_eq!((found("scenarios/harness/src/b.rs"), found("sim/src/b.rs")), (1, 0));
    }

    #[test]
    fn a_shared_name_is_found() {
        let first = ("scenarios/runner/src/a.rs", "struct Plan;\nimpl A for B {\n    type Item = ();\n}");
        let with = |path, text| caught(type_names_are_unique, &[first, (path, text)]);
        let second = "scenarios/harness/src/b.rs";
        for text in ["pub(crate) enum Plan {}", "    struct Plan<T>(T);", "trait Plan {}", "type Plan = ();"]
        {
            assert_eq!(with(second, text), [format!("{second}:1")], "{text}");
        }
        assert_eq!(with(second, "// struct Plan\nstruct Planner;\nstruct Item;"), [""; 0]);
        assert_eq!(with("sim/src/b.rs", "struct Plan;"), [""; 0]);
    }

    #[test]
    fn a_cycle_below_a_top_module_is_found() {
        let parent = ("scenarios/harness/src/top/mod.rs", "pub use self::a::{One, Two};\nstruct Own;");
        let a = ("scenarios/harness/src/top/a.rs", "use super::b::inner;");
        let with = |text| {
            caught(no_cycles_within_folders, &[parent, a, ("scenarios/harness/src/top/b/inner.rs", text)])
        };
        for text in
            ["use crate::top::a::One;", "use crate::top::{Own, Two};", "fn f() { super::super::a::g() }"]
        {
            assert_eq!(with(text), ["scenarios/harness/src/top:0"], "{text}");
        }
        for text in
            ["use crate::top::Own;", "use super::a;", "#[cfg(test)]\nmod tests { use crate::top::a; }"]
        {
            assert_eq!(with(text), [""; 0], "{text}");
        }
    }
}
