//! Finds the paths that the output of a failed program names: files that it has written, and those that it could not see.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use stormglass_harness::internal::shell_word;
use stormglass_sim::process::Program;
use stormglass_sim::{NodeId, World, guard};

use super::story::Command;
use crate::output::without_colors;

/// The bytes of output that are searched at least. A test may name its file long before its last line.
const MAX_OUTPUT: usize = 2 << 20;

/// The most different words that are looked up on the node's disk, and the most lines that are checked for missing files.
const MAX_WORDS: usize = 2000;
const MAX_COMPLAINTS: usize = 100;

/// How programs say that a file does not exist, in lower case.
const COMPLAINTS: [&str; 8] = [
    "no such file",
    "not found",
    "not exist",
    "enoent",
    "cannot open",
    "can't open",
    "can't cd",
    "cannot find",
];

/// The program sees these folders anyway, or has its own files in them.
const SYSTEM: &str = "/bin /dev /etc /lib /lib64 /nix/store /proc /sbin /sys /usr";

/// The latest output of a program.
#[derive(Clone, Default)]
pub(super) struct NamedPaths(Rc<RefCell<Vec<u8>>>);

impl NamedPaths {
    pub(super) fn listen(&self, program: Program) -> Program {
        let output = self.0.clone();
        program.on_line(move |_, line| {
            let mut output = output.borrow_mut();
            if output.len() > 2 * MAX_OUTPUT {
                output.drain(..MAX_OUTPUT);
            }
            output.extend_from_slice(line);
            output.push(b'\n');
        })
    }

    fn text(&self) -> String {
        without_colors(&String::from_utf8_lossy(&self.0.borrow()))
    }

    /// Returns the files that the program has written and named in its output, the latest mention first.
    ///
    /// Naming a folder selects its files only if the program has created that folder. Otherwise a mention of `/tmp`
    /// would select every temporary file.
    pub(super) fn written(&self, command: &Command, world: World, node: NodeId) -> Vec<PathBuf> {
        let text = self.text();
        let mut seen = BTreeSet::new();
        let words = text.lines().rev().flat_map(paths_in).filter(|word| seen.insert(*word)).take(MAX_WORDS);
        let mut files = Vec::new();
        for path in words.map(|word| normalized(&command.folder.join(word))) {
            let is_on_disk = world.disk(node, |disk| disk.metadata(&path)).is_ok();
            if is_on_disk && !guard::suspend(|| path.is_dir()) {
                files.extend(world.written_files(node, &path));
            }
        }
        let mut seen = BTreeSet::new();
        files.retain(|file| seen.insert(file.clone()));
        files
    }

    /// Returns advice on the last path that the program has missed, after a line break.
    pub(super) fn advice(&self, command: &Command) -> Option<String> {
        let text = self.text();
        let complains = |line: &&str| {
            let line = line.to_ascii_lowercase();
            COMPLAINTS.iter().any(|words| line.contains(words))
        };
        let missed = text.lines().rev().filter(complains).take(MAX_COMPLAINTS).flat_map(subjects_of);
        // A path that leaves the folder is worth a look in whatever words the program complains.
        let outside =
            text.lines().rev().take(MAX_COMPLAINTS).flat_map(subjects_of).filter(|it| it.starts_with("../"));
        let mut paths = missed.chain(outside).flat_map(|word| meanings(word, &command.folder));
        guard::suspend(|| paths.find_map(|path| advice_on(&path, command)))
    }
}

/// Returns the words of a line that may be paths.
fn paths_in(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split(|c: char| c.is_whitespace() || "'\"`‘’:;,=()[]<>".contains(c));
    let words = words.map(|word| word.strip_prefix("//").unwrap_or(word).trim_end_matches(['.', '!']));
    words.filter(|word| word.contains(['/', '.']) && word.contains(char::is_alphabetic))
}

/// Returns the paths of a line except for places such as `/src/store.go:12`, which only say who has printed it.
fn subjects_of(line: &str) -> impl Iterator<Item = &str> {
    paths_in(line).filter(|word| {
        let after = line.split_once(&format!("{word}:")).map_or("", |(_, after)| after);
        !after.starts_with(|c: char| c.is_ascii_digit())
    })
}

/// Returns the absolute paths that a printed path may mean. A script may have printed it after entering a subfolder of
/// `folder`, so `../../a` is also tried as `../a`.
fn meanings(word: &str, folder: &Path) -> Vec<PathBuf> {
    let shorter =
        std::iter::successors(Some(word), |it| it.strip_prefix("../").filter(|it| it.starts_with("../")));
    shorter.map(|word| normalized(&folder.join(word))).collect()
}

fn advice_on(path: &Path, command: &Command) -> Option<String> {
    let shown = |path: &Path| {
        shell_word(&relative(path, &std::env::current_dir().unwrap_or_default()).to_string_lossy())
    };
    let Ok(real) = path.canonicalize() else {
        let (program, source) = (shown(path), path.with_extension("go"));
        let command = format!("go build -o {program} {}", shown(&source));
        return (path.extension().is_none() && source.is_file())
            .then(|| format!("\n{program} has not been built: `{command}` builds it"));
    };
    // The program also sees the folders that lead to those that it may read.
    let is_given = |given: &PathBuf| real.starts_with(given) || given.starts_with(&real);
    let installation = command.program.parent().filter(|it| it.ends_with("bin")).and_then(Path::parent);
    let is_visible = command.readable.iter().chain([&command.folder, &command.program]).any(is_given)
        || installation.is_some_and(|top| top.parent().is_some() && real.starts_with(top))
        || SYSTEM.split(' ').any(|folder| real.starts_with(folder))
        || real.parent() == Some(Path::new("/"));
    let path = shown(path);
    (!is_visible).then(|| format!("\nthe program does not see {path}: --readable {path} shows it"))
}

/// Resolves `..` without asking the host, which may lack the folders.
fn normalized(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(part);
        }
    }
    normal
}

/// Returns the way from `folder` to a path, unless the two have only the root in common.
pub(super) fn relative(path: &Path, folder: &Path) -> PathBuf {
    let mut ancestors = folder.ancestors().filter(|it| it.parent().is_some()).enumerate();
    let way = ancestors
        .find_map(|(depth, top)| Some(Path::new(&"../".repeat(depth)).join(path.strip_prefix(top).ok()?)));
    way.unwrap_or_else(|| path.to_owned())
}
