//! Decides which recorded inputs are stored next to a finding, where they are committed or uploaded.
//!
//! This file lists what may be shared: what git tracks, compiled programs, installed libraries and system files.
//! Everything else is private. So if the list lacks a kind of file, a replay elsewhere may fail, but no secret leaks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use stormglass_sim::inputs::{Answer, Kind, Query};

use super::changes::is_setting;
use super::settings::has_settings;
use crate::outcome::COMMAND_SUFFIX;
use crate::support::{begins_with, cache, os, secrets};

const ELF: &[u8] = b"\x7fELF";

/// The extensions of compiled code other than ELF.
const COMPILED: &str = "beam class dll jar wasm war";

/// The folders into which package managers install libraries.
const PACKAGES: &str = "dist-packages node_modules site-packages";

/// What belongs to an installation, such as that of Python, next to its folder `bin`.
const INSTALLED: &str = "lib lib64 libexec pyvenv.cfg";

/// The folders that the packages of the system fill.
const SYSTEM: &str =
    "/bin /lib /lib64 /sbin /usr/bin /usr/include /usr/lib /usr/lib64 /usr/libexec /usr/sbin /usr/share";

/// The files and folders of `/etc` that libc and the runtimes of languages read. A `*` stands for a version.
const SYSTEM_SETTINGS: &str = "ca-certificates crypto-policies debian_version fonts gai.conf group host.conf hosts inputrc \
    java-* ld.so.* locale.alias localtime magic mime.types networks nsswitch.conf os-release passwd perl pki/ca-trust \
    protocols python3* resolv.conf services shells ssl/certs ssl/openssl.cnf terminfo timezone";

/// Classifies the inputs of one recording.
pub(super) struct Privacy {
    story: PathBuf,
    /// The current folder and that of the story, with their repositories, unless one is the root or the home folder.
    projects: Vec<PathBuf>,
    /// The folders above the `bin` of the programs that ran.
    installations: BTreeSet<PathBuf>,
    repositories: BTreeMap<PathBuf, TrackedFiles>,
}

/// The files of a repository whose changes git tracks.
struct TrackedFiles {
    all: BTreeSet<PathBuf>,
    /// Those that differ from what the user has added or committed.
    modified: BTreeSet<PathBuf>,
}

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

fn repository_of(folder: &Path) -> Option<&Path> {
    folder.ancestors().find(|folder| folder.join(".git").exists())
}

fn is_listed(name: Option<&std::ffi::OsStr>, list: &str) -> bool {
    name.is_some_and(|name| list.split(' ').any(|entry| name == entry))
}

impl Privacy {
    /// Prepares for a story whose runs have read these files.
    pub(super) fn new(story: &str, files: impl Iterator<Item = PathBuf>) -> Privacy {
        let (story, here) = (canonical(Path::new(story)), canonical(Path::new(".")));
        let above_bin = |program: PathBuf| {
            let top = program.parent().filter(|bin| bin.ends_with("bin"))?.parent()?;
            begins_with(&program, ELF).then(|| top.to_owned())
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

    /// Returns whether the file at `path` may be stored with a finding. `content` is that file, or a copy of it.
    pub(super) fn may_share(&mut self, path: &Path, content: &Path) -> bool {
        let path = &canonical(path);
        // Bytecode has the constants of its source, so it is as private as that.
        if let Some(source) = python_source(path).filter(|source| source.is_file()) {
            return self.may_share(&source, &source);
        }
        // `exec` has written this file next to its findings, and has left out what is private.
        let is_saved_command = *path == self.story && path.to_string_lossy().ends_with(COMMAND_SUFFIX);
        is_saved_command
            || cache::is_of_image(path)
            || self.is_installed(path)
            || is_listed(path.extension(), COMPILED)
            || begins_with(content, ELF)
            || self.is_tracked(path, content)
    }

    /// Returns the inputs of which even the name is private, as when a secret argument was looked up as a program.
    ///
    /// The path of a file that may be shared is public whatever it resembles, and so are the folders above it. That also
    /// holds for the inputs of `shared`, which an earlier finding has listed.
    pub(super) fn with_secret_names(
        &mut self,
        answers: &BTreeMap<Query, Answer>,
        shared: Option<&BTreeSet<Query>>,
    ) -> BTreeSet<Query> {
        let has_secret = |name: &str| secrets::mask(name) != name;
        let suspects = Vec::from_iter(answers.keys().filter(|query| has_secret(&query.name)));
        let mut public = BTreeSet::new();
        for query in &suspects {
            let path = query.path();
            if shared.is_some_and(|shared| shared.contains(query))
                || path.is_file() && self.may_share(&path, &path)
            {
                public.extend(path.ancestors().map(|above| above.display().to_string()));
            }
        }
        public.retain(|path| has_secret(path));
        let is_public = |name: &str| {
            let mut rests = public.iter().filter_map(|path| name.strip_prefix(path));
            rests.any(|rest| rest.is_empty() || rest.starts_with('/') && !has_secret(rest))
        };
        suspects.into_iter().filter(|query| !is_public(&query.name)).cloned().collect()
    }

    /// Returns whether a file belongs to an installed library or the system, is not hidden, and is readable by all.
    fn is_installed(&self, path: &Path) -> bool {
        // A project may lie in `/usr/share/app`, or have a folder `bin`. So within it, only folders of packages count.
        let project = self.projects.iter().filter(|top| path.starts_with(top)).min();
        let top = path.ancestors().find(|folder| match project {
            Some(project) => folder.starts_with(project) && has_packages(folder),
            None => has_packages(folder) || is_of_system(folder) || self.is_of_installation(folder),
        });
        let Some(Ok(rest)) = top.map(|top| path.strip_prefix(top)) else { return false };
        rest.iter().all(|part| !part.as_encoded_bytes().starts_with(b"."))
            && path.metadata().ok().is_none_or(|found| os::mode(&found) & 0o004 != 0)
    }

    fn is_of_installation(&self, entry: &Path) -> bool {
        let Some(top) = entry.parent().filter(|top| self.installations.contains(*top)) else { return false };
        // The `conf` of a JDK has the defaults of its libraries. That of a server has the user's passwords.
        is_listed(entry.file_name(), INSTALLED)
            || is_listed(entry.file_name(), "conf release") && top.join("lib/modules").is_file()
    }

    fn is_tracked(&mut self, path: &Path, content: &Path) -> bool {
        let Some(top) = path.parent().and_then(repository_of) else { return false };
        let tracked = self.repositories.entry(top.to_owned()).or_insert_with(|| tracked_files(top));
        // CI may overwrite a committed `changeme` with the real password. The text of a story is public in any case.
        let is_overwritten =
            tracked.modified.contains(path) && path != self.story && has_settings(path, content);
        tracked.all.contains(path) && !is_overwritten
    }
}

fn has_packages(folder: &Path) -> bool {
    // Projects have folders called `gems` too, but only RubyGems keeps their specifications next to them.
    is_listed(folder.file_name(), PACKAGES)
        || folder.ends_with("gems") && folder.with_file_name("specifications").is_dir()
}

fn is_of_system(entry: &Path) -> bool {
    let Ok(setting) = entry.strip_prefix("/etc") else { return is_listed(Some(entry.as_os_str()), SYSTEM) };
    let setting = setting.to_string_lossy();
    SYSTEM_SETTINGS
        .split(' ')
        .any(|known| known.strip_suffix('*').map_or(setting == known, |start| setting.starts_with(start)))
}

/// Returns the source of a file such as `__pycache__/app.cpython-312.pyc`.
fn python_source(cache: &Path) -> Option<PathBuf> {
    let folder = cache.parent().filter(|folder| folder.ends_with("__pycache__"))?;
    let module = cache.file_name()?.to_str()?.split('.').next()?;
    Some(folder.with_file_name(format!("{module}.py")))
}

/// Lists the files whose changes git tracks. If git is missing or fails, there are none.
fn tracked_files(top: &Path) -> TrackedFiles {
    let mut git = Command::new("git");
    // In a hook of git, these variables name the repository of the hook.
    git.env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE").env_remove("GIT_WORK_TREE").current_dir(top);
    git.args(["-c", "core.fsmonitor=false", "ls-files", "-z", "-v", "--cached", "--modified"]);
    let listing = git.stdin(Stdio::null()).output().map(|output| output.stdout).unwrap_or_default();
    let listing = String::from_utf8_lossy(&listing);
    let tagged =
        |tag: &str| listing.split('\0').filter_map(|line| Some(top.join(line.strip_prefix(tag)?))).collect();
    // A file has another tag after `--assume-unchanged` or `--skip-worktree`, with which users hide their own passwords.
    TrackedFiles { all: tagged("H "), modified: tagged("C ") }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_listed_kinds_of_files_are_shared() {
        let folder = tempfile::tempdir().unwrap();
        let top = canonical(folder.path());
        let files = [
            ("node_modules/shop/server/bin/server", true),
            ("opt/db/bin/db", true),
            ("node_modules/shop/s.toml", false),
            ("node_modules/shop/settings.py", false),
            ("node_modules/shop/server/lib/accounts.json", false),
            ("node_modules/shop/gems/billing/master.key", false),
            ("node_modules/shop/node_modules/a/secrets.json", true),
            ("node_modules/shop/node_modules/.pnpm/a/node_modules/a/index.js", true),
            ("node_modules/shop/node_modules/.cache/page.js", false),
            ("opt/db/lib/words.txt", true),
            ("opt/db/conf/db.properties", false),
        ];
        for (name, _) in files {
            let (path, content) = (top.join(name), if name.contains("/bin/") { ELF } else { b"" });
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, content).and_then(|()| os::set_mode(&path, 0o644)).unwrap();
        }
        let story = top.join("node_modules/shop/s.toml");
        let mut privacy = Privacy::new(story.to_str().unwrap(), files.iter().map(|(name, _)| top.join(name)));
        let system =
            [("/etc/java-0/net.properties", true), ("/etc/shop.yml", false), ("/usr/src/shop/a", false)];
        for (name, is_shared) in files.into_iter().chain(system) {
            assert_eq!(privacy.may_share(&top.join(name), &top.join(name)), is_shared, "{name}");
        }
    }
}
