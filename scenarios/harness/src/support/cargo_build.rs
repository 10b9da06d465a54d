//! Finds the cargo options, such as `--features`, with which this program was built. Commands that we print, such as
//! `replay`, must repeat them: a story may exist only with a feature, and
//! the preemption points of a seed depend on how the program was optimised.
//!
//! Cargo has no variable that tells a program its features or its profile, and no command that does so without building.
//! They are in the *fingerprint*, the record from which cargo decides whether to build it again. That is private to cargo,
//! so only this file knows where it is, and callers must work without it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use serde::Deserialize;

/// What is known about the build of a program.
#[derive(Default)]
pub(crate) struct CargoBuild {
    /// The name of its package, if a command in the root of the workspace would not select that alone.
    pub(crate) package: Option<String>,
    /// The options for its profile, target and features, each after a space.
    pub(crate) options: String,
    /// The folder of its profile, such as `target/debug`.
    pub(crate) folder: PathBuf,
}

#[derive(Deserialize)]
struct Fingerprint {
    /// The enabled features of the package, and all that it has. Both are lists in JSON.
    features: String,
    declared_features: String,
    /// This is 0 unless the build had a `--target`.
    compile_kind: u64,
}

impl CargoBuild {
    /// Returns `None` without a fingerprint, as in an archive of nextest.
    pub(crate) fn of_this_program() -> Option<Self> {
        Self::of(&env::current_exe().ok()?)
    }

    /// Returns `-p` if it is needed, and the other options.
    pub(crate) fn all_options(&self) -> String {
        self.package.iter().map(|name| format!(" -p {name}")).collect::<String>() + &self.options
    }

    fn of(program: &Path) -> Option<Self> {
        let FingerprintPlace { profile, package, folder } = FingerprintPlace::of(program)?;
        let file = entries(&folder).find(|file| file.extension().is_some_and(|ending| ending == "json"))?;
        let fingerprint: Fingerprint = serde_json::from_slice(&fs::read(file).ok()?).ok()?;

        // A program that another package's test has started inherits the variables of that package.
        let is_described = env::var("CARGO_PKG_NAME").is_ok_and(|name| name == package);
        let source = env::var_os("CARGO_MANIFEST_DIR").filter(|_| is_described).map(PathBuf::from);
        let manifest = source.iter().flat_map(|source| fs::read_to_string(source.join("Cargo.toml")));
        let manifest: String = manifest.collect();
        let is_root = source.is_none_or(|source| source.join("Cargo.lock").exists());

        let mut options = match name(&profile) {
            "debug" => String::new(),
            "release" => " --release".to_owned(),
            other => format!(" --profile {other}"),
        };
        if fingerprint.compile_kind != 0 {
            options += &format!(" --target {}", name(profile.parent()?));
        }
        let list = |text| serde_json::from_str::<Vec<String>>(text).ok();
        let (enabled, declared) = (list(&fingerprint.features)?, list(&fingerprint.declared_features)?);
        options += &feature_options(&enabled, &declared, &manifest);
        let needs_package = !is_root || manifest.contains("default-members");
        Some(Self { package: needs_package.then_some(package), options, folder: profile })
    }
}

/// The place of a program's fingerprint.
struct FingerprintPlace {
    /// The folder `[TARGET/]PROFILE`.
    profile: PathBuf,
    package: String,
    folder: PathBuf,
}

impl FingerprintPlace {
    fn of(program: &Path) -> Option<FingerprintPlace> {
        let of_built = |file: &Path| Self::in_own_folder(file).or_else(|| Self::in_shared_folder(file));
        of_built(program).or_else(|| of_built(&original_of(program)?))
    }

    /// Since Rust 1.100, `PROFILE/build/PACKAGE/HASH` has a program in `out`, and its record in `fingerprint`.
    fn in_own_folder(program: &Path) -> Option<FingerprintPlace> {
        let unit = program.ancestors().nth(2)?;
        let folder = Some(unit.join("fingerprint")).filter(|folder| folder.is_dir())?;
        let package = name(unit.parent()?).to_owned();
        Some(FingerprintPlace { profile: unit.ancestors().nth(3)?.to_owned(), package, folder })
    }

    /// Before Rust 1.100, a program is `PROFILE/deps/NAME-HASH`, and its record `PROFILE/.fingerprint/PACKAGE-HASH`.
    fn in_shared_folder(program: &Path) -> Option<FingerprintPlace> {
        let (_, hash) = program.file_stem()?.to_str()?.rsplit_once('-')?;
        let (profile, suffix) = (program.ancestors().nth(2)?, format!("-{hash}"));
        let folder = entries(&profile.join(".fingerprint")).find(|folder| name(folder).ends_with(&suffix))?;
        let package = name(&folder).strip_suffix(&suffix)?.to_owned();
        Some(FingerprintPlace { profile: profile.to_owned(), package, folder })
    }
}

/// `cargo run` starts a link or a copy, `PROFILE/NAME` or `PROFILE/examples/NAME`. Returns the file that rustc has written.
fn original_of(program: &Path) -> Option<PathBuf> {
    let stamp = |file: &Path| fs::metadata(file).ok().map(|file| (file.len(), file.modified().ok()));
    let (own, prefix) = (stamp(program)?, program.file_stem()?.to_str()?.replace('-', "_"));
    let profile = profile_folder(program)?;
    let shared = ["deps", "examples"].into_iter().flat_map(|folder| entries(&profile.join(folder)));
    let units = entries(&profile.join("build")).flat_map(|package| entries(&package));
    let file_name = name(program).replace('-', "_");
    let mut built = shared.chain(units.map(|unit| unit.join("out").join(&file_name)));
    built.find(|file| file != program && name(file).starts_with(&prefix) && stamp(file) == Some(own))
}

/// Returns whether a program is in the folder where cargo is documented to put examples.
pub(crate) fn is_example(program: &Path) -> bool {
    program.parent().is_some_and(|folder| name(folder) == "examples")
}

/// Returns the folder of the profile, if the program is a binary or an example where cargo is documented to put it.
pub(crate) fn profile_folder(program: &Path) -> Option<&Path> {
    program.ancestors().nth(if is_example(program) { 2 } else { 1 })
}

/// Returns the target folder of the build to which this program belongs.
pub(crate) fn target_folder() -> Option<PathBuf> {
    #[derive(Deserialize)]
    struct Metadata {
        target_directory: PathBuf,
        /// Where tests are built, which may be elsewhere since Rust 1.91.
        build_directory: Option<PathBuf>,
    }
    let program = env::current_exe().ok()?;
    let of_cargo = || {
        let mut cargo = Command::new(env::var_os("CARGO")?);
        cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1"]).stdin(Stdio::null());
        let output = cargo.current_dir(env::var_os("CARGO_MANIFEST_DIR")?).output().ok()?;
        let Metadata { target_directory, build_directory } = serde_json::from_slice(&output.stdout).ok()?;
        // Cargo does not know of an option such as `--target-dir` that the build had.
        let built_in = fs::canonicalize(build_directory.as_ref().unwrap_or(&target_directory)).ok()?;
        fs::canonicalize(&program).ok()?.starts_with(built_in).then_some(target_directory)
    };
    of_cargo().or_else(|| Some(FingerprintPlace::of(&program)?.profile.parent()?.to_owned()))
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Returns the options that enable exactly these features. The `manifest` only serves to leave out the implied ones.
fn feature_options(enabled: &[String], declared: &[String], manifest: &str) -> String {
    let has_default = |features: &[String]| features.iter().any(|feature| feature == "default");
    let table = feature_table(manifest);
    let mut named: Vec<&str> = enabled.iter().map(String::as_str).collect();
    // Features may imply each other, so only one that is still named can stand for another.
    for feature in enabled {
        if named.contains(&feature.as_str()) {
            let implied = implied_by(feature, &table);
            named.retain(|other| other == feature || !implied.contains(other));
        }
    }
    named.retain(|feature| *feature != "default");
    let defaults = if has_default(declared) && !has_default(enabled) { " --no-default-features" } else { "" };
    if named.is_empty() { defaults.to_owned() } else { format!("{defaults} --features {}", named.join(",")) }
}

/// Reads what each feature lists in the section `[features]`. Other spellings of the table only make a command longer,
/// which does not justify a parser of TOML in the build of every test.
fn feature_table(manifest: &str) -> BTreeMap<&str, Vec<&str>> {
    let lines = manifest.lines().map(|line| line.split('#').next().unwrap_or(line).trim());
    let section =
        lines.skip_while(|line| *line != "[features]").skip(1).take_while(|line| !line.starts_with('['));
    let (mut table, mut feature) = (BTreeMap::<_, Vec<_>>::new(), "");
    for mut line in section {
        if let Some((key, list)) = line.split_once('=') {
            (feature, line) = (key.trim().trim_matches('"'), list);
        }
        table.entry(feature).or_default().extend(line.split('"').skip(1).step_by(2));
    }
    table
}

/// Returns the features that one enables, directly or not.
fn implied_by<'a>(feature: &'a str, table: &BTreeMap<&'a str, Vec<&'a str>>) -> BTreeSet<&'a str> {
    let (mut implied, mut open) = (BTreeSet::new(), vec![feature]);
    while let Some(next) = open.pop() {
        open.extend(table.get(next).into_iter().flatten().filter(|other| implied.insert(**other)));
    }
    implied
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_features_that_no_other_implies_are_named() {
        let manifest = "[features]\ndefault = [\n\"a\",\n# \"b\",\n]\na = [\"c\"]\nx = [\"y\"]\ny = [\"x\"]\n\
                        [package.metadata]\na = [\"b\"]";
        let list = |names: &str| names.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let options = |enabled| feature_options(&list(enabled), &list("a b c default x y"), manifest);
        assert_eq!(options("a c default"), "");
        assert_eq!(options("a b c default x y"), " --features b,x");
        assert_eq!(options("a c"), " --no-default-features --features a");
        assert_eq!(feature_options(&list("a c"), &list("a c"), ""), " --features a,c");
    }

    #[test]
    fn the_profile_and_the_target_follow_from_the_folder_in_both_layouts() {
        let layouts = [
            (".fingerprint/my-db-0123456789abcdef", "deps/my_db-0123456789abcdef", "my-db"),
            (".fingerprint/my-db-0123456789abcdef", "examples/my_db-0123456789abcdef", "examples/my-db"),
            ("build/my-db/0123/fingerprint", "build/my-db/0123/out/my_db", "my-db"),
            ("build/my-db/0123/fingerprint", "build/my-db/0123/out/my_db", "examples/my-db"),
        ];
        for (record, built, linked) in layouts {
            let target = tempfile::tempdir().unwrap();
            for (folder, kind, expected) in [
                ("debug", 0, " --features sim"),
                ("release", 0, " --release --features sim"),
                ("some-triple/fast", 7, " --profile fast --target some-triple --features sim"),
            ] {
                let profile = target.path().join(folder);
                let [record, built, linked] = [record, built, linked].map(|path| profile.join(path));
                for folder in [&record, built.parent().unwrap(), linked.parent().unwrap()] {
                    fs::create_dir_all(folder).unwrap();
                }
                let list = r#"["sim"]"#;
                let json =
                    serde_json::json!({ "features": list, "declared_features": list, "compile_kind": kind });
                fs::write(record.join("bin-my-db.json"), json.to_string()).unwrap();
                fs::write(&built, "").unwrap();
                fs::hard_link(&built, &linked).unwrap();
                for program in [built, linked] {
                    assert_eq!(CargoBuild::of(&program).unwrap().all_options(), expected, "{program:?}");
                }
            }
        }
    }

    /// This notices when cargo changes its files.
    #[test]
    fn the_fingerprint_of_this_test_is_found() {
        let program = env::current_exe().unwrap();
        // A test that was built for another platform may have been copied there.
        if program.ancestors().any(|folder| folder.join(".rustc_info.json").exists()) {
            assert!(CargoBuild::of(&program).is_some());
        }
    }
}
