//! Stores recorded inputs in a folder: copies of the files that runs have read, and *manifests*, which list the inputs
//! of a finding. Each file is named by its hash.

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs::{self, File};
use std::io::{self, Cursor, Read, Seek};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_sim::inputs::{self, Answer, Kind, Metadata, Query, Recording, hash};

use crate::support::claims::refuse_link;
use crate::support::{from_bytes, os};

/// The name of a store, which lies next to its findings.
pub const FOLDER: &str = "stormglass-inputs";

const MANIFEST_FORMAT: u32 = 1;

/// The maximum sizes of a recorded file and of a manifest, in bytes.
const MAX_FILE: u64 = 2 << 30;
const MAX_MANIFEST: u64 = 256 << 20;

#[derive(Clone, PartialEq)]
#[doc(hidden)]
pub struct InputStore(PathBuf);

/// The inputs of one finding.
#[derive(Clone)]
#[doc(hidden)]
pub struct Manifest {
    pub store: InputStore,
    pub hash: String,
    /// The CPU model and kernel version of the host that made the recording.
    pub machine: String,
    /// The CPU architecture of its programs, as Rust names it.
    architecture: String,
    /// What the runs asked of the host, such as a file's content or metadata, and what they got.
    pub answers: BTreeMap<Query, Answer>,
}

/// A file whose content is recorded.
pub struct RecordedFile<'a> {
    pub query: &'a Query,
    pub hash: &'a str,
    pub size: u64,
}

#[derive(Deserialize)]
struct ManifestHeader {
    format: u32,
}

#[derive(Serialize, Deserialize)]
struct ManifestFile {
    format: u32,
    machine: String,
    /// Missing in the files of versions that ran executables only on x86-64.
    architecture: Option<String>,
    inputs: Vec<StoredInput>,
}

#[derive(Serialize, Deserialize)]
struct StoredInput {
    name: String,
    kind: Kind,
    answer: Answer,
}

/// Returns whether a text can be the name of a file in a store.
pub fn is_hash(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn hash_of(content: impl Read) -> io::Result<String> {
    Ok(format!("{:016x}", hash(content)?))
}

/// Returns whether a regular file has this hash.
pub(super) fn has_hash(path: &Path, hash: &str) -> bool {
    path.is_file() && File::open(path).and_then(hash_of).is_ok_and(|found| found == hash)
}

/// Returns this host's CPU model and kernel version.
pub(super) fn machine() -> String {
    let [processors, kernel] = ["/proc/cpuinfo", "/proc/sys/kernel/osrelease"]
        .map(|path| fs::read_to_string(path).unwrap_or_default());
    let model =
        processors.lines().find_map(|line| Some(line.strip_prefix("model name")?.split_once(": ")?.1));
    let model = model.map(str::to_owned).or_else(|| arm_machine(&processors));
    format!("{}, Linux {}", model.as_deref().unwrap_or("an unknown processor"), kernel.trim())
}

/// Describes an Arm CPU, which has only a number, and the settings of its kernel on which addresses depend.
fn arm_machine(processors: &str) -> Option<String> {
    let part = processors.lines().find_map(|line| line.strip_prefix("CPU part\t: "))?;
    let mappings = fs::read_to_string("/proc/self/smaps").ok()?;
    let page_size = mappings.lines().find_map(|line| line.strip_prefix("KernelPageSize:"))?.trim();
    // Stacks are in the upper half of the address space, so a local variable's address gives the address width.
    let bits = (&raw const part).addr().ilog2() + 1;
    Some(format!("CPU part {part} with pages of {page_size} and {bits}-bit addresses"))
}

impl InputStore {
    pub fn next_to(finding: &Path) -> io::Result<Self> {
        Ok(Self(std::path::absolute(finding)?.with_file_name(FOLDER)))
    }

    pub fn path(&self, hash: &str) -> PathBuf {
        self.0.join(hash)
    }

    /// Creates the folder. Inputs may be secret, so only the owner can read it and its files.
    pub(super) fn create(&self) -> io::Result<()> {
        refuse_link(&self.0)?;
        fs::create_dir_all(&self.0)?;
        // Ignore errors, because some file systems do not support permissions.
        _ = os::set_mode(&self.0, 0o700);
        Ok(())
    }

    /// Stores `content` unless an intact copy exists, and returns its hash. Other processes may do so concurrently.
    pub(super) fn add(&self, mut content: impl Read + Seek) -> io::Result<String> {
        let hash = hash_of(&mut content)?;
        if !has_hash(&self.path(&hash), &hash) {
            // Only the owner can read a temporary file.
            let mut copy = tempfile::NamedTempFile::new_in(&self.0)?;
            content.rewind()?;
            io::copy(&mut content, copy.as_file_mut())?;
            copy.persist(self.path(&hash))?;
        }
        Ok(hash)
    }

    /// Copies a host file into the store. Fails if it no longer has the metadata with which the run read it, `version`.
    pub(super) fn add_version(&self, query: &Query, version: Metadata) -> io::Result<Answer> {
        if version.size > MAX_FILE {
            return Err(io::Error::other(format!("it has more than {} GiB", MAX_FILE >> 30)));
        }
        let is_unchanged = || version.is_file() && query.ask() == Answer::Metadata(version);
        // Check before and after copying, since the file may change meanwhile.
        if is_unchanged() {
            let hash = self.add(&File::open(query.path())?)?;
            if is_unchanged() {
                return Ok(Answer::Stored { hash, size: version.size });
            }
        }
        // The files that define a story are also kept in memory.
        let kept = inputs::kept(query).filter(|bytes| bytes.len() as u64 == version.size);
        let kept = kept.ok_or_else(|| io::Error::other("it has changed since the run"))?;
        Ok(Answer::Stored { hash: self.add(Cursor::new(kept))?, size: version.size })
    }

    pub(super) fn add_manifest(&self, answers: BTreeMap<Query, Answer>) -> io::Result<String> {
        let inputs =
            answers.into_iter().map(|(Query { name, kind }, answer)| StoredInput { name, kind, answer });
        let stored = ManifestFile {
            format: MANIFEST_FORMAT,
            machine: machine(),
            architecture: Some(ARCH.to_owned()),
            inputs: inputs.collect(),
        };
        self.add(Cursor::new(serde_json::to_vec(&stored)?))
    }

    /// Reads a manifest, and checks it against its hash. Returns `None` if the store lacks it.
    pub fn manifest(&self, hash: &str) -> io::Result<Option<Manifest>> {
        let path = self.path(hash);
        if !is_hash(hash) || path.exists() && !has_hash(&path, hash) {
            return Err(io::Error::other("the list of its inputs is damaged"));
        }
        path.exists().then(|| Manifest::read(&path)).transpose()
    }
}

impl Manifest {
    /// Fails if this host cannot run the recorded programs.
    pub(crate) fn check_architecture(&self) -> io::Result<()> {
        if self.architecture == ARCH {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "its programs are for {0}, and this host is {ARCH}. Replay it on {0}, or try its faults on programs for {ARCH}",
            self.architecture
        )))
    }

    pub(super) fn read(path: &Path) -> io::Result<Manifest> {
        if fs::metadata(path)?.len() > MAX_MANIFEST {
            let mib = MAX_MANIFEST >> 20;
            return Err(io::Error::other(format!("the list of its inputs has more than {mib} MiB")));
        }
        let bytes = fs::read(path)?;
        let ManifestHeader { format } = from_bytes(&bytes)?;
        if format != MANIFEST_FORMAT {
            return Err(io::Error::other(format!(
                "its inputs have format {format}, this version reads format {MANIFEST_FORMAT}"
            )));
        }
        let ManifestFile { machine, architecture, inputs, .. } = from_bytes(&bytes)?;
        let answers =
            inputs.into_iter().map(|StoredInput { name, kind, answer }| (Query { name, kind }, answer));
        let manifest = Manifest {
            store: InputStore(path.parent().unwrap_or(path).to_owned()),
            hash: path.file_name().unwrap_or_default().display().to_string(),
            machine,
            architecture: architecture.unwrap_or_else(|| "x86_64".to_owned()),
            answers: answers.collect(),
        };
        if let Some(content) = manifest.contents().find(|content| !is_hash(content.hash)) {
            return Err(io::Error::other(format!("the path {} leads outside of its inputs", content.hash)));
        }
        Ok(manifest)
    }

    pub(super) fn path(&self) -> PathBuf {
        self.store.path(&self.hash)
    }

    pub(super) fn recording(&self) -> Recording {
        Recording { answers: self.answers.clone(), folder: self.store.0.clone() }
    }

    pub fn contents(&self) -> impl Iterator<Item = RecordedFile<'_>> {
        self.answers.iter().filter_map(|(query, answer)| match answer {
            Answer::Stored { hash, size } => Some(RecordedFile { query, hash, size: *size }),
            _ => None,
        })
    }

    /// Checks all contents against their hashes.
    pub fn verify(&self) -> io::Result<()> {
        match self.contents().find(|file| !has_hash(&self.store.path(file.hash), file.hash)) {
            Some(it) => Err(io::Error::other(format!(
                "its copy of {} ({FOLDER}/{}) is missing, unreadable or damaged",
                it.query.name, it.hash
            ))),
            None => Ok(()),
        }
    }
}
