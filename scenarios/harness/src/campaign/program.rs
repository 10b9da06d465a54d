//! Finds and identifies the running program, so that a finding can tell whether the code has changed.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::OnceLock;

use stormglass_sim::inputs::hash;

/// Returns the file of this program, which is started again for each worker. On Linux it is the running
/// program itself, even if the file was replaced or deleted since.
pub(super) fn file() -> io::Result<PathBuf> {
    let running = PathBuf::from("/proc/self/exe");
    if cfg!(target_os = "linux") && running.exists() { Ok(running) } else { std::env::current_exe() }
}

/// Returns the version of Stormglass with a hash of this program: `0.1.0+5f3a9c0d12ab34cd`. A seed means the
/// same run only in the same build.
pub(crate) fn build() -> &'static str {
    static BUILD: OnceLock<String> = OnceLock::new();
    BUILD.get_or_init(|| {
        let version = env!("CARGO_PKG_VERSION");
        let hash = file().and_then(File::open).and_then(hash_program);
        hash.map_or_else(|_| version.to_owned(), |hash| format!("{version}+{hash:016x}"))
    })
}

/// The type and owner fields of the ELF note in which the linker stores its hash of the program.
const BUILD_ID_NOTE: &[u8] = b"\x03\0\0\0GNU\0";

/// Hashes a program file. If the linker has put a build ID into the first page, that page and the
/// file's size are enough. This saves reading a large debug build at every start.
fn hash_program(file: File) -> io::Result<u64> {
    let mut first_page = Vec::new();
    (&file).take(4096).read_to_end(&mut first_page)?;
    // The window includes up to 32 bytes of the ID, so that an ID cut off by the page is not used.
    if first_page.windows(BUILD_ID_NOTE.len() + 32).any(|note| note.starts_with(BUILD_ID_NOTE)) {
        return hash(first_page.chain(&file.metadata()?.len().to_le_bytes()[..]));
    }
    hash(first_page.chain(file))
}

/// Returns the version of Stormglass in the identity of a build.
fn version(build: &str) -> &str {
    build.split('+').next().unwrap_or_default()
}

/// Returns the identity of a result that two builds have contributed to: `0.1.0+5f3a9c0d12ab34cd.77c0a1b2c3d4e5f6`.
pub(super) fn both_builds(first: &str, second: &str) -> String {
    let hashes = |build: &str| build.split_once('+').map_or("unknown", |(_, hashes)| hashes).to_owned();
    let (known, new) = (hashes(first), hashes(second));
    if known.split('.').any(|hash| hash == new) {
        first.to_owned()
    } else {
        format!("{}+{known}.{new}", version(first))
    }
}

/// Derives a first seed from a text. It is stable across versions, and small enough for JSON readers with floats.
pub fn seed_of(text: &str) -> u64 {
    hash(text.as_bytes()).unwrap_or_default() >> 12
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn texts_have_distant_seeds() {
        let seeds: BTreeSet<u64> = (0..2000).map(|night| seed_of(&format!("night-{night}"))).collect();
        let closest = seeds.iter().zip(seeds.iter().skip(1)).map(|(one, next)| next - one).min();
        assert!(seeds.len() == 2000 && closest > Some(1_000_000), "{closest:?}");
        assert!(seeds.iter().all(|seed| *seed < 1 << 53));
    }

    #[test]
    fn only_a_program_without_a_build_id_is_read_to_its_end() {
        let hash_of = |note: &[u8], id: u8, end: &[u8]| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, [note, &[id; 20], &[0; 5000], end].concat()).unwrap();
            hash_program(file.reopen().unwrap()).unwrap()
        };
        let original = hash_of(BUILD_ID_NOTE, 1, b"a");
        assert_eq!(original, hash_of(BUILD_ID_NOTE, 1, b"b"));
        assert_ne!(original, hash_of(BUILD_ID_NOTE, 2, b"a"));
        assert_ne!(original, hash_of(BUILD_ID_NOTE, 1, b"aa"));
        assert_ne!(hash_of(b"", 1, b"a"), hash_of(b"", 1, b"b"));
    }

    #[test]
    fn the_builds_of_a_result_are_listed_once() {
        assert_eq!(both_builds("0.1.0+aa", "0.1.0+bb"), "0.1.0+aa.bb");
        assert_eq!(both_builds("0.1.0+aa.bb", "0.1.0+aa"), "0.1.0+aa.bb");
        assert_eq!(both_builds("0.1.0", "0.1.0+bb"), "0.1.0+unknown.bb", "version 0.1.0 had no hash");
        assert_eq!(version("0.1.0+aa.bb"), "0.1.0");
        assert_eq!(version(build()), env!("CARGO_PKG_VERSION"));
    }
}
