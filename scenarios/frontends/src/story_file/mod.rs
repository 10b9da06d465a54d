//! Stories of executables, which need no Rust: TOML files.
//!
//! The name of a file's story is its path, so workers, findings and campaigns refer to it as to any other story.
//! `schema` parses the file, `services` adds its Compose file and images, `setup` validates it, `member` finds its programs
//! and files, `run` has the phases, and `operations` records what the clients print.

mod endpoint;
mod failover;
mod faults;
mod hashes;
mod invariants;
mod member;
mod membership;
mod mentions;
mod messages;
mod operations;
mod placeholders;
mod record;
mod replicas;
mod run;
mod schema;
mod services;
mod settings;
mod setup;
mod spelling;
mod templates;
mod timing;

use std::collections::BTreeMap;
use std::sync::{OnceLock, PoisonError};

use stormglass_harness::Story;
use stormglass_harness::internal::{Hashes, Recipe, RunRequest, printable, recording};
use stormglass_sim::{inputs, process};

pub(crate) use record::Record;
pub(crate) use services::describe_compose;
use setup::Setup;

/// A story file that was read. It lives as long as the process, like the stories that are compiled in.
struct Loaded {
    setup: &'static Setup,
    story: Story,
    hashes: OnceLock<Hashes>,
    is_recorded: bool,
}

/// Reads a story file, once in each process, and again from a recording.
fn load(name: &str) -> Result<&'static Loaded, String> {
    #[expect(clippy::disallowed_types, reason = "files are read outside every world")]
    static LOADED: std::sync::Mutex<BTreeMap<String, &Loaded>> = std::sync::Mutex::new(BTreeMap::new());
    let name = name.strip_prefix("./").unwrap_or(name);
    let mut all = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    let is_recorded = inputs::has_recording();
    if let Some(loaded) = all.get(name).filter(|loaded| loaded.is_recorded == is_recorded) {
        return Ok(loaded);
    }
    let setup = Box::leak(Box::new(Setup::read(name).map_err(|error| printable(&error))?));
    let loaded = Loaded {
        setup,
        story: run::story(setup, &Recipe::of_seed(name, 0, None).request()),
        hashes: OnceLock::new(),
        is_recorded,
    };
    let loaded = &*Box::leak(Box::new(loaded));
    all.insert(name.to_owned(), loaded);
    Ok(loaded)
}

/// Loads the story file `name` and returns the story that it defines.
///
/// # Errors
/// If the file is not valid, one of its programs is missing, or the host cannot run executables.
pub(crate) fn story(name: &str) -> Result<&'static Story, String> {
    // First, because another platform would fail to find the programs, which is not the reason.
    process::check_tracing()?;
    let loaded = load(name)?;
    // Before the runs, during which a program may be built again.
    hashes(name);
    Ok(&loaded.story)
}

/// Returns the hashes of the programs and files of a story.
pub(crate) fn hashes(name: &str) -> Option<&'static Hashes> {
    let loaded = load(name).ok()?;
    Some(loaded.hashes.get_or_init(|| hashes::of(loaded.setup)))
}

/// Returns the keys of those [`hashes`] that are of programs of the system's packages.
pub(crate) fn installed(name: &str) -> Vec<String> {
    let members = load(name).into_iter().flat_map(|it| it.setup.nodes.iter().chain(&it.setup.clients));
    let commands = members.flat_map(|member| member.all_commands());
    let installed = commands.filter(|it| it.executable.as_deref().is_some_and(recording::is_installed));
    installed.map(|command| format!("program {}", command.name)).collect()
}

/// Returns the name of a node or client that runs in a container image, if a story has one.
pub(crate) fn first_with_image(name: &str) -> Option<&'static str> {
    let setup = load(name).ok()?.setup;
    setup.nodes.iter().chain(&setup.clients).find(|it| it.base.is_some()).map(|it| it.host.name.as_str())
}

/// Returns whether a story has a host name that can move between nodes.
pub(crate) fn has_failover(name: &str) -> bool {
    load(name).is_ok_and(|it| it.setup.nodes.iter().any(|node| node.failover.is_some()))
}

/// Fails if a story cannot be part of a bundle.
pub(crate) fn check_self_contained(name: &str) -> Result<(), String> {
    match load(name).is_ok_and(|it| it.setup.check.as_ref().is_some_and(|check| check.has_program())) {
        true => Err(format!("{name}: {}", setup::NOT_IN_BUNDLE)),
        false => Ok(()),
    }
}

/// Returns the story that a worker runs for a unit.
pub(crate) fn story_of(request: &RunRequest) -> Result<Story, String> {
    Ok(run::story(load(&request.recipe.story)?.setup, request))
}
