//! Records and replays what a run of executables reads from the host. Not a stable interface.
//!
//! The simulated kernel and the front ends read host files and environment variables through these
//! functions. By default they just query the host. After [`start`], each query is first looked up
//! in the [`Recording`], if there is one. Results from the host are logged to a journal file, from
//! which a finding's recording is built.

pub(crate) mod encoding;
mod hash;
mod journal;
mod query;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::sync::atomic::{AtomicBool, Ordering};

use encoding::{from_text, to_text};
pub use hash::hash;
use journal::Journal;
pub use journal::Noted;
pub use query::{Answer, Kind, Metadata, Query};

/// The largest file that [`kept`] has.
const MAX_KEPT: usize = 16 << 20;

/// The answers of an earlier run.
#[derive(Clone, Default)]
pub struct Recording {
    pub answers: BTreeMap<Query, Answer>,
    /// The files with the contents, by their hashes.
    pub files: BTreeMap<String, PathBuf>,
}

struct State {
    recording: Option<Recording>,
    journal: Journal,
    story: String,
    kept: BTreeMap<Query, Vec<u8>>,
    /// Whether inputs are written to the journal. False during [`without_journal`].
    is_noting: bool,
}

/// Whether reads belong to a story. Otherwise they take no lock, since linked processes have copies of all statics.
static HAS_STORY: AtomicBool = AtomicBool::new(false);
#[expect(clippy::disallowed_types, reason = "one thread at a time loads or runs a story")]
static STATE: std::sync::Mutex<Option<State>> = std::sync::Mutex::new(None);

fn with_state<R>(act: impl FnOnce(&mut State) -> R) -> Option<R> {
    STATE.lock().unwrap_or_else(PoisonError::into_inner).as_mut().map(act)
}

/// Sets the journal and the recording of this process and its forks. The journal is a file that exists.
pub fn start(journal: &Path, recording: Option<Recording>) {
    let state = State {
        recording,
        journal: Journal::new(journal),
        story: String::new(),
        kept: BTreeMap::new(),
        is_noting: true,
    };
    *STATE.lock().unwrap_or_else(PoisonError::into_inner) = Some(state);
}

/// Sets the story to which the next reads belong. Without one they only ask the machine.
pub fn read_for(story: Option<&str>) {
    let is_set = story.and_then(|story| {
        with_state(|state| {
            story.clone_into(&mut state.story);
            // Otherwise each fork would read these lines.
            state.journal.catch_up();
        })
    });
    HAS_STORY.store(is_set.is_some(), Ordering::Relaxed);
}

pub fn has_recording() -> bool {
    with_state(|state| state.recording.is_some()) == Some(true)
}

/// Returns what the machine has answered for a story, in all processes with this journal.
pub fn noted(story: &str) -> BTreeMap<Query, Noted> {
    with_state(|state| state.journal.of(story)).unwrap_or_default()
}

/// Returns what [`read`] has last returned in this process. A story is read once, and may be edited during its campaign.
pub fn kept(query: &Query) -> Option<Vec<u8>> {
    with_state(|state| state.kept.get(query).cloned())?
}

/// Returns the paths of the files whose contents are cached in memory and available from [`kept`].
pub fn kept_paths() -> Vec<PathBuf> {
    with_state(|state| state.kept.keys().map(Query::path).collect()).unwrap_or_default()
}

/// Returns the hashes of the contents that are available from [`kept`].
pub fn kept_hashes() -> Vec<u64> {
    with_state(|state| state.kept.values().flat_map(|bytes| hash(&bytes[..])).collect()).unwrap_or_default()
}

/// Returns whether the journal of host inputs is incomplete because a process failed to write to
/// it.
pub fn has_gaps() -> bool {
    with_state(|state| state.journal.has_gaps()) == Some(true)
}

/// Calls `read` without logging what it reads from the host, so those inputs are not saved with
/// findings. During a replay, recorded inputs still take precedence over the host.
pub fn without_journal<R>(read: impl FnOnce() -> R) -> R {
    let before = with_state(|state| std::mem::replace(&mut state.is_noting, false));
    let result = read();
    with_state(|state| state.is_noting = before.unwrap_or(true));
    result
}

fn has_story() -> bool {
    HAS_STORY.load(Ordering::Relaxed)
}

fn recorded(query: &Query) -> Option<Answer> {
    has_story().then(|| with_state(|state| state.recording.as_ref()?.answers.get(query).cloned()))??
}

fn note(query: &Query, answer: &Answer) {
    if has_story() {
        with_state(|state| state.is_noting.then(|| state.journal.note(&state.story, query, answer)));
    }
}

fn query(kind: Kind, path: &Path) -> io::Result<Query> {
    let name = if path.is_absolute() { to_text(path) } else { to_text(current_dir()?.join(path)) };
    Ok(Query { kind, name })
}

fn answer(query: &Query) -> Answer {
    recorded(query).unwrap_or_else(|| {
        let answer = query.ask();
        note(query, &answer);
        answer
    })
}

pub fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    answer(&query(Kind::Metadata, path.as_ref())?).into_metadata()
}

pub fn symlink_metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    answer(&query(Kind::SymlinkMetadata, path.as_ref())?).into_metadata()
}

pub fn read_link(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    Ok(from_text(&answer(&query(Kind::Link, path.as_ref())?).into_text()?).into())
}

pub fn canonicalize(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    Ok(from_text(&answer(&query(Kind::Canonical, path.as_ref())?).into_text()?).into())
}

/// Returns the sorted names in a directory.
pub fn names(directory: impl AsRef<Path>) -> io::Result<Vec<OsString>> {
    match answer(&query(Kind::Names, directory.as_ref())?) {
        Answer::Names(names) => Ok(names.iter().map(|name| from_text(name)).collect()),
        other => Err(other.into_error()),
    }
}

/// Opens a file for reading. It may be a copy, with other metadata.
pub fn open(path: impl AsRef<Path>) -> io::Result<File> {
    let query = query(Kind::Content, path.as_ref())?;
    match recorded(&query) {
        Some(Answer::Stored { hash, .. }) => {
            let stored = with_state(|state| state.recording.as_ref()?.files.get(&hash).cloned());
            File::open(stored.flatten().unwrap_or_default())
        }
        Some(other) => Err(other.into_error()),
        None => {
            let file = File::open(query.path());
            if has_story() {
                note(&query, &Answer::of_opened(&file));
            }
            file
        }
    }
}

/// Reads a file that belongs to the definition of a story.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open(&path)?.read_to_end(&mut bytes)?;
    if has_story() && bytes.len() <= MAX_KEPT {
        let query = query(Kind::Content, path.as_ref())?;
        with_state(|state| state.kept.insert(query, bytes.clone()));
    }
    Ok(bytes)
}

/// A host file that was read in order to put it on a node's disk.
#[derive(Clone, Debug)]
pub struct Preloaded {
    query: Query,
    version: Metadata,
}

impl Preloaded {
    /// Reads a file, which is recorded only after [`note_opened`](Self::note_opened). A recording thus lacks the files
    /// that no run has opened. Zeros stand in for those that the host lacks too.
    pub fn read(path: &Path) -> io::Result<(Preloaded, Vec<u8>)> {
        let (version, content) = (metadata(path)?, query(Kind::Content, path)?);
        let was_unopened = recorded(&content).is_none() && recorded(&query(Kind::Metadata, path)?).is_some();
        let bytes = match without_journal(|| read(path)) {
            Ok(bytes) if bytes.len() as u64 == version.size => bytes,
            _ if was_unopened => vec![0; usize::try_from(version.size).map_err(io::Error::other)?],
            other => other?,
        };
        Ok((Preloaded { query: content, version }, bytes))
    }

    /// Records that a run depends on the file's content.
    pub fn note_opened(&self) {
        if recorded(&self.query).is_none() {
            note(&self.query, &Answer::Metadata(self.version));
        }
    }
}

/// Returns an environment variable.
pub fn var(name: &str) -> Option<OsString> {
    answer(&Query { kind: Kind::Variable, name: name.to_owned() }).into_text().ok().map(|it| from_text(&it))
}

const WORKING_DIRECTORY: &str = "working directory";

/// Returns what [`current_dir`] has returned in a recorded run.
pub fn working_directory(answers: &BTreeMap<Query, Answer>) -> Option<PathBuf> {
    let answer = answers.get(&Query { kind: Kind::Value, name: WORKING_DIRECTORY.to_owned() })?;
    Some(from_text(&answer.clone().into_text().ok()?).into())
}

pub fn current_dir() -> io::Result<PathBuf> {
    Ok(from_text(&remember(WORKING_DIRECTORY, || std::env::current_dir().map(to_text))?).into())
}

/// Returns the recorded value of this name, or else computes and records it.
pub fn remember(name: &str, compute: impl FnOnce() -> io::Result<String>) -> io::Result<String> {
    remember_as(Query { kind: Kind::Value, name: name.to_owned() }, compute)
}

/// Does the same as [`remember`] for a value that must not be stored with a finding.
pub fn remember_secret(name: &str, compute: impl FnOnce() -> io::Result<String>) -> io::Result<String> {
    remember_as(Query { kind: Kind::Secret, name: name.to_owned() }, compute)
}

fn remember_as(query: Query, compute: impl FnOnce() -> io::Result<String>) -> io::Result<String> {
    match recorded(&query) {
        Some(answer) => answer.into_text(),
        None => compute().inspect(|value| note(&query, &Answer::Text(value.clone()))),
    }
}
