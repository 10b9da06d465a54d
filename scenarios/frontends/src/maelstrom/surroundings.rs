//! The environment variables and host folders that a node can access. Maelstrom does not isolate
//! nodes, so wrapper scripts rely on `PATH` and on files outside their own folder.

use std::collections::BTreeSet;
use std::env;
use std::path::{Component, Path, PathBuf};

/// The environment variables that a node inherits, which locate and configure interpreters. Other
/// variables are left out because they may hold secrets, and a test's settings are saved to disk.
const INHERITED: &str = "PATH HOME LD_LIBRARY_PATH RUST_LOG RUST_BACKTRACE GODEBUG GOGC PYTHONPATH PYTHONHOME PYTHONUNBUFFERED \
                         VIRTUAL_ENV PYENV_ROOT PYENV_VERSION RUBYLIB RUBYOPT GEM_HOME GEM_PATH RBENV_ROOT RBENV_VERSION \
                         NODE_PATH NODE_OPTIONS JAVA_HOME CLASSPATH DOTNET_ROOT";

/// The folders that the simulator provides itself.
const SIMULATED: [&str; 4] = ["/dev", "/proc", "/run", "/sys"];

/// Returns `NAME=VALUE` for each inherited environment variable that is set.
pub(super) fn inherited() -> impl Iterator<Item = String> {
    INHERITED.split(' ').filter_map(|name| Some(format!("{name}={}", env::var(name).ok()?)))
}

/// Returns the top-level folders, such as `/opt` for `/opt/jdk/bin`, of `paths` and of the paths in
/// `variables`, which are environment entries such as `PATH=/a:/b`.
pub(super) fn top_folders<'a>(
    paths: impl IntoIterator<Item = &'a Path>,
    variables: &'a [String],
) -> BTreeSet<PathBuf> {
    let values = variables.iter().filter_map(|variable| Some(variable.split_once('=')?.1));
    let named = values.flat_map(|value| value.split(':')).map(Path::new);
    paths.into_iter().chain(named).filter_map(top_folder).collect()
}

/// Returns `/srv` for `/srv/ada/raft`. In `/tmp` it is one level lower, because the rest of it changes from run to run.
fn top_folder(path: &Path) -> Option<PathBuf> {
    let length = if path.starts_with("/tmp") { 3 } else { 2 };
    let parts: Vec<Component<'_>> = path.components().take(length).collect();
    let is_plain = path.is_absolute() && parts.len() == length && !parts.contains(&Component::ParentDir);
    let is_simulated = SIMULATED.iter().any(|folder| path.starts_with(folder));
    (is_plain && !is_simulated).then(|| parts.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_reads_the_top_folders_of_its_paths() {
        let paths =
            ["/srv/ada/raft/node", "/tmp/raft/bin/node", "/tmp", "/", "/proc/self", "/../etc"].map(Path::new);
        let variables = ["PATH=/opt/jdk/bin:bin".to_owned(), "RUST_LOG=debug".to_owned()];
        assert_eq!(top_folders(paths, &variables), ["/opt", "/srv", "/tmp/raft"].map(PathBuf::from).into());
    }
}
