//! Says where the programs of a story are on the host.

use std::path::PathBuf;

/// The paths on the host from which the programs of a story come. Ids must not depend on them.
#[derive(Clone, Debug, Default)]
pub struct Project {
    /// The folder of the story file, or the working directory of a command.
    pub folder: PathBuf,
    /// The executables, above which their source code may be.
    pub programs: Vec<PathBuf>,
}

impl Project {
    /// Returns the folder, unless it is the root, with which every absolute path begins.
    pub(super) fn folder(&self) -> Option<&str> {
        self.folder.parent().and(self.folder.to_str())
    }

    /// Replaces the folder by `.` in a line, so that an id is the same in every copy of a project.
    pub(super) fn relative(&self, line: &str) -> String {
        self.folder().map_or_else(|| line.to_owned(), |folder| line.replace(folder, "."))
    }
}
