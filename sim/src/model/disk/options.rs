//! Options for opening files, and metadata. They are the same in a world and outside.

use super::errno::Errno;

/// Options for opening a file. Each flag has the meaning of [`std::fs::OpenOptions`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OpenOptions {
    pub(super) read: bool,
    pub(super) write: bool,
    pub(super) append: bool,
    pub(super) truncate: bool,
    pub(super) create: bool,
    pub(super) create_new: bool,
}

impl OpenOptions {
    /// Creates options with all flags off.
    #[must_use]
    pub fn new() -> OpenOptions {
        OpenOptions::default()
    }

    /// Sets whether the file can be read.
    pub fn read(&mut self, on: bool) -> &mut OpenOptions {
        self.read = on;
        self
    }

    /// Sets whether the file can be written.
    pub fn write(&mut self, on: bool) -> &mut OpenOptions {
        self.write = on;
        self
    }

    /// Sets whether every write appends to the file.
    pub fn append(&mut self, on: bool) -> &mut OpenOptions {
        self.append = on;
        self
    }

    /// Sets whether an existing file is truncated to length 0. Needs `write`.
    pub fn truncate(&mut self, on: bool) -> &mut OpenOptions {
        self.truncate = on;
        self
    }

    /// Sets whether a missing file is created. Needs `write` or `append`.
    pub fn create(&mut self, on: bool) -> &mut OpenOptions {
        self.create = on;
        self
    }

    /// Sets whether the file is created, with an error if it exists. Needs `write` or `append`.
    pub fn create_new(&mut self, on: bool) -> &mut OpenOptions {
        self.create_new = on;
        self
    }

    pub(crate) fn appends(&self) -> bool {
        self.append
    }

    /// Converts the options for a real file.
    pub(crate) fn to_tokio(&self) -> tokio::fs::OpenOptions {
        let mut options = tokio::fs::OpenOptions::new();
        options.read(self.read).write(self.write).append(self.append).truncate(self.truncate);
        options.create(self.create).create_new(self.create_new);
        options
    }

    pub(super) fn writes(&self) -> bool {
        self.write || self.append
    }

    /// Rejects the combinations that `std` rejects.
    pub(super) fn check(&self) -> Result<(), Errno> {
        let creates = self.create || self.create_new;
        let nothing = !self.read && !self.writes();
        let truncates_badly = self.truncate && (!self.write || self.append) && !self.create_new;
        if nothing || truncates_badly || (creates && !self.writes()) { Err(Errno::Invalid) } else { Ok(()) }
    }
}

/// The length and type of a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metadata {
    pub(super) len: u64,
    pub(super) is_dir: bool,
}

#[expect(clippy::len_without_is_empty, reason = "std's Metadata has no is_empty either")]
impl Metadata {
    pub(crate) fn from_std(metadata: &std::fs::Metadata) -> Metadata {
        Metadata { len: metadata.len(), is_dir: metadata.is_dir() }
    }

    /// Returns the length in bytes; 0 for a simulated directory.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Returns whether this is a directory.
    #[must_use]
    pub fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Returns whether this is a file.
    #[must_use]
    pub fn is_file(&self) -> bool {
        !self.is_dir
    }
}

/// An entry of a directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The name within the directory.
    pub name: String,
    /// Whether the entry is a directory.
    pub is_dir: bool,
}
