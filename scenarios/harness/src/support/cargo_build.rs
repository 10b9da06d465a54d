//! Finds the cargo options, such as `--features`, with which this program was built. Commands that we print, such as
//! `replay`, must repeat them: a story may exist only with a feature, and
//! the preemption points of a seed depend on how the program was optimised.
//!
//! Cargo tells a program neither its features nor its profile. They are in the *fingerprint*, the record from which
//! cargo decides whether to build it again, so it does not matter whether cargo, nextest or the user has started it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde::Deserialize;

/// What is known about the build of a program.
#[derive(Default)]
pub(crate) struct CargoBuild {
    /// The name of its package, if a command in the root of the workspace would not select that alone.
    pub(crate) package: Option<String>,
    /// The options for its profile, target and features, each after a space.
    pub(crate) options: String,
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
    pub(crate) fn of_this_program() -> Self {
        // Without a fingerprint, as in an archive of nextest, the profile can only be guessed.
        let guess = || Self {
            options: if cfg!(debug_assertions) { "" } else { " --release" }.to_owned(),
            ..Self::default()
        };
        env::current_exe().ok().and_then(|program| Self::of(&program)).unwrap_or_else(guess)
    }

    /// Returns `-p` if it is needed, and the other options.
    pub(crate) fn all_options(&self) -> String {
        self.package.iter().map(|name| format!(" -p {name}")).collect::<String>() + &self.options
    }

    fn of(program: &Path) -> Option<Self> {
        // A program is compiled as `[TARGET/]PROFILE/deps/NAME-HASH`, and has `PROFILE/.fingerprint/PACKAGE-HASH`.
        let profile =
            program.ancestors().skip(1).take(2).find(|folder| folder.join(".fingerprint").is_dir())?;
        let suffix = format!("-{}", build_hash(program, profile)?);
        let folder = entries(&profile.join(".fingerprint")).find(|folder| name(folder).ends_with(&suffix))?;
        let package = name(&folder).strip_suffix(&suffix)?;
        let file = entries(&folder).find(|file| file.extension().is_some_and(|ending| ending == "json"))?;
        let fingerprint: Fingerprint = serde_json::from_slice(&fs::read(file).ok()?).ok()?;

        // A program that another package's test has started inherits the variables of that package.
        let is_described = env::var("CARGO_PKG_NAME").is_ok_and(|name| name == package);
        let source = env::var_os("CARGO_MANIFEST_DIR").filter(|_| is_described).map(PathBuf::from);
        let manifest = source.iter().flat_map(|source| fs::read_to_string(source.join("Cargo.toml")));
        let manifest: String = manifest.collect();
        let is_root = source.is_none_or(|source| source.join("Cargo.lock").exists());

        let mut options = match name(profile) {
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
        Some(Self { package: needs_package.then(|| package.to_owned()), options })
    }
}

/// Returns the hash by which cargo tells the builds of a program apart.
fn build_hash(program: &Path, profile: &Path) -> Option<String> {
    let hash = |file: &Path| {
        let (_, hash) = file.file_stem()?.to_str()?.rsplit_once('-')?;
        (hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())).then(|| hash.to_owned())
    };
    // `cargo run` starts a link or a copy, whose name lacks the hash.
    let stamp = |file: &Path| fs::metadata(file).ok().map(|file| (file.len(), file.modified().ok()));
    hash(program).or_else(|| {
        let (own, prefix) = (stamp(program), program.file_stem()?.to_str()?.replace('-', "_"));
        let built = ["deps", "examples"].into_iter().flat_map(|folder| entries(&profile.join(folder)));
        built
            .filter(|file| name(file).starts_with(&prefix) && stamp(file) == own)
            .find_map(|file| hash(&file))
    })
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
    fn the_profile_and_the_target_follow_from_the_folder() {
        let target = tempfile::tempdir().unwrap();
        for (folder, kind, expected) in [
            ("debug", 0, " --features sim"),
            ("release", 0, " --release --features sim"),
            ("some-triple/fast", 7, " --profile fast --target some-triple --features sim"),
        ] {
            let profile = target.path().join(folder);
            let record = profile.join(".fingerprint/my-db-0123456789abcdef");
            fs::create_dir_all(&record).unwrap();
            fs::create_dir(profile.join("deps")).unwrap();
            let list = r#"["sim"]"#;
            let json =
                serde_json::json!({ "features": list, "declared_features": list, "compile_kind": kind });
            fs::write(record.join("bin-my-db.json"), json.to_string()).unwrap();
            let [built, linked] = ["deps/my_db-0123456789abcdef", "my-db"].map(|path| profile.join(path));
            fs::write(&built, "").unwrap();
            fs::hard_link(&built, &linked).unwrap();
            for program in [built, linked] {
                assert_eq!(CargoBuild::of(&program).unwrap().all_options(), expected);
            }
        }
    }

    /// This notices when cargo changes its files.
    #[test]
    fn the_fingerprint_of_this_test_is_found() {
        let program = env::current_exe().unwrap();
        // A test that was built for another platform may have been copied there.
        if program.ancestors().any(|folder| folder.join(".cargo-lock").exists()) {
            assert!(CargoBuild::of(&program).is_some());
        }
    }
}
