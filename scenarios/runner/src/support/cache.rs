//! The user's cache, which lies outside of the project, so that nothing in it is committed or uploaded.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::{env, fs};

use stormglass_sim::rand::random_u64;

use super::inputs::hash_text;
use super::os;

const VARIABLE: &str = "STORMGLASS_CACHE";

/// The beginning of the name of a folder for unpacked layers of images.
pub const LAYERS: &str = "layers-";
const PRIVATE: &str = "private";

fn root() -> Option<PathBuf> {
    let set = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let of_user = || set("XDG_CACHE_HOME").or_else(|| Some(env::home_dir()?.join(".cache")));
    set(VARIABLE).or_else(|| Some(of_user()?.join("stormglass")))
}

/// Returns a folder of the cache, and creates it if necessary.
pub fn folder(name: &str) -> io::Result<PathBuf> {
    let advice = |why| io::Error::other(format!("{why}; set {VARIABLE} to a folder outside of the project"));
    let folder = root().ok_or_else(|| advice("HOME is not set".to_owned()))?.join(name);
    fs::create_dir_all(&folder)
        .and_then(|()| fs::canonicalize(&folder))
        .map_err(|error| advice(format!("{}: {error}", folder.display())))
}

/// Returns whether a canonical path is a file of an unpacked image.
pub(crate) fn is_of_image(path: &Path) -> bool {
    let below = root().and_then(|root| path.strip_prefix(root.canonicalize().ok()?).ok());
    below.is_some_and(|below| below.to_string_lossy().starts_with(LAYERS))
}

/// Returns the folder for what may be secret, which only its owner can read, and creates it if necessary.
pub fn private_folder() -> io::Result<PathBuf> {
    let folder = folder(PRIVATE)?;
    // Some file systems have no permissions.
    _ = os::set_mode(&folder, 0o700);
    // The home folder may itself be a repository.
    create_once(&folder.join(".gitignore"), b"*\n")?;
    Ok(folder)
}

/// Returns the path that a private file has or would have, without creating anything.
pub fn private_path(name: &str) -> PathBuf {
    let path = root().unwrap_or_default().join(PRIVATE).join(name);
    std::path::absolute(&path).unwrap_or(path)
}

/// Returns the name of the file for these private bytes. It may be shared: it is a hash with a salt that stays in the
/// cache, so it does not help to guess them.
pub fn private_name(bytes: &[u8]) -> io::Result<String> {
    let path = private_folder()?.join("salt");
    create_once(&path, [(); 4].map(|()| random_u64().to_le_bytes()).as_flattened())?;
    let salt = fs::read(path)?;
    Ok(hash_text(&[&salt, bytes, &salt].concat()[..]))
}

/// Stores private bytes, and returns their [`private_name`].
pub fn keep_private(bytes: &[u8]) -> io::Result<String> {
    let name = private_name(bytes)?;
    create_once(&private_path(&name), bytes)?;
    Ok(name)
}

/// Creates a file that only its owner can read, unless it exists. Other processes may do so at the same time.
fn create_once(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if !path.exists() {
        let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        file.write_all(bytes)?;
        match file.persist_noclobber(path) {
            Err(failed) if !path.exists() => return Err(failed.error),
            _ => {}
        }
    }
    Ok(())
}
