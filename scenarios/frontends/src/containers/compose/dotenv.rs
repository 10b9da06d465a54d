//! The `.env` file next to a Compose file. It often holds unrelated secrets, so a finding records
//! only the values that were looked up, and not the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use stormglass_harness::internal::secrets;
use stormglass_sim::inputs;

pub(super) struct DotEnv {
    pub(super) path: PathBuf,
    values: BTreeMap<String, String>,
}

impl DotEnv {
    /// Reads the `.env` file in `folder`. Returns `None` if there is no such file.
    pub(super) fn read(folder: &Path) -> Result<Option<DotEnv>, String> {
        let path = folder.join(".env");
        if !inputs::metadata(&path).is_ok_and(|found| found.is_file()) {
            return Ok(None);
        }
        let mut values = BTreeMap::new();
        let read = inputs::without_journal(|| super::read_variables(&path, &super::variable, &mut values));
        // Ignore read errors when replaying recorded inputs: `get` then takes its values from the
        // recording, which does not contain the file.
        if !inputs::has_recording() {
            read?;
        }
        Ok(Some(DotEnv { path, values }))
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        let as_json = || Ok(serde_json::to_string(&self.values.get(name))?);
        let recorded = inputs::remember_secret(&format!("{name} in .env"), as_json).ok()?;
        serde_json::from_str::<Option<String>>(&recorded).ok()?.inspect(|value| secrets::add(name, value))
    }
}
