//! The folder of a test, `store/WORKLOAD/NUMBER`. Its `test.json` is all that a worker process or a replay needs.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use stormglass_harness::internal::{cache, os, recording, secrets, write_below, write_private};

use super::settings::Settings;
use crate::variables::assignment;

/// In format 1, the file has the values of all variables.
const FORMAT: u64 = 2;
const TEST: &str = "test.json";

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Test {
    format: u64,
    /// The seed whose run leaves its files.
    pub(super) seed: u64,
    pub(super) settings: Settings,
    /// The name under which the private cache has the variables of `--env`. The file has only their names.
    private: Option<String>,
}

impl Test {
    /// Gives each variable that has only a name its value, from the cache or else from this process.
    fn add_values(&mut self) -> Result<(), String> {
        let list = self.private.as_deref().filter(|name| recording::is_hash(name)).map(cache::private_path);
        let kept = list.and_then(|path| serde_json::from_slice::<Vec<String>>(&fs::read(path).ok()?).ok());
        let mut kept = kept.into_iter().flatten();
        for variable in self.settings.env.iter_mut().filter(|it| !it.contains('=')) {
            let (name, value) = assignment(&kept.next().unwrap_or_else(|| variable.clone()))?;
            secrets::add(&name, &value);
            *variable = format!("{name}={value}");
        }
        Ok(())
    }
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
        let store =
            Store { folder: root.join(&name), test: Test { format: FORMAT, seed, settings, private: None } };
        let mut shared = store.test.clone();
        let inherited = Vec::from_iter(super::surroundings::inherited());
        let mut given = Vec::new();
        for variable in shared.settings.env.iter_mut().filter(|it| !inherited.contains(it)) {
            given.push(variable.clone());
            variable.truncate(variable.find('=').unwrap_or(variable.len()));
        }
        if !given.is_empty() {
            shared.private = Some(cache::keep_private(&serde_json::to_vec(&given)?)?);
        }
        write_private(&store.folder.join(TEST), &serde_json::to_vec_pretty(&shared)?)?;
        link(&name, &root.join("latest"));
        link(Path::new(&number.to_string()), &root.join(workload).join("latest"));
        Ok(store)
    }

    pub(crate) fn open(folder: &Path) -> Result<Store, String> {
        let path = folder.join(TEST);
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let bytes = fs::read(&path).map_err(|error| failed(&error))?;
        let test: serde_json::Value = serde_json::from_slice(&bytes).map_err(|error| failed(&error))?;
        if !test["format"].as_u64().is_some_and(|format| (1..=FORMAT).contains(&format)) {
            return Err(failed(&format!(
                "its format is {}, and this version reads 1 to {FORMAT}",
                test["format"]
            )));
        }
        let mut test: Test = serde_json::from_value(test).map_err(|error| failed(&error))?;
        test.add_values().map_err(|error| failed(&error))?;
        test.settings = test.settings.resolved().map_err(|error| failed(&error))?;
        Ok(Store { folder: folder.to_owned(), test })
    }

    pub(super) fn has_results(&self) -> bool {
        self.folder.join(Store::RESULTS).exists()
    }

    pub(super) fn write(&self, name: &str, content: &[u8]) -> io::Result<()> {
        recording::declare_secrets();
        write_below(
            &self.folder,
            Path::new(name),
            secrets::mask(&String::from_utf8_lossy(content)).as_bytes(),
        )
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
