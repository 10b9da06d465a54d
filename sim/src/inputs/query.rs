//! The questions that a run asks of a machine, and their answers. Findings store both.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::encoding::{from_text, to_text};

const ENOENT: i32 = 2;
const EINVAL: i32 = 22;
const S_IFMT: u32 = 0o170_000;
const S_IFDIR: u32 = 0o040_000;
const S_IFREG: u32 = 0o100_000;
const S_IFLNK: u32 = 0o120_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Query {
    /// What to look up, depending on `kind`: an absolute path, an environment variable's name, or
    /// the name of a value computed by `remember`.
    pub name: String,
    pub kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Content,
    Metadata,
    SymlinkMetadata,
    Names,
    Link,
    Canonical,
    Variable,
    /// What [`remember`](super::remember) has computed.
    Value,
    /// What [`remember_secret`](super::remember_secret) has computed.
    Secret,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// In the journal this also stands for a content, as the version that was opened.
    Metadata(Metadata),
    Stored {
        hash: String,
        size: u64,
    },
    Names(Vec<String>),
    Text(String),
    Errno(i32),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    pub mode: u32,
    /// 0 for a directory.
    pub size: u64,
    /// The time of the last modification.
    pub seconds: i64,
    pub nanos: u32,
}

impl Metadata {
    pub fn is_file(&self) -> bool {
        self.mode & S_IFMT == S_IFREG
    }

    pub fn is_dir(&self) -> bool {
        self.mode & S_IFMT == S_IFDIR
    }

    pub fn is_symlink(&self) -> bool {
        self.mode & S_IFMT == S_IFLNK
    }
}

impl From<fs::Metadata> for Metadata {
    #[cfg(unix)]
    fn from(found: fs::Metadata) -> Metadata {
        use std::os::unix::fs::MetadataExt;
        let size = if found.is_dir() { 0 } else { found.len() };
        Metadata { mode: found.mode(), size, seconds: found.mtime(), nanos: found.mtime_nsec() as u32 }
    }

    #[cfg(not(unix))]
    fn from(found: fs::Metadata) -> Metadata {
        Metadata { mode: 0o755 | if found.is_dir() { S_IFDIR } else { S_IFREG }, ..Metadata::default() }
    }
}

impl Query {
    pub fn path(&self) -> PathBuf {
        from_text(&self.name).into()
    }

    /// Performs this query on the host, ignoring any recording.
    pub fn ask(&self) -> Answer {
        let path = self.path();
        let answer = match self.kind {
            Kind::Content | Kind::Metadata => fs::metadata(path).map(|it| Answer::Metadata(it.into())),
            Kind::SymlinkMetadata => fs::symlink_metadata(path).map(|it| Answer::Metadata(it.into())),
            Kind::Names => fs::read_dir(path).and_then(|entries| {
                let names = entries.map(|entry| Ok(to_text(entry?.file_name())));
                let mut names = names.collect::<io::Result<Vec<_>>>()?;
                names.sort();
                Ok(Answer::Names(names))
            }),
            Kind::Link => fs::read_link(path).map(to_text).map(Answer::Text),
            Kind::Canonical => fs::canonicalize(path).map(to_text).map(Answer::Text),
            Kind::Variable => {
                Ok(std::env::var_os(path).map(to_text).map_or(Answer::Errno(ENOENT), Answer::Text))
            }
            Kind::Value | Kind::Secret => Ok(Answer::Errno(ENOENT)),
        };
        answer.unwrap_or_else(|error| Answer::of_error(&error))
    }
}

impl Answer {
    fn of_error(error: &io::Error) -> Answer {
        Answer::Errno(error.raw_os_error().unwrap_or(EINVAL))
    }

    pub(super) fn of_opened(file: &io::Result<File>) -> Answer {
        match file.as_ref().map(File::metadata) {
            Ok(Ok(found)) => Answer::Metadata(found.into()),
            Ok(Err(error)) => Answer::of_error(&error),
            Err(error) => Answer::of_error(error),
        }
    }

    pub(super) fn into_error(self) -> io::Error {
        io::Error::from_raw_os_error(if let Answer::Errno(number) = self { number } else { EINVAL })
    }

    pub(super) fn into_metadata(self) -> io::Result<Metadata> {
        if let Answer::Metadata(found) = self { Ok(found) } else { Err(self.into_error()) }
    }

    pub(super) fn into_text(self) -> io::Result<String> {
        if let Answer::Text(text) = self { Ok(text) } else { Err(self.into_error()) }
    }
}
