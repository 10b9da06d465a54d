//! The standard input of the program. It is read once, and every seed gets all of it.

#[cfg(target_os = "linux")]
mod peek;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use stormglass_harness::internal::print_note;

#[cfg(target_os = "linux")]
use self::peek::peek_stdin;

const MOST: u64 = 16 << 20;

/// Reads the `--stdin` file, or else this process's redirected standard input. Returns `None` if
/// standard input does not reach end of file in time.
pub(crate) fn read(path: Option<&Path>) -> io::Result<Option<Vec<u8>>> {
    match path {
        Some(path) if path == Path::new("-") => read_all(io::stdin()).map(Some),
        Some(path) => read_all(File::open(path)?).map(Some),
        None => Ok(peek_stdin()?.or_else(|| {
            print_note("the standard input has not ended, so the program gets none; redirect a file, or use `exec --stdin -`");
            None
        })),
    }
}

fn read_all(input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(MOST + 1).read_to_end(&mut bytes)? as u64 > MOST {
        return Err(io::Error::other("it has more than 16 MiB; let the program read a file instead"));
    }
    Ok(bytes)
}

#[cfg(not(target_os = "linux"))]
fn peek_stdin() -> io::Result<Option<Vec<u8>>> {
    Err(stormglass_harness::internal::os::needs_linux("running executables"))
}
