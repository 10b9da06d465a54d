//! The standard input of the program. It is read once, and every seed gets all of it.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::path::Path;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use stormglass_harness::internal::print_note;

const MOST: u64 = 16 << 20;
/// Some CI systems leave a pipe open to which nothing is ever written.
const SILENCE: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

/// Reads the file of `--stdin`, or else what is redirected into this command.
pub(crate) fn read(path: Option<&Path>) -> io::Result<Vec<u8>> {
    let mut file = match path.filter(|path| *path != Path::new("-")) {
        Some(path) => File::open(path)?,
        None => File::from(io::stdin().as_fd().try_clone_to_owned()?),
    };
    let mut bytes = Vec::new();
    // `nohup` leaves an input that is open only for writing.
    if path.is_none() && (file.is_terminal() || file.read(&mut []).is_err()) {
        return Ok(bytes);
    }
    if path.is_none() && poll(&mut [PollFd::new(&file, PollFlags::IN)], Some(&SILENCE))? == 0 {
        print_note("the standard input is silent, so the program gets none; `--stdin -` waits for it");
        return Ok(bytes);
    }
    let position = file.stream_position();
    (&file).take(MOST + 1).read_to_end(&mut bytes)?;
    // A loop of the shell may be reading the same file.
    _ = position.and_then(|position| file.seek(SeekFrom::Start(position)));
    if bytes.len() as u64 > MOST {
        return Err(io::Error::other("it has more than 16 MiB; let the program read a file instead"));
    }
    Ok(bytes)
}
