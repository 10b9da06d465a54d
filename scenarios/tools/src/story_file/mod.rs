//! Stories of executables, which need no Rust: TOML files.
//!
//! The name of a file's story is its path, so workers, findings and campaigns refer to it as to any other story.
//! `schema` parses the file, `services` adds its Compose file and images, `setup` validates it, `member` finds its programs
//! and files, `run` has the phases, and `operations` records what the clients print.

pub(crate) mod base;
mod faults;
mod hashes;
mod member;
mod operations;
mod placeholders;
mod run;
mod schema;
mod services;
mod setup;

use std::collections::BTreeMap;
use std::sync::{OnceLock, PoisonError};

use stormglass_harness::Story;
use stormglass_harness::internal::{Hashes, Unit, printable};
use stormglass_sim::process;

use setup::Setup;

/// A story file that was read. It lives as long as the process, like the stories that are compiled in.
struct Loaded {
    setup: &'static Setup,
    story: Story,
    hashes: OnceLock<Hashes>,
}

/// Reads a story file, once in each process.
fn load(name: &str) -> Result<&'static Loaded, String> {
    #[expect(clippy::disallowed_types, reason = "files are read outside every world")]
    static LOADED: std::sync::Mutex<BTreeMap<String, &Loaded>> = std::sync::Mutex::new(BTreeMap::new());
    let name = name.strip_prefix("./").unwrap_or(name);
    let mut all = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(loaded) = all.get(name) {
        return Ok(loaded);
    }
    let setup = Box::leak(Box::new(Setup::read(name).map_err(|error| printable(&error))?));
    let loaded = Loaded { setup, story: run::story(setup, &Unit::default()), hashes: OnceLock::new() };
    Ok(all.entry(name.to_owned()).or_insert(Box::leak(Box::new(loaded))))
}

/// Returns the story of a file.
///
/// # Errors
/// If the file is not valid, one of its programs is missing, or this machine cannot run executables.
pub(crate) fn story(name: &str) -> Result<&'static Story, String> {
    let loaded = load(name)?;
    process::check_tracing()?;
    // Before the runs, during which a program may be built again.
    hashes(name);
    Ok(&loaded.story)
}

/// Returns the hashes of the programs and files of a story.
pub(crate) fn hashes(name: &str) -> Option<&'static Hashes> {
    let loaded = load(name).ok()?;
    Some(loaded.hashes.get_or_init(|| hashes::of(loaded.setup)))
}

/// Returns the story that a worker runs for a unit.
pub(crate) fn story_of(unit: &Unit) -> Result<Story, String> {
    Ok(run::story(load(&unit.story)?.setup, unit))
}
