//! Tests parallel tasks with the oldest supported tokio and with the newest, since they hook its private functions.

use super::Step;

const MANIFEST: &str = "--manifest-path sim/tests/tokio_versions/Cargo.toml";

/// The last patch release of the version that the workspace requires.
const OLDEST: &str = "1.39.3";

pub(super) fn steps() -> [Step; 4] {
    [
        format!("generate-lockfile {MANIFEST}"),
        format!("test {MANIFEST}"),
        format!("update {MANIFEST} tokio --precise {OLDEST}"),
        // Optimisation could inline the hooked functions, so one of the two versions has it.
        format!("test {MANIFEST} --config profile.dev.package.tokio.opt-level=2"),
    ]
    .map(Step::new)
}

#[cfg(test)]
mod tests {
    use super::OLDEST;

    #[test]
    fn the_oldest_version_is_the_one_that_the_workspace_requires() {
        let manifest = std::fs::read_to_string(crate::root().join("Cargo.toml")).unwrap();
        let (required, _patch) = OLDEST.rsplit_once('.').unwrap();
        assert!(manifest.contains(&format!("tokio = {{ version = \"{required}\"")));
    }
}
