//! Stores recorded inputs in a folder: copies of the files that runs have read, and *manifests*, which list the inputs
//! of a finding. Each file is named by its hash.
//!
//! Of a [private](super::privacy) input, the manifest has only the name. Its answer is in a second list, which lies in
//! the user's cache together with the private files, or in a bundle.

use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::ARCH;
use std::fs::{self, File};
use std::io::{self, Cursor, Read, Seek};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_sim::inputs::{self, Answer, Kind, Metadata, Query, Recording, hash};

use crate::support::claims::refuse_link;
use crate::support::{cache, from_bytes, os};

/// The name of a store, which lies next to its findings.
pub const FOLDER: &str = "stormglass-inputs";

/// Format 2 has added private inputs.
const MANIFEST_FORMAT: u32 = 2;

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
    /// The inputs that are private, or `None` if the manifest is older than that distinction.
    pub withheld: Option<BTreeSet<Query>>,
    /// The inputs whose answers are in the manifest itself.
    pub(super) shared: BTreeSet<Query>,
    /// The name of the list with the private answers.
    pub private_list: Option<String>,
    /// The private inputs that this host lacks.
    pub lacking: Vec<Query>,
    /// The host's own files that stand in for lacking ones, by their hashes.
    substitutes: BTreeMap<String, PathBuf>,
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
    withheld: Option<BTreeSet<Query>>,
    private_list: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct StoredInput {
    name: String,
    kind: Kind,
    answer: Answer,
}

fn to_stored(answers: BTreeMap<Query, Answer>) -> Vec<StoredInput> {
    answers.into_iter().map(|(Query { name, kind }, answer)| StoredInput { name, kind, answer }).collect()
}

fn from_stored(StoredInput { name, kind, answer }: StoredInput) -> (Query, Answer) {
    // Format 1 had no kind for secrets.
    let kind = if kind == Kind::Value && name.ends_with(" in .env") { Kind::Secret } else { kind };
    (Query { name, kind }, answer)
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

    /// Returns the store for private files, in the user's cache.
    pub(super) fn private() -> io::Result<Self> {
        cache::private_folder().map(Self)
    }

    pub fn path(&self, hash: &str) -> PathBuf {
        self.0.join(hash)
    }

    /// Creates the folder. Its programs may be confidential, so only the owner can read it and its files.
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

    /// Stores a manifest. `private` has the private inputs, each with its answer unless that could not be kept.
    /// The manifest does not even list those of `unnamed`.
    pub(super) fn add_manifest(
        &self,
        public: BTreeMap<Query, Answer>,
        private: BTreeMap<Query, Option<Answer>>,
        unnamed: &BTreeSet<Query>,
    ) -> io::Result<String> {
        let withheld = private.keys().filter(|query| !unnamed.contains(query)).cloned().collect();
        let kept =
            to_stored(private.into_iter().filter_map(|(query, answer)| Some((query, answer?))).collect());
        let list = serde_json::to_vec(&kept)?;
        let stored = ManifestFile {
            format: MANIFEST_FORMAT,
            machine: machine(),
            architecture: Some(ARCH.to_owned()),
            inputs: to_stored(public),
            withheld: Some(withheld),
            private_list: (!kept.is_empty()).then(|| cache::keep_private(&list).ok()).flatten(),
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
    pub fn check_architecture(&self) -> io::Result<()> {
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
        if !(1..=MANIFEST_FORMAT).contains(&format) {
            return Err(io::Error::other(format!(
                "its inputs have format {format}, this version reads format 1 to {MANIFEST_FORMAT}"
            )));
        }
        let ManifestFile { machine, architecture, inputs, withheld, private_list, .. } = from_bytes(&bytes)?;
        let answers: BTreeMap<Query, Answer> = inputs.into_iter().map(from_stored).collect();
        let mut manifest = Manifest {
            store: InputStore(path.parent().unwrap_or(path).to_owned()),
            hash: path.file_name().unwrap_or_default().display().to_string(),
            machine,
            architecture: architecture.unwrap_or_else(|| "x86_64".to_owned()),
            shared: answers.keys().cloned().collect(),
            answers,
            withheld,
            private_list: private_list.filter(|name| is_hash(name)),
            lacking: Vec::new(),
            substitutes: BTreeMap::new(),
        };
        manifest.add_private_inputs()?;
        if let Some(content) = manifest.contents().find(|content| !is_hash(content.hash)) {
            return Err(io::Error::other(format!("the path {} leads outside of its inputs", content.hash)));
        }
        Ok(manifest)
    }

    /// Adds the answers that are in the private list. For a file that this host lacks, it takes the host's own.
    fn add_private_inputs(&mut self) -> io::Result<()> {
        if let Some(Ok(list)) = self.private_list.as_ref().map(|name| fs::read(self.path_of(name))) {
            self.answers.extend(from_bytes::<Vec<StoredInput>>(&list)?.into_iter().map(from_stored));
        }
        let withheld = self.withheld.iter().flatten();
        self.lacking = withheld.filter(|query| !self.answers.contains_key(query)).cloned().collect();
        let folder_then = inputs::working_directory(&self.answers);
        for query in self.lacking.iter().filter(|query| query.kind == Kind::Content) {
            // The finding may come from a checkout at another path.
            let path = query.path();
            let moved =
                folder_then.as_ref().and_then(|then| std::path::absolute(path.strip_prefix(then).ok()?).ok());
            let Some(own) = moved.into_iter().chain([path]).find(|path| path.is_file()) else { continue };
            let Ok((hash, size)) =
                File::open(&own).and_then(|file| Ok((hash_of(&file)?, file.metadata()?.len())))
            else {
                continue;
            };
            for kind in [Kind::Metadata, Kind::SymlinkMetadata] {
                match self.answers.get_mut(&Query { kind, ..query.clone() }) {
                    Some(Answer::Metadata(recorded)) if recorded.is_file() => recorded.size = size,
                    _ => {}
                }
            }
            self.substitutes.insert(hash.clone(), own);
            self.answers.insert(query.clone(), Answer::Stored { hash, size });
        }
        Ok(())
    }

    pub(super) fn path(&self) -> PathBuf {
        self.store.path(&self.hash)
    }

    /// Returns the file with this name: next to the finding, in the user's cache, or a substitute.
    pub fn path_of(&self, name: &str) -> PathBuf {
        let stored = self.store.path(name);
        match self.substitutes.get(name) {
            Some(own) => own.clone(),
            None if stored.exists() => stored,
            None => cache::private_path(name),
        }
    }

    pub(super) fn recording(&self) -> Recording {
        let files = self.contents().map(|file| (file.hash.to_owned(), self.path_of(file.hash))).collect();
        Recording { answers: self.answers.clone(), files }
    }

    pub fn contents(&self) -> impl Iterator<Item = RecordedFile<'_>> {
        self.answers.iter().filter_map(|(query, answer)| match answer {
            Answer::Stored { hash, size } => Some(RecordedFile { query, hash, size: *size }),
            _ => None,
        })
    }

    /// Checks all contents against their hashes.
    pub fn verify(&self) -> io::Result<()> {
        match self.contents().find(|file| !has_hash(&self.path_of(file.hash), file.hash)) {
            Some(it) => Err(io::Error::other(format!(
                "its copy of {} ({FOLDER}/{}) is missing, unreadable or damaged",
                it.query.name, it.hash
            ))),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_of_format_2_has_its_private_inputs_only_with_their_list() {
        let folder = tempfile::tempdir().unwrap();
        let (path, list) = (folder.path().join("manifest"), folder.path().join("00000000000000a1"));
        let manifest = r#"{"format":2,"machine":"any","architecture":"x86_64",
            "inputs":[{"name":"PATH","kind":"variable","answer":{"text":"/bin"}}],
            "withheld":[{"name":"TOKEN","kind":"secret"}],"private_list":"00000000000000a1"}"#;
        fs::write(&path, manifest).unwrap();
        let token = Query { name: "TOKEN".into(), kind: Kind::Secret };
        assert_eq!(Manifest::read(&path).unwrap().lacking, std::slice::from_ref(&token));
        fs::write(list, r#"[{"name":"TOKEN","kind":"secret","answer":{"text":"7"}}]"#).unwrap();
        let Manifest { answers, lacking, .. } = Manifest::read(&path).unwrap();
        assert_eq!((answers.len(), &answers[&token], lacking.len()), (2, &Answer::Text("7".into()), 0));
    }
}
