//! Tests parallel tasks with the oldest supported tokio and with the newest, which use different versions of `parking_lot`.

use super::Step;

const MANIFEST: &str = "--manifest-path sim/tests/tokio_versions/Cargo.toml";

/// The last patch release of the version that the workspace requires.
const OLDEST: &str = "1.39.3";

/// Optimised code has its atomic operations in other forms, some of which only the line tables show. So one of the two
/// versions has both. The simulator reads line tables only if it is optimised itself.
const OPTIMISED: [&str; 4] = [
    "tokio.opt-level=2",
    "tokio-versions.opt-level=2",
    "tokio-versions.debug=1",
    "stormglass-sim.opt-level=1",
];

pub(super) fn steps() -> [Step; 4] {
    [
        format!("generate-lockfile {MANIFEST}"),
        format!("test {MANIFEST}"),
        format!("update {MANIFEST} tokio --precise {OLDEST}"),
        format!(
            "test {MANIFEST} {}",
            OPTIMISED.map(|it| format!("--config profile.dev.package.{it}")).join(" ")
        ),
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
