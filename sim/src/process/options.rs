//! What a program finds at its start: arguments, environment variables and files.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};

use crate::fs::{Calm, OpenOptions};
use crate::model::disk::Disk;

/// The arguments, environment variables and files of a process, for [`World::process_with`](crate::World::process_with).
///
/// By default its only argument is its name, and it has the environment of the test.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Options {
    pub(crate) arguments: Vec<OsString>,
    /// Changes of the environment, in their order.
    pub(crate) environment: Vec<Change>,
    pub(crate) files: Vec<File>,
}

#[derive(Clone, Debug)]
pub(crate) enum Change {
    Set { name: OsString, value: OsString },
    Remove(OsString),
    Clear,
}

#[derive(Clone, Debug)]
pub(crate) struct File {
    pub(crate) path: PathBuf,
    content: Vec<u8>,
}

impl Options {
    /// Returns the default options.
    pub fn new() -> Options {
        Options::default()
    }

    /// Returns the name and the arguments, each followed by a zero byte.
    pub(crate) fn command_line(&self, name: &str) -> Vec<u8> {
        let arguments = self.arguments.iter().map(|argument| argument.as_encoded_bytes());
        [name.as_bytes()].into_iter().chain(arguments).flat_map(|bytes| [bytes, &[0]].concat()).collect()
    }

    /// Adds an argument.
    ///
    /// # Panics
    /// If it contains a zero byte.
    #[track_caller]
    pub fn arg(mut self, argument: impl AsRef<OsStr>) -> Options {
        self.arguments.push(text(argument.as_ref()));
        self
    }

    /// Adds arguments.
    ///
    /// # Panics
    /// If one contains a zero byte.
    #[track_caller]
    pub fn args(mut self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Options {
        for argument in arguments {
            self = self.arg(argument);
        }
        self
    }

    /// Sets an environment variable.
    ///
    /// # Panics
    /// If the name is empty or contains `=`, or either contains a zero byte.
    #[track_caller]
    pub fn env(mut self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Options {
        self.environment.push(Change::Set { name: variable(name.as_ref()), value: text(value.as_ref()) });
        self
    }

    /// Removes an environment variable.
    ///
    /// # Panics
    /// If the name is empty, or contains `=` or a zero byte.
    #[track_caller]
    pub fn env_remove(mut self, name: impl AsRef<OsStr>) -> Options {
        self.environment.push(Change::Remove(variable(name.as_ref())));
        self
    }

    /// Removes all environment variables: those of the test, and those that were set so far.
    pub fn env_clear(mut self) -> Options {
        self.environment.push(Change::Clear);
        self
    }

    /// Sets an environment variable, unless these options set or remove it themselves.
    pub(crate) fn set_default(&mut self, name: &str, value: String) {
        let cleared = self.environment.iter().rposition(|change| matches!(change, Change::Clear));
        let change = Change::Set { name: name.into(), value: value.into() };
        self.environment.insert(cleared.map_or(0, |index| index + 1), change);
    }

    /// Puts a file and its folders on the node's disk, synced, before the first start. A restart finds what the program has
    /// left of it. A relative path begins at `/`.
    pub fn file(mut self, path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> Options {
        self.files.push(File { path: Path::new("/").join(path), content: content.as_ref().to_vec() });
        self
    }
}

#[track_caller]
fn text(text: &OsStr) -> OsString {
    assert!(!text.as_encoded_bytes().contains(&0), "{text:?} contains a zero byte");
    text.to_owned()
}

#[track_caller]
fn variable(name: &OsStr) -> OsString {
    let is_valid = !name.is_empty() && !name.as_encoded_bytes().contains(&b'=');
    assert!(is_valid, "{name:?} cannot be the name of an environment variable");
    text(name)
}

impl File {
    /// Writes the file so that it survives a power loss.
    pub(crate) fn write(&self, disk: &mut Disk) -> io::Result<()> {
        write_file(disk, &self.path, &self.content)
    }
}

pub(crate) fn write_file(disk: &mut Disk, path: &Path, content: &[u8]) -> io::Result<()> {
    disk.create_dir_all(path.parent().unwrap_or(path), &mut Calm)?;
    let file = disk.open(path, OpenOptions::new().write(true).create(true).truncate(true), &mut Calm)?;
    let written =
        disk.write_all_at(file, content, 0, &mut Calm).and_then(|()| disk.sync_file(file, &mut Calm));
    disk.close(file);
    written?;
    path.ancestors().skip(1).try_for_each(|folder| disk.sync_dir(folder, &mut Calm))
}

/// Creates a folder and those above it, synced.
pub(crate) fn create_folder(disk: &mut Disk, path: &Path) -> io::Result<()> {
    disk.create_dir_all(path, &mut Calm)?;
    path.ancestors().try_for_each(|folder| disk.sync_dir(folder, &mut Calm))
}
