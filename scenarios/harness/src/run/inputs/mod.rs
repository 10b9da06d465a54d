//! Records the files and other inputs that a story file's runs take from the host, so that findings replay elsewhere.
//!
//! ```text
//! command, workers, forks ──► journal ──► save ──► stormglass-inputs/ ──► replay_with ──► command, workers, forks
//! ```
//! The *journal* is a temporary file that lists each `Query` of the runs, such as for a file's content, with the host's
//! `Answer`. A *recording* is a saved copy of these inputs, and its *manifest* lists them. A command has one journal and
//! replays at most one recording. It passes both to its workers, where [`stormglass_sim::inputs`] uses them.

pub(crate) mod changes;
mod store;
mod trust;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::Command;
use std::sync::{MutexGuard, PoisonError};

use stormglass_sim::inputs::{self, Answer, Kind, Metadata, Query};
use tempfile::TempDir;

pub(crate) use self::store::InputStore;
pub use self::store::{FOLDER, Manifest, is_hash};
pub(crate) use self::trust::TrustedStories;
use crate::support::claims::{FileRole, claim};
use crate::support::{os, print_note, printable};

/// The environment variables that give a worker the paths of the journal and of the manifest to replay.
const JOURNAL: &str = "STORMGLASS_WORKER_JOURNAL";
const MANIFEST: &str = "STORMGLASS_WORKER_MANIFEST";

/// The environment variable with the path of the only story file that may run commands on the host; empty for none.
const TRUSTED: &str = "STORMGLASS_WORKER_TRUSTED";

/// The prefix of the names that [`mark_variable`] records.
const VARIABLE_MARK: &str = "environment variable ";

#[derive(Default)]
struct InputState {
    /// The journal is an unnamed file, so that a killed command leaves nothing behind.
    journal: Option<File>,
    replayed: Option<Manifest>,
    /// The folder with the content of a bundle.
    unpacked: Option<TempDir>,
    /// The latest copy of each file, which later findings share.
    copies: BTreeMap<Query, CopiedFile>,
    trust: TrustedStories,
    /// Whether workers must enforce `trust`, because they load a recorded story that this process has not checked.
    workers_check_trust: bool,
    /// The environment variables about whose recording the user has been warned.
    announced: BTreeSet<String>,
}

struct CopiedFile {
    version: Metadata,
    store: InputStore,
    answer: Option<Answer>,
}

fn state() -> MutexGuard<'static, InputState> {
    #[expect(clippy::disallowed_types, reason = "commands run outside every world")]
    static STATE: std::sync::LazyLock<std::sync::Mutex<InputState>> =
        std::sync::LazyLock::new(Default::default);
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl InputState {
    fn start(&mut self, replayed: Option<Manifest>) -> io::Result<()> {
        let journal = tempfile::tempfile()?;
        inputs::start(&os::shared_path(&journal)?, replayed.as_ref().map(Manifest::recording));
        self.journal = Some(journal);
        self.replayed = replayed;
        Ok(())
    }

    /// Warns, once for each environment variable, that its value is recorded, since it may be secret.
    fn announce_variables(&mut self, answers: &BTreeMap<Query, Answer>) {
        let names = answers.iter().filter_map(|(query, answer)| match (query.kind, answer) {
            // PATH is not worth a notice, because every story that names a program reads it.
            (Kind::Variable, Answer::Text(_)) if query.name != "PATH" => Some(query.name.as_str()),
            (Kind::Value, _) => query.name.strip_prefix(VARIABLE_MARK),
            _ => None,
        });
        if let Some(names) = changes::listed(names.filter(|name| self.announced.insert((*name).to_owned()))) {
            print_note(format!(
                "the recorded inputs in {FOLDER}/ hold the values of environment variables ({names}); check them for secrets before you share the findings"
            ));
        }
    }

    /// Copies a file into the store, unless this version is already there. On error, warns and returns `None`.
    fn copy(&mut self, store: &InputStore, query: &Query, version: Metadata) -> Option<Answer> {
        if self.copies.get(query).is_none_or(|copy| copy.version != version || copy.store != *store) {
            let warn = |why: &_| print_note(printable(&format!("{} is not recorded: {why}", query.name)));
            let answer = store.add_version(query, version).inspect_err(warn).ok();
            self.copies.insert(query.clone(), CopiedFile { version, store: store.clone(), answer });
        }
        self.copies[query].answer.clone()
    }
}

pub(crate) fn journal_key(story: &str) -> &str {
    story.trim_start_matches("./")
}

/// Makes the next reads of the command belong to a story file.
pub(crate) fn read_for(story: &str) {
    let mut state = state();
    if state.journal.is_none() {
        // Runs need no journal. `save` reports that it is missing.
        _ = state.start(None);
    }
    inputs::read_for(Some(journal_key(story)));
}

/// Makes the command and its later workers use a recording. `unpacked` is kept until [`end`].
pub(crate) fn replay_with(manifest: Manifest, unpacked: Option<TempDir>) -> io::Result<()> {
    let mut state = state();
    state.unpacked = unpacked;
    state.start(Some(manifest))
}

/// Calls `work`, whose workers read their inputs from a recording, and note them in a journal of their own.
pub(crate) fn with_recorded<T>(manifest: Manifest, work: impl FnOnce() -> T) -> io::Result<T> {
    let trust = state().trust.clone();
    let recorded = InputState {
        journal: Some(tempfile::tempfile()?),
        trust,
        workers_check_trust: true,
        replayed: Some(manifest),
        ..InputState::default()
    };
    let own = std::mem::replace(&mut *state(), recorded);
    let result = work();
    *state() = own;
    Ok(result)
}

/// Returns whether the command runs the story of a bundle, which may come from anywhere.
pub fn is_of_bundle() -> bool {
    state().unpacked.is_some()
}

/// Calls `work` under another trust than the command's.
pub(crate) fn with_trust<T>(trust: TrustedStories, work: impl FnOnce() -> T) -> T {
    let own = std::mem::replace(&mut state().trust, trust);
    let result = work();
    set_trust(own);
    result
}

pub(crate) fn set_trust(trust: TrustedStories) {
    state().trust = trust;
}

/// Returns whether the story file with this text, in this folder, may run commands outside of the simulation.
pub fn may_run_on_host(text: &[u8], folder: &Path) -> bool {
    state().trust.covers(text, folder)
}

/// Records that the inputs contain the value of an environment variable, so that the user is warned about it.
pub fn mark_variable(name: &str) {
    _ = inputs::remember(&format!("{VARIABLE_MARK}{name}"), || Ok("its value is recorded".to_owned()));
}

/// Registers the files that define the loaded stories as inputs. Fails if an output would overwrite one of them.
pub(crate) fn claim_definition() -> Result<(), String> {
    inputs::kept_paths().iter().try_for_each(|path| {
        claim(path, FileRole::Input).map_err(|error| printable(&format!("{}: {error}", path.display())))
    })
}

/// Removes the temporary files of the command.
pub fn end() {
    inputs::read_for(None);
    *state() = InputState::default();
}

/// Gives a worker the journal, the recording and, if it must check that itself, the trusted story.
pub(crate) fn pass_to(worker: &mut Command) {
    let state = state();
    if let Some(Ok(path)) = state.journal.as_ref().map(os::shared_path) {
        worker.env(JOURNAL, path);
    }
    if let Some(manifest) = &state.replayed {
        worker.env(MANIFEST, manifest.path());
    }
    match &state.trust {
        TrustedStories::Local(story) if state.workers_check_trust => _ = worker.env(TRUSTED, story),
        TrustedStories::Nothing if state.workers_check_trust => _ = worker.env(TRUSTED, ""),
        _ => {}
    }
}

/// Adopts the journal, the recording and the trusted story that `pass_to` has given to this worker.
pub(crate) fn join() -> io::Result<()> {
    if let Some(story) = std::env::var_os(TRUSTED) {
        let trust =
            if story.is_empty() { TrustedStories::Nothing } else { TrustedStories::Local(story.into()) };
        set_trust(trust);
    }
    let Some(journal) = std::env::var_os(JOURNAL) else { return Ok(()) };
    let manifest = std::env::var_os(MANIFEST).map(|path| Manifest::read(Path::new(&path))).transpose()?;
    inputs::start(Path::new(&journal), manifest.as_ref().map(Manifest::recording));
    Ok(())
}

/// Stores what the runs of a story have read so far. Returns the hash of the manifest.
pub(crate) fn save(story: &str, store: &InputStore) -> io::Result<String> {
    let mut state = state();
    if state.journal.is_none() {
        return Err(io::Error::other("no temporary file can be created; set TMPDIR"));
    }
    if inputs::has_gaps() {
        return Err(io::Error::other("a temporary file could not be written; free some space or set TMPDIR"));
    }
    store.create()?;
    // A run that replays a recording has read from that, so the new recording begins as its copy.
    let mut answers = BTreeMap::new();
    if let Some(replayed) = &state.replayed {
        answers.clone_from(&replayed.answers);
        if replayed.store != *store {
            for content in replayed.contents() {
                store.add(&File::open(replayed.store.path(content.hash))?)?;
            }
        }
    }
    for (query, noted) in inputs::noted(journal_key(story)) {
        // For a file that was read, the journal has only the metadata, so its content is copied now.
        let answer = match noted.answer {
            Answer::Metadata(version) if query.kind == Kind::Content => state.copy(store, &query, version),
            answer => Some(answer),
        };
        answers.extend(answer.map(|answer| (query, answer)));
    }
    state.announce_variables(&answers);
    store.add_manifest(answers)
}
