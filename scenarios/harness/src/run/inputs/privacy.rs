//! Decides which recorded inputs are stored next to a finding, where they are committed or uploaded.
//!
//! An input is private unless something shows that it is meant to be shared: git tracks it, or it is a program or a
//! library.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use stormglass_sim::inputs::{Answer, Kind, Query};

use super::changes::{is_installed, is_setting};
use crate::outcome::COMMAND_SUFFIX;
use crate::support::secrets::is_secret_file;
use crate::support::{begins_with, cache, os};

const ELF: &[u8] = b"\x7fELF";

/// The extensions of compiled code, and of source code that is run as it is.
const COMPILED: [&str; 6] = ["beam", "class", "dll", "jar", "wasm", "war"];
const SCRIPTS: [&str; 12] = ["bash", "cjs", "js", "lua", "mjs", "php", "pl", "pm", "py", "rb", "sh", "ts"];

/// The folders into which package managers install libraries.
const PACKAGES: [&str; 4] = ["dist-packages", "gems", "node_modules", "site-packages"];

/// What belongs to an installation, such as that of Python or Java, next to its folder `bin`.
const INSTALLED: [&str; 6] = ["conf", "lib", "lib64", "libexec", "pyvenv.cfg", "release"];

/// The files of `/etc` that everyone may read, although they often hold credentials.
const SYSTEM_SETTINGS: [&str; 4] = ["environment", "gitconfig", "pip.conf", "profile"];

#[derive(Clone, Copy, PartialEq)]
enum GitStatus {
    Tracked,
    /// Git would add the file, or it is outside of any repository.
    Untracked,
    /// Git ignores the file, or cannot say.
    Ignored,
}

/// Classifies the inputs of one recording.
pub(super) struct Privacy {
    story: PathBuf,
    /// The current folder and that of the story, with their repositories, unless one is the root or the home folder.
    projects: Vec<PathBuf>,
    /// The folders above the `bin` of the programs that ran.
    installations: BTreeSet<PathBuf>,
    /// The status of each file that git does not ignore, by repository.
    repositories: BTreeMap<PathBuf, BTreeMap<PathBuf, GitStatus>>,
}

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

fn repository_of(folder: &Path) -> Option<&Path> {
    folder.ancestors().find(|folder| folder.join(".git").exists())
}

impl Privacy {
    /// Prepares for a story whose runs have read these files.
    pub(super) fn new(story: &str, files: impl Iterator<Item = PathBuf>) -> Privacy {
        let (story, here) = (canonical(Path::new(story)), canonical(Path::new(".")));
        let above_bin = |program: PathBuf| {
            let top = program.parent().filter(|bin| bin.ends_with("bin"))?.parent()?;
            // A project with a `bin` of its own is no installation.
            let is_project = here.starts_with(top) || story.starts_with(top);
            (!is_project && begins_with(&program, ELF)).then(|| top.to_owned())
        };
        let installations = files.map(|file| canonical(&file)).filter_map(above_bin).collect();
        let home = std::env::home_dir().map(|home| canonical(&home));
        let is_project = |folder: &&Path| folder.parent().is_some() && Some(*folder) != home.as_deref();
        let mut projects = Vec::new();
        for folder in story.parent().into_iter().chain([&*here]) {
            projects.extend(
                [Some(folder), repository_of(folder)]
                    .into_iter()
                    .flatten()
                    .filter(is_project)
                    .map(PathBuf::from),
            );
        }
        Privacy { story, projects, installations, repositories: BTreeMap::new() }
    }

    /// Returns whether an answer other than a file's content is private.
    pub(super) fn is_private_value(query: &Query, answer: &Answer) -> bool {
        // A variable that `.env` lacks is recorded as JSON's `null`.
        let has_value = matches!(answer, Answer::Text(text) if text != "null");
        has_value && (query.kind == Kind::Secret || is_setting(query))
    }

    /// Returns whether the file at `path` is private. `content` is that file, or a copy of it.
    pub(super) fn is_private_file(&mut self, path: &Path, content: &Path) -> bool {
        let path = &canonical(path);
        let has_extension =
            |all: &[&str]| path.extension().is_some_and(|own| all.iter().any(|it| own == *it));
        let is_saved_command = *path == self.story && path.to_string_lossy().ends_with(COMMAND_SUFFIX);
        if is_saved_command
            || has_extension(&COMPILED)
            || cache::is_of_image(path)
            || begins_with(content, ELF)
        {
            return false;
        }
        // Bytecode has the constants of its source, so it is as private as that.
        if let Some(source) = python_source(path).filter(|source| source.is_file()) {
            return self.is_private_file(&source, &source);
        }
        let is_only_for_owner = path.metadata().is_ok_and(|found| os::mode(&found) & 0o004 == 0);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let suggests_secret = is_secret_file(&name);
        if path.starts_with("/etc") {
            let is_credentials = suggests_secret && name != "passwd" || SYSTEM_SETTINGS.contains(&&*name);
            return is_only_for_owner || is_credentials && !path.starts_with("/etc/ssl/certs");
        }
        // A project may lie in `/usr/src/app`, or below a folder that is called `gems`.
        let in_project = self
            .projects
            .iter()
            .filter_map(|top| path.strip_prefix(top).ok())
            .max_by_key(|rest| rest.iter().count());
        let is_package =
            in_project.unwrap_or(path).iter().any(|part| PACKAGES.iter().any(|folder| part == *folder));
        // Libraries have sources such as `secrets.py`.
        let is_ordinary =
            !is_only_for_owner && !name.starts_with('.') && !path.iter().any(|part| part == ".git");
        let is_of_installation = self.is_of_installation(path)
            && (in_project.is_none() || !suggests_secret || has_extension(&SCRIPTS));
        if is_ordinary && (is_package || is_of_installation || is_installed(path) && in_project.is_none()) {
            return false;
        }
        match self.git_status(path) {
            GitStatus::Tracked => false,
            GitStatus::Ignored => true,
            GitStatus::Untracked if *path == self.story => false,
            GitStatus::Untracked => {
                let is_script = has_extension(&SCRIPTS) || begins_with(content, b"#!");
                !(is_script && is_ordinary && in_project.is_some()) || suggests_secret
            }
        }
    }

    fn is_of_installation(&self, path: &Path) -> bool {
        self.installations.iter().any(|top| INSTALLED.iter().any(|folder| path.starts_with(top.join(folder))))
    }

    fn git_status(&mut self, path: &Path) -> GitStatus {
        let Some(top) = path.parent().and_then(repository_of) else {
            return GitStatus::Untracked;
        };
        let files = self.repositories.entry(top.to_owned()).or_insert_with(|| files_of_repository(top));
        files.get(path).copied().unwrap_or(GitStatus::Ignored)
    }
}

/// Returns the source of a file such as `__pycache__/app.cpython-312.pyc`.
fn python_source(cache: &Path) -> Option<PathBuf> {
    let folder = cache.parent().filter(|folder| folder.ends_with("__pycache__"))?;
    let module = cache.file_name()?.to_str()?.split('.').next()?;
    Some(folder.with_file_name(format!("{module}.py")))
}

/// Lists the files that git does not ignore. If git is missing or fails, there are none.
fn files_of_repository(top: &Path) -> BTreeMap<PathBuf, GitStatus> {
    let mut git = Command::new("git");
    // In a hook of git, these variables name the repository of the hook.
    git.env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE").env_remove("GIT_WORK_TREE").current_dir(top);
    git.args([
        "-c",
        "core.fsmonitor=false",
        "ls-files",
        "-z",
        "-t",
        "--cached",
        "--others",
        "--exclude-standard",
    ]);
    let listing = git.stdin(Stdio::null()).output().map(|output| output.stdout).unwrap_or_default();
    let entry = |line: &str| {
        let (tag, name) = line.split_once(' ')?;
        Some((top.join(name), if tag == "?" { GitStatus::Untracked } else { GitStatus::Tracked }))
    };
    String::from_utf8_lossy(&listing).split('\0').filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_place_of_a_project_makes_none_of_its_files_public() {
        let folder = tempfile::tempdir().unwrap();
        let top = canonical(folder.path());
        let mut privacy = Privacy::new(top.join("gems/shop/s.toml").to_str().unwrap(), std::iter::empty());
        for (name, is_private) in [
            ("gems/shop/master.key", true),
            ("gems/shop/c.sh", false),
            ("gems/shop/node_modules/a/secrets.json", false),
            ("gems/shop/node_modules/a/.npmrc", true),
            ("settings.py", true),
        ] {
            let path = top.join(name);
            std::fs::create_dir_all(path.parent().unwrap()).and_then(|()| std::fs::write(&path, "")).unwrap();
            assert_eq!(privacy.is_private_file(&path, &path), is_private, "{name}");
        }
    }
}
