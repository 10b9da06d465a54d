//! Numbers the mutants of all crates. Numbers depend only on the source, so mutants that do not compile have
//! one too.

use std::path::{Path, PathBuf};

use proc_macro2::TokenStream;
use serde::Serialize;

use crate::diff;
use crate::finder;
use crate::list::List;
use crate::modules;
use crate::place::{Change, Kind, Place, apply};
use crate::workspace::{Package, Workspace};

/// The highest number that the switch in `stormglass_sim::mutant` accepts.
const HIGHEST: u32 = (1 << 16) - 1;

/// A package whose code is changed.
pub(crate) struct Crate {
    pub(crate) package: Package,
    pub(crate) files: Vec<Source>,
}

/// A source file with its mutation sites.
pub(crate) struct Source {
    pub(crate) file: PathBuf,
    /// The path in the workspace, with slashes.
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) places: Vec<Numbered>,
}

/// A site, with the number and code of each of its mutants.
pub(crate) struct Numbered {
    pub(crate) place: Place,
    pub(crate) changes: Vec<(u32, Change, String)>,
}

/// A mutant as the catalogue describes it.
#[derive(Serialize)]
pub(crate) struct Mutant {
    pub(crate) number: u32,
    pub(crate) file: String,
    pub(crate) line: usize,
    /// The folder of its crate in the workspace, if that is a subcrate.
    #[serde(skip_serializing_if = "Option::is_none")]
    subcrate: Option<PathBuf>,
    pub(crate) function: String,
    pub(crate) operator: &'static str,
    pub(crate) removed: Vec<String>,
    added: Vec<String>,
    /// Why the mutant is accepted, if it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    accepted: Option<String>,
}

/// Reads the packages, and numbers their changes from 1.
pub(crate) fn read(workspace: &Workspace, packages: &[Package]) -> Result<Vec<Crate>, String> {
    let mut next = 1;
    let mut crates = Vec::new();
    for package in packages {
        let settings = package.settings();
        let mut files = Vec::new();
        let mut list = List::read(package.folder())?;
        for mut module in modules::read(package.source()?)? {
            module.path.splice(..0, package.module_name());
            let places = list.apply(&module, |listed| finder::places(&module, &settings, listed))?;
            let places = places.into_iter().map(|place| number(&module.text, place, &mut next)).collect();
            let name = module
                .file
                .strip_prefix(workspace.root())
                .unwrap_or(&module.file)
                .to_string_lossy()
                .into_owned();
            files.push(Source { file: module.file, name, text: module.text, places });
        }
        list.finish()?;
        crates.push(Crate { package: package.clone(), files });
    }
    match next {
        1 => Err("there is nothing to change in these packages".to_owned()),
        _ if next > HIGHEST => {
            Err(format!("the packages have {next} places to change, more than {HIGHEST}; name fewer"))
        }
        _ => Ok(crates),
    }
}

/// Keeps only the sites in these files and folders; all, if none are given.
///
/// # Errors
/// If there is nothing to change in one of them.
pub(crate) fn restrict(crates: &mut [Crate], paths: &[PathBuf]) -> Result<(), String> {
    let mut files: Vec<&mut Source> = crates.iter_mut().flat_map(|of| &mut of.files).collect();
    let is_in = |file: &Source, path: &PathBuf| Path::new(&file.name).starts_with(path);
    if let Some(path) =
        paths.iter().find(|path| !files.iter().any(|file| is_in(file, path) && !file.places.is_empty()))
    {
        let example = files.first().map_or("", |file| &file.name);
        return Err(format!(
            "there is nothing to change in {}; paths begin in the folder of the workspace, as {example}",
            path.display()
        ));
    }
    for file in &mut files {
        if !paths.is_empty() && !paths.iter().any(|path| is_in(file, path)) {
            file.places.clear();
        }
    }
    Ok(())
}

fn number(text: &str, place: Place, next: &mut u32) -> Numbered {
    let mut changes = Vec::new();
    if place.kind != Kind::Always {
        for change in &place.changes {
            if let Some(code) = one_line(&apply(text, place.range.clone(), &change.edits)) {
                changes.push((*next, change.clone(), code));
                *next += 1;
            }
        }
    }
    Numbered { place, changes }
}

/// Returns the code on one line and without comments, to keep the file's line numbers. `None` if it contains
/// a multi-line string.
fn one_line(code: &str) -> Option<String> {
    let line = code.parse::<TokenStream>().ok()?.to_string();
    (!line.contains('\n')).then_some(line)
}

impl Crate {
    /// Returns the descriptions of its mutants.
    pub(crate) fn mutants(&self) -> impl Iterator<Item = Mutant> {
        self.files.iter().flat_map(|source| {
            let described = |place: &Numbered| {
                let describe = |(number, change, _): &(u32, Change, String)| {
                    let subcrate = self.package.subcrate.clone();
                    Mutant { subcrate, ..source.describe(*number, &place.place, change) }
                };
                place.changes.iter().map(describe).collect::<Vec<_>>()
            };
            source.places.iter().flat_map(described)
        })
    }
}

impl Source {
    fn describe(&self, number: u32, place: &Place, change: &Change) -> Mutant {
        let lines = diff::lines(&self.text, place.range.clone(), &change.edits);
        Mutant {
            number,
            file: self.name.clone(),
            line: lines.first,
            subcrate: None,
            function: place.function.clone(),
            operator: change.operator,
            removed: lines.removed,
            added: lines.added,
            accepted: place.reason(change).map(str::to_owned),
        }
    }
}

impl Mutant {
    /// Returns an identity of the mutant that survives changes of other code.
    pub(crate) fn identity(&self) -> String {
        [&[self.file.clone(), self.function.clone()], &self.removed[..], &["→".to_owned()], &self.added]
            .concat()
            .join("\n")
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    impl Mutant {
        /// Returns a mutant on a line of a fixed file.
        pub(crate) fn at(number: u32, line: usize, operator: &'static str) -> Mutant {
            let (file, function) = ("a.rs".to_owned(), "f".to_owned());
            Mutant {
                number,
                file,
                line,
                subcrate: None,
                function,
                operator,
                removed: Vec::new(),
                added: Vec::new(),
                accepted: None,
            }
        }
    }

    /// Returns a file with this text, as if it were the root of a crate.
    pub(crate) fn source(text: &str) -> Source {
        source_with(text, &crate::workspace::Settings::default())
    }

    fn source_with(text: &str, settings: &crate::workspace::Settings) -> Source {
        let (file, syntax) = (PathBuf::from("src/lib.rs"), syn::parse_str(text).unwrap());
        let module = modules::Module { path: Vec::new(), file: file.clone(), text: text.to_owned(), syntax };
        let mut next = 1;
        let places = finder::places(&module, settings, &[]).unwrap();
        let places = places.into_iter().map(|place| number(text, place, &mut next)).collect();
        Source { file, name: "src/lib.rs".to_owned(), text: text.to_owned(), places }
    }

    #[test]
    fn a_mutant_is_described_by_its_lines() {
        let source = source(
            "impl Store {\n    fn put(&mut self) {\n        // mutants: only a hint\n        self.sync();\n    }\n}",
        );
        let place = &source.places[0];
        let mutant = source.describe(1, &place.place, &place.changes[0].1);
        assert_eq!(
            (mutant.line, mutant.function.as_str(), mutant.operator),
            (4, "Store::put", "call left out")
        );
        assert_eq!((mutant.removed, mutant.added), (vec!["self.sync();".to_owned()], vec![]));
        assert_eq!(mutant.accepted.as_deref(), Some("only a hint"));
    }

    #[test]
    fn a_condition_that_only_a_test_can_meet_is_not_changed() {
        let mut settings = crate::workspace::Settings::default();
        settings.ignore = vec!["probe".to_owned()];
        let count = |text| source_with(text, &settings).places.len();
        assert_eq!(count("fn f() { if a < b && probe.is_on() { c = d } }"), 1, "the assignment");
        assert_eq!(count("fn f() { if a < b && !probe.is_on() { c = d } }"), 2);
    }

    #[test]
    fn only_the_chosen_paths_are_changed() {
        let file = |name: &str| Source { name: name.to_owned(), ..source("fn f() { g(); }") };
        let package: Package =
            serde_json::from_str(r#"{"name": "kv", "manifest_path": "kv/Cargo.toml", "targets": []}"#)
                .unwrap();
        let mut crates = [Crate { package, files: vec![file("kv/src/lib.rs"), file("kv/src/log/mod.rs")] }];
        let count = |crates: &[Crate]| crates[0].mutants().count();
        restrict(&mut crates, &[]).unwrap();
        assert_eq!(count(&crates), 2);
        assert!(restrict(&mut crates, &["src/log".into()]).is_err());
        restrict(&mut crates, &["kv/src/log".into()]).unwrap();
        assert_eq!((count(&crates), crates[0].files[0].places.len()), (1, 0));
    }
}
