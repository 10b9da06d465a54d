//! Tracks the files that a command reads and writes, so that an output overwrites no input and no other kind of file.

use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::{MutexGuard, PoisonError};

use super::file_kind::FileKind;
use super::os::FileId;

/// The maximum number of links that are followed in one path, as in Linux.
const MAX_LINKS: u32 = 40;

#[derive(Clone, Copy, PartialEq)]
pub enum FileRole {
    Input,
    Output(FileKind),
}

#[derive(PartialEq)]
struct PathClaim {
    path: PathBuf,
    identity: PathIdentity,
    role: FileRole,
}

/// What a path refers to, however it is spelled.
#[derive(PartialEq)]
enum PathIdentity {
    Existing(FileId),
    New(PathBuf),
    /// A pipe, a device or a folder. Writing to it replaces nothing.
    Special,
}

fn claims() -> MutexGuard<'static, Vec<PathClaim>> {
    #[expect(clippy::disallowed_types, reason = "commands run outside every world")]
    static CLAIMS: std::sync::Mutex<Vec<PathClaim>> = std::sync::Mutex::new(Vec::new());
    CLAIMS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes a path absolute and resolves its symbolic links. Unlike `canonicalize`, it accepts parts that do not exist.
pub fn resolve(path: &Path) -> PathBuf {
    fn follow(resolved: &mut PathBuf, path: &Path, links_left: &mut u32) {
        for part in path.components() {
            match part {
                Component::CurDir => {}
                Component::ParentDir => _ = resolved.pop(),
                name => match resolved.join(name).read_link() {
                    Ok(target) if *links_left > 0 => {
                        *links_left -= 1;
                        follow(resolved, &target, links_left);
                    }
                    _ => resolved.push(name),
                },
            }
        }
    }
    let mut resolved = std::env::current_dir().unwrap_or_default();
    follow(&mut resolved, path, &mut { MAX_LINKS });
    resolved
}

/// Registers a file as an input or an output of this command. Fails if it is already registered
/// with another role, or if an output would overwrite a file of another kind.
pub fn claim(path: &Path, role: FileRole) -> io::Result<()> {
    let resolved = resolve(path);
    let identity = match path.metadata().or_else(|_| resolved.metadata()) {
        Ok(found) if found.is_file() => {
            PathIdentity::Existing(FileId::of_path(path).or_else(|_| FileId::of_path(&resolved))?)
        }
        Ok(_) => PathIdentity::Special,
        // An input that does not exist cannot be overwritten.
        Err(_) if role == FileRole::Input => return Ok(()),
        Err(_) => PathIdentity::New(resolved.clone()),
    };
    let mut claims = claims();
    let conflict = claims.iter().find(|other| other.identity == identity && other.role != role);
    if identity != PathIdentity::Special
        && let Some(other) = conflict
    {
        return Err(io::Error::other(if [role, other.role].contains(&FileRole::Input) {
            "the file is both an input and an output of this command, so it is not replaced; choose another path for the output"
        } else {
            "two outputs cannot go to the same file"
        }));
    }
    if let FileRole::Output(kind) = role {
        kind.check_replaceable(&resolved)?;
    }
    let claim = PathClaim { path: path.to_owned(), identity, role };
    if !claims.contains(&claim) {
        claims.push(claim);
    }
    Ok(())
}

/// Returns whether this path, with exactly this spelling, was registered as an output by `claim`.
pub fn is_claimed_output(path: &Path) -> bool {
    claims().iter().any(|claim| claim.path == path && claim.role != FileRole::Input)
}

/// Fails for a symbolic link. A folder of findings may come from someone else, so links are only
/// followed at paths that the user has named.
pub fn refuse_link(path: &Path) -> io::Result<()> {
    if path.is_symlink() {
        return Err(io::Error::other(format!(
            "{} is a symbolic link, and nothing is written through a link that you did not name; remove it",
            path.display()
        )));
    }
    Ok(())
}
