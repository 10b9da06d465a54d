//! Records the files and other inputs that a story file's runs take from the host, so that findings replay elsewhere.
//!
//! ```text
//! command, workers, forks ──► journal ──► save ──► stormglass-inputs/ ──► replay_with ──► command, workers, forks
//! ```
//! The *journal* is a temporary file that lists each `Query` of the runs, such as for a file's content, with the host's
//! `Answer`. A *recording* is a saved copy of these inputs, and its *manifest* lists them. Those that may be secret
//! are saved in the user's cache instead ([`privacy`]), and their values are masked ([`masking`]). A command has one journal
//! and replays at most one recording. It passes both to its workers, where [`stormglass_sim::inputs`] uses them.

pub mod changes;
mod masking;
mod privacy;
mod settings;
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

use self::masking::DeclaredFiles;
use self::privacy::Privacy;
pub use self::store::InputStore;
pub use self::store::{FOLDER, Manifest, is_hash};
pub use self::trust::TrustedStories;
use crate::support::claims::{FileRole, claim};
use crate::support::{os, print_note, printable};

/// The environment variables that give a worker the paths of the journal and of the manifest to replay.
const JOURNAL: &str = "STORMGLASS_WORKER_JOURNAL";
const MANIFEST: &str = "STORMGLASS_WORKER_MANIFEST";

/// The environment variable with the path of the only story file that may run commands on the host; empty for none.
const TRUSTED: &str = "STORMGLASS_WORKER_TRUSTED";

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
    /// Whether each file is private. This is decided once, because it may take a call of git.
    is_private: BTreeMap<Query, bool>,
    declared: DeclaredFiles,
    /// The private inputs that the user has been told about.
    announced: BTreeSet<String>,
    is_quiet: bool,
    /// The hashes of the contents that are not stored with findings.
    withheld_hashes: BTreeSet<String>,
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

    fn declare_secrets(&mut self) {
        if let Some(journal) = &self.journal {
            self.declared.update(journal, self.replayed.as_ref());
        }
    }

    /// Notes the hashes of the files that are not public, and drops the values that are such hashes.
    fn withhold_hashes(
        &mut self,
        public: &mut BTreeMap<Query, Answer>,
        private: &BTreeMap<Query, Option<Answer>>,
    ) {
        let hash_of = |answer: &Answer| {
            if let Answer::Stored { hash, .. } = answer { Some(hash.clone()) } else { None }
        };
        let shared: BTreeSet<String> = public.values().filter_map(hash_of).collect();
        let loaded = inputs::kept_hashes().into_iter().map(|hash| format!("{hash:016x}"));
        let all = private.values().flatten().filter_map(hash_of).chain(loaded);
        self.withheld_hashes = all.filter(|hash| !shared.contains(hash)).collect();
        public
            .retain(|_, answer| !matches!(answer, Answer::Text(text) if self.withheld_hashes.contains(text)));
    }

    /// Says, once for each private input, that it is not stored with the finding.
    fn announce<'a>(&mut self, private: impl Iterator<Item = &'a Query>, kept_in: &io::Result<InputStore>) {
        let names = private.map(|query| &query.name).filter(|name| self.announced.insert((*name).clone()));
        let Some(names) = changes::listed(names).filter(|_| !self.is_quiet) else { return };
        print_note(match kept_in {
            Ok(_) => format!(
                "these inputs may be private, so only your cache has them, and `bundle` packs them: {names}"
            ),
            Err(why) => {
                printable(&format!("these inputs may be private, and are not recorded ({why}): {names}"))
            }
        });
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

/// Makes the next reads of this process belong to a story.
pub fn read_for(story: &str) {
    let mut state = state();
    if state.journal.is_none() {
        // Runs need no journal. `save` reports that it is missing.
        _ = state.start(None);
    }
    state.declared.watch(journal_key(story));
    inputs::read_for(Some(journal_key(story)));
}

/// Declares the values in the private files that runs have read so far as secrets. Call it before masking their output.
pub fn declare_secrets() {
    state().declare_secrets();
}

/// Makes the command and its later workers use a recording. `unpacked` is kept until [`end`].
pub fn replay_with(manifest: Manifest, unpacked: Option<TempDir>) -> io::Result<()> {
    let mut state = state();
    state.unpacked = unpacked;
    state.start(Some(manifest))
}

/// Calls `work`, whose workers read their inputs from a recording, and note them in a journal of their own.
pub fn with_recorded<T>(manifest: Manifest, work: impl FnOnce() -> T) -> io::Result<T> {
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
pub fn with_trust<T>(trust: TrustedStories, work: impl FnOnce() -> T) -> T {
    let own = std::mem::replace(&mut state().trust, trust);
    let result = work();
    set_trust(own);
    result
}

pub fn set_trust(trust: TrustedStories) {
    state().trust = trust;
}

/// Returns whether the story file with this text, in this folder, may run commands outside of the simulation.
pub fn may_run_on_host(text: &[u8], folder: &Path) -> bool {
    state().trust.covers(text, folder)
}

/// Stops the notes about private inputs, for a command that saves a finding only for its own use.
pub fn keep_quiet() {
    state().is_quiet = true;
}

/// Returns whether this is the hash of a file that [`save`] has left out, because it is private or was not opened.
pub fn is_withheld(hash: &str) -> bool {
    state().withheld_hashes.contains(hash)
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
pub fn pass_to(worker: &mut Command) {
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
pub fn join() -> io::Result<()> {
    if let Some(story) = std::env::var_os(TRUSTED) {
        let trust =
            if story.is_empty() { TrustedStories::Nothing } else { TrustedStories::Local(story.into()) };
        set_trust(trust);
    }
    let Some(journal) = std::env::var_os(JOURNAL) else { return Ok(()) };
    let manifest = std::env::var_os(MANIFEST).map(|path| Manifest::read(Path::new(&path))).transpose()?;
    inputs::start(Path::new(&journal), manifest.as_ref().map(Manifest::recording));
    let mut state = state();
    state.journal = Some(File::open(journal)?);
    state.replayed = manifest;
    Ok(())
}

/// Returns whether the runs of a story have read anything that may be private, which their traces may then show.
pub fn has_private(story: &str) -> bool {
    let state = state();
    if let Some(withheld) = state.replayed.as_ref().and_then(|manifest| manifest.withheld.as_ref()) {
        return !withheld.is_empty();
    }
    let noted = Vec::from_iter(inputs::noted(journal_key(story)));
    let files =
        || noted.iter().filter(|(query, _)| query.kind == Kind::Content).map(|(query, _)| query.path());
    let mut privacy = Privacy::new(story, files());
    noted.iter().any(|(query, it)| Privacy::is_private_value(query, &it.answer))
        || files().any(|path| !privacy.may_share(&path, &path))
}

/// Stores what the runs of a story have read so far. Returns the hash of the manifest.
pub fn save(story: &str, store: &InputStore) -> io::Result<String> {
    let mut state = state();
    if state.journal.is_none() {
        return Err(io::Error::other("no temporary file can be created; set TMPDIR"));
    }
    if inputs::has_gaps() {
        return Err(io::Error::other("a temporary file could not be written; free some space or set TMPDIR"));
    }
    store.create()?;
    // A program may have looked up a secret as the name of a file.
    state.declare_secrets();
    // A run that replays a recording has read from that, so the new recording begins as its copy.
    let replayed = state.replayed.clone();
    let mut answers = replayed.as_ref().map(|manifest| manifest.answers.clone()).unwrap_or_default();
    answers.extend(inputs::noted(journal_key(story)).into_iter().map(|(query, noted)| (query, noted.answer)));
    let files = answers.keys().filter(|query| query.kind == Kind::Content);
    let mut privacy = Privacy::new(story, files.map(Query::path));
    let unnamed = privacy.with_secret_names(&answers, replayed.as_ref().map(|manifest| &manifest.shared));
    let cache = std::cell::LazyCell::new(InputStore::private);
    let (mut public, mut private) = (BTreeMap::new(), BTreeMap::new());
    for (query, answer) in answers {
        let (is_private, answer) = match (answer, &replayed) {
            (Answer::Stored { hash, size }, Some(manifest)) => {
                let copy = manifest.path_of(&hash);
                let is_private = match &manifest.withheld {
                    Some(withheld) => withheld.contains(&query) || unnamed.contains(&query),
                    None => !privacy.may_share(&query.path(), &copy),
                };
                let target = if is_private { cache.as_ref().ok() } else { Some(store) };
                if let Some(target) = target.filter(|target| target.path(&hash) != copy) {
                    target.add(&File::open(copy)?)?;
                }
                (is_private, target.map(|_| Answer::Stored { hash, size }))
            }
            // For a file that was read, the journal has only the metadata, so its content is copied now.
            (Answer::Metadata(version), _) if query.kind == Kind::Content => {
                let judge = || !privacy.may_share(&query.path(), &query.path());
                let is_private = *state.is_private.entry(query.clone()).or_insert_with(judge);
                let target = if is_private { cache.as_ref().ok() } else { Some(store) };
                (is_private, target.and_then(|target| state.copy(target, &query, version)))
            }
            (answer, _) => (Privacy::is_private_value(&query, &answer), Some(answer)),
        };
        if is_private || unnamed.contains(&query) {
            private.insert(query, answer);
        } else {
            public.extend(answer.map(|answer| (query, answer)));
        }
    }
    state.withhold_hashes(&mut public, &private);
    if !private.is_empty() {
        state.announce(private.keys().filter(|query| !unnamed.contains(query)), &cache);
    }
    store.add_manifest(public, private, &unnamed)
}
