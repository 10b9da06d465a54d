//! `cargo xtask api`: what the API reference of a release shows must stay.

mod crates;
mod items;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crates::Crates;

use crate::bench::target_directory;
use crate::ci::Step;
use crate::{program, root};

/// The crates that users depend on. The others are reached through their re-exports.
const CRATES: [&str; 4] = ["stormglass-sim", "stormglass-checker", "stormglass-systems", "stormglass"];

/// A rustdoc that writes JSON.
const RUSTDOC: &str = "xtask/api/rustdoc";

/// Check that every released public item still exists
#[derive(clap::Args)]
pub(crate) struct Api {
    /// Add the present public items to the lists: part of a release
    #[arg(long)]
    release: bool,
    /// Take the items from rustdoc's JSON files in this folder, such as those of another checkout
    #[arg(long, value_name = "DIR", requires = "release")]
    from: Option<PathBuf>,
}

impl Api {
    pub(crate) fn run(&self) -> Result<(), String> {
        if let Some(folder) = &self.from {
            return extend_lists(folder);
        }
        describe().run()?;
        if self.release { extend_lists(&descriptions()) } else { compare() }
    }
}

/// Returns the step in which rustdoc checks the documentation and describes the crates as JSON.  The crates of stories have no public documentation, and are left out.
pub(crate) fn describe() -> Step {
    let packages = "--workspace --exclude stormglass-stories-* --no-default-features --features stormglass-systems/all,stormglass/labs";
    Step::new(format!("doc --quiet --no-deps --lib {packages}"))
        .with("RUSTDOCFLAGS", "-D warnings -Z unstable-options --output-format json")
        .with("RUSTDOC", root().join(RUSTDOC).display().to_string())
}

/// Returns an error that names the released items that the result of [`describe`] lacks.
pub(crate) fn compare() -> Result<(), String> {
    let crates = Crates::read(&descriptions())?;
    let (mut count, mut missing) = (0, Vec::new());
    for package in CRATES {
        let released = released(package)?;
        count += released.len();
        missing.extend(released.difference(&public_items(&crates, package)?).cloned());
    }
    if missing.is_empty() {
        println!("  all {count} released public items exist");
        return Ok(());
    }
    Err(format!(
        "{}\n\n{} released public items are missing or take another number of arguments.\n\
         Restore them. If users gain from the break, add its step to the changelog and remove them from xtask/api/.",
        missing.join("\n"),
        missing.len()
    ))
}

fn extend_lists(folder: &Path) -> Result<(), String> {
    let crates = Crates::read(folder)?;
    for package in CRATES {
        let mut items = released(package)?;
        items.extend(public_items(&crates, package)?);
        program::write(&list_of(package), &items::to_text(&items))?;
        println!("{package}: {} public items", items.len());
    }
    Ok(())
}

fn descriptions() -> PathBuf {
    target_directory().join("doc")
}

fn list_of(package: &str) -> PathBuf {
    root().join("xtask/api").join(package).with_extension("txt")
}

fn released(package: &str) -> Result<BTreeSet<String>, String> {
    let list = list_of(package);
    let text = fs::read_to_string(&list).map_err(|error| format!("{}: {error}", list.display()))?;
    Ok(items::from_text(&text))
}

fn public_items(crates: &Crates, package: &str) -> Result<BTreeSet<String>, String> {
    let mut items = items::of(crates, &package.replace('-', "_"))?;
    items.retain(|item| is_stable(item));
    Ok(items)
}

/// Returns whether an item lies outside of the inner modules of a built-in system, such as `raft::protocol`.
fn is_stable(item: &str) -> bool {
    let module = item.strip_prefix("stormglass_systems::").and_then(|path| path.split("::").nth(1));
    !matches!(module, Some("protocol" | "spec" | "bugs"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Returns the items of a crate with the given source, which depends on a crate with the source [`RELEASED`].
    fn items(name: &str, source: &str) -> BTreeSet<String> {
        let folder = target_directory().join("tmp").join(name);
        fs::create_dir_all(&folder).unwrap();
        let run = |program: PathBuf, line: &str| {
            let mut command = Command::new(program);
            command.args(line.split(' ')).args(["--edition", "2024", "--cap-lints", "allow"]);
            assert!(command.current_dir(&folder).status().unwrap().success());
        };
        fs::write(folder.join("stormglass_part.rs"), RELEASED).unwrap();
        fs::write(folder.join("stormglass_lib.rs"), source).unwrap();
        run("rustc".into(), "stormglass_part.rs --crate-type lib --emit metadata");
        let json = "-Z unstable-options --output-format json --out-dir .";
        run(root().join(RUSTDOC), &format!("stormglass_part.rs {json}"));
        run(
            root().join(RUSTDOC),
            &format!("stormglass_lib.rs {json} --extern stormglass_part=libstormglass_part.rmeta"),
        );
        items::of(&Crates::read(&folder).unwrap(), "stormglass_lib")
            .unwrap()
            .iter()
            .map(|item| item.replace("stormglass_", ""))
            .collect()
    }

    const RELEASED: &str = "
        mod hidden { pub struct Old { pub field: u8 } impl Old { pub fn call(&self, _: u8) {} } }
        pub use hidden::Old;
        #[derive(Clone)] pub enum Kind { One, Two }
        pub trait Speak { fn speak(&self); }
        pub mod inner { pub use super::*; pub const SIZE: u8 = 1; }
    ";

    #[test]
    fn only_the_inner_modules_of_systems_are_unstable() {
        let paths =
            ["systems::raft::spec::Ghost", "systems::raft::server", "systems::bugs::Bugs", "sim::net::spec"];
        assert_eq!(paths.map(|path| is_stable(&format!("stormglass_{path}"))), [false, true, true, true]);
    }

    #[test]
    fn what_users_can_name_is_listed_once() {
        let found = items("released", RELEASED);
        for item in
            ["lib::Old.field", "lib::Old::call/2", "lib::Kind::Two", "lib::Kind+Clone", "lib::inner::Old"]
        {
            assert!(found.contains(item), "{item} is not in {found:#?}");
        }
        assert!(
            !found.iter().any(|item| item.contains("hidden") || item.contains("inner::inner")),
            "{found:#?}"
        );
    }

    #[test]
    fn an_alias_keeps_an_item_and_a_removed_one_is_reported() {
        let released = items("before", RELEASED);
        assert_eq!(items::from_text(&items::to_text(&released)), released);
        let renamed = RELEASED.replace("Old", "New") + "pub type Old = New;";
        assert_eq!(released.difference(&items("renamed", &renamed)).count(), 0);
        let changed =
            RELEASED.replace("Two", "Three").replace("&self, _: u8", "&self").replace("#[derive(Clone)]", "");
        let changed = items("changed", &changed);
        let missing: Vec<&String> =
            released.difference(&changed).filter(|item| !item.starts_with("lib::inner")).collect();
        assert_eq!(missing, ["lib::Kind+Clone", "lib::Kind::Two", "lib::Old::call/2"]);
    }

    #[test]
    fn items_of_another_crate_are_followed() {
        let own = items("own", &format!("pub mod part {{ {} }}", RELEASED.replace("pub use super::*;", "")));
        for (name, source) in [
            ("whole", "pub use stormglass_part as part;"),
            ("glob", "pub mod part { pub use stormglass_part::*; }"),
            (
                "alias",
                "pub mod part { pub use stormglass_part::{Kind, Speak, inner}; pub type Old = stormglass_part::Old; }",
            ),
        ] {
            let moved = items(name, source);
            assert_eq!(Vec::from_iter(own.difference(&moved)), Vec::<&String>::new(), "{source}");
        }
        assert!(own.contains("lib::part::Old::call/2"));
    }
}
