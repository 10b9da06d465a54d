//! `cargo xtask tidy`: rules that the compiler and clippy do not check.
//!
//! Every rule is a function over the same [`Tree`] and returns all its [`Violation`]s, each with a remedy. Each has a test
//! with files that break it.

mod descriptions;
mod faults;
mod harness;
mod layers;
mod links;
mod modules;
mod names;
mod plain_words;
mod purity;
mod remarks;
mod sizes;
mod source;
mod tree;
mod words;

use std::fmt;

use tree::{File, Tree};

use crate::root;

/// Check layers, names, sizes and words
#[derive(clap::Args)]
pub(crate) struct Tidy {}

const RULES: [fn(&Tree) -> Vec<Violation>; 23] = [
    faults::faults_pass_the_injector,
    harness::no_cycles_within_folders,
    harness::the_sum_of_lines_is_held,
    harness::type_names_are_unique,
    layers::dependencies_point_down,
    layers::every_test_is_built,
    layers::only_specs_use_the_checker,
    links::comments_name_existing_files,
    links::links_resolve,
    links::quoted_paths_exist,
    modules::no_import_cycles,
    names::a_system_has_its_parts,
    names::a_file_is_named_after_what_it_holds,
    plain_words::words_are_plain,
    plain_words::terms_are_standard,
    purity::protocols_do_no_io,
    remarks::each_remark_has_a_test,
    remarks::each_remark_is_in_the_manual,
    sizes::files_are_small,
    descriptions::a_folder_has_a_description,
    words::no_open_tasks,
    words::code_uses_allowed_items,
    words::the_project_speaks_of_itself_alone,
];

/// A place that breaks a rule, and what to do about it.
#[derive(Debug, PartialEq, Eq)]
struct Violation {
    path: String,
    /// Counted from 1; 0 means the whole file.
    line: usize,
    what: String,
    remedy: &'static str,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path)?;
        if self.line > 0 {
            write!(f, ":{}", self.line)?;
        }
        write!(f, ": {}\n    {}", self.what, self.remedy)
    }
}

impl Tidy {
    pub(crate) fn run(&self) -> Result<(), String> {
        check()
    }
}

/// Applies every rule to the files of the workspace.
pub(crate) fn check() -> Result<(), String> {
    let tree = Tree::read(root()).map_err(|error| format!("the workspace cannot be read: {error}"))?;
    for file in tree.files().filter(|file| sizes::is_long(file)) {
        println!("long file: {} has {} lines", file.path, file.lines());
    }
    let violations: Vec<_> = RULES.iter().flat_map(|rule| rule(&tree)).collect();
    if violations.is_empty() {
        return Ok(());
    }
    let listed: Vec<_> = violations.iter().map(Violation::to_string).collect();
    Err(format!("{}\n\n{} violations", listed.join("\n"), listed.len()))
}

impl File {
    /// Returns a violation in the given line, counted from 1, or in the whole file.
    fn violation(&self, line: usize, what: impl Into<String>, remedy: &'static str) -> Violation {
        Violation { path: self.path.clone(), line, what: what.into(), remedy }
    }
}

/// Returns the places that break a rule in a tree of these files, as `path:line`.
#[cfg(test)]
fn caught(rule: fn(&Tree) -> Vec<Violation>, files: &[(&str, &str)]) -> Vec<String> {
    let tree = Tree::of(files);
    rule(&tree).iter().map(|violation| format!("{}:{}", violation.path, violation.line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_workspace_is_tidy() {
        if let Err(violations) = check() {
            panic!("{violations}");
        }
    }

    #[test]
    fn an_violation_names_its_place_and_its_remedy() {
        let file = File { path: "a.rs".to_owned(), text: String::new() };
        assert_eq!(file.violation(3, "too long", "split it").to_string(), "a.rs:3: too long\n    split it");
        assert_eq!(file.violation(0, "too long", "split it").to_string(), "a.rs: too long\n    split it");
    }
}
