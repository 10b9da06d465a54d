//! The folder of a test, `store/WORKLOAD/NUMBER`. Its `test.json` is all that a worker process or a replay needs.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::{os, write_below, write_private};

use super::settings::Settings;

const FORMAT: u64 = 1;
const TEST: &str = "test.json";

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Test {
    format: u64,
    /// The seed whose run leaves its files.
    pub(super) seed: u64,
    pub(super) settings: Settings,
}

#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) folder: PathBuf,
    pub(super) test: Test,
}

impl Store {
    pub(super) const RESULTS: &str = "results.json";

    /// Creates the next folder of the workload below `root`, and points the links `latest` to it.
    pub(crate) fn create(root: &Path, settings: Settings, seed: u64) -> io::Result<Store> {
        let workload = Path::new(settings.workload.name());
        fs::create_dir_all(root.join(workload))?;
        let numbers = fs::read_dir(root.join(workload))?
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        let mut number: u64 = numbers.max().unwrap_or(0);
        let name = loop {
            number = number.wrapping_add(1);
            let name = workload.join(number.to_string());
            match fs::create_dir(root.join(&name)) {
                Ok(()) => break name,
                // Another test has taken the number.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        };
        let store = Store { folder: root.join(&name), test: Test { format: FORMAT, seed, settings } };
        // The file is private because the settings include environment variables, which may be secret.
        write_private(&store.folder.join(TEST), &serde_json::to_vec_pretty(&store.test)?)?;
        link(&name, &root.join("latest"));
        link(Path::new(&number.to_string()), &root.join(workload).join("latest"));
        Ok(store)
    }

    pub(crate) fn open(folder: &Path) -> Result<Store, String> {
        let path = folder.join(TEST);
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let bytes = fs::read(&path).map_err(|error| failed(&error))?;
        let test: serde_json::Value = serde_json::from_slice(&bytes).map_err(|error| failed(&error))?;
        if test["format"] != FORMAT {
            return Err(failed(&format!(
                "its format is {}, and this version reads {FORMAT}",
                test["format"]
            )));
        }
        let mut test: Test = serde_json::from_value(test).map_err(|error| failed(&error))?;
        test.settings = test.settings.resolved().map_err(|error| failed(&error))?;
        Ok(Store { folder: folder.to_owned(), test })
    }

    pub(super) fn has_results(&self) -> bool {
        self.folder.join(Store::RESULTS).exists()
    }

    pub(super) fn write(&self, name: &str, content: &[u8]) -> io::Result<()> {
        write_below(&self.folder, Path::new(name), content)
    }

    /// Returns the text of a file, if the run has written it.
    pub(crate) fn read(&self, name: &str) -> Option<String> {
        fs::read(self.folder.join(name)).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    pub(crate) fn nodes(&self) -> &[String] {
        &self.test.settings.nodes
    }
}

/// Replaces a link, and nothing else. Links are a convenience, which a file system may lack.
fn link(target: &Path, name: &Path) {
    if name.is_symlink() {
        _ = fs::remove_file(name);
    }
    _ = os::symlink(target, name);
}
