//! The standard input of the program. It is read once, and every seed gets all of it.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use stormglass_harness::internal::print_note;

const MOST: u64 = 16 << 20;
/// Some CI systems leave a pipe open to which nothing is ever written.
const TIMEOUT: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

/// Reads the `--stdin` file, or else this process's redirected standard input. Returns `None` if
/// standard input does not reach end of file in time.
pub(crate) fn read(path: Option<&Path>) -> io::Result<Option<Vec<u8>>> {
    let stdin = || io::stdin().as_fd().try_clone_to_owned().map(File::from);
    match path {
        Some(path) if path == Path::new("-") => read_all(stdin()?).map(Some),
        Some(path) => read_all(File::open(path)?).map(Some),
        None => Ok(peek(stdin()?)?.or_else(|| {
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

/// Reads stdin without consuming it, so that a shell's `while read` loop around this command still gets its remaining lines.
/// Returns `None` if the input is not available within [`TIMEOUT`], or cannot be copied whole.
fn peek(mut file: File) -> io::Result<Option<Vec<u8>>> {
    // `nohup` leaves an input that is open only for writing.
    if file.is_terminal() || file.read(&mut []).is_err() {
        return Ok(Some(Vec::new()));
    }
    let kind = file.metadata()?.file_type();
    if kind.is_fifo() {
        return peek_pipe(&file);
    }
    #[cfg(target_os = "linux")]
    if kind.is_socket() {
        return peek_socket(&file);
    }
    if !wait_for(&file, PollFlags::IN)? {
        return Ok(None);
    }
    let position = file.stream_position();
    let bytes = read_all(&file);
    _ = position.and_then(|position| file.seek(SeekFrom::Start(position)));
    bytes.map(Some)
}

fn wait_for(file: &File, event: PollFlags) -> io::Result<bool> {
    Ok(poll(&mut [PollFd::new(file, event)], Some(&TIMEOUT))? > 0)
}

/// Waits until the peer has shut the socket down, then copies its content. Node.js and ksh use sockets as pipes.
#[cfg(target_os = "linux")]
fn peek_socket(socket: &File) -> io::Result<Option<Vec<u8>>> {
    use rustix::net::{RecvFlags, recv};

    if !wait_for(socket, PollFlags::RDHUP)? {
        return Ok(None);
    }
    let mut bytes = vec![0; rustix::io::ioctl_fionread(socket)? as usize];
    let (count, _) = recv(socket, &mut bytes[..], RecvFlags::PEEK)?;
    (count == bytes.len()).then(|| read_all(&bytes[..])).transpose()
}

/// Waits until all writers have closed the pipe, then copies its content with `tee(2)`.
#[cfg(target_os = "linux")]
fn peek_pipe(pipe: &File) -> io::Result<Option<Vec<u8>>> {
    use rustix::pipe::{SpliceFlags, fcntl_getpipe_size, fcntl_setpipe_size, tee};

    // Nothing drains the pipe, so its writer can finish only if all output fits. 1 MiB is Linux's default maximum.
    _ = fcntl_setpipe_size(pipe, 1 << 20);
    if !wait_for(pipe, PollFlags::HUP)? {
        return Ok(None);
    }
    let (reader, writer) = io::pipe()?;
    let size = fcntl_getpipe_size(pipe)?;
    _ = fcntl_setpipe_size(&writer, size);
    let is_whole =
        tee(pipe, writer, size, SpliceFlags::NONBLOCK)? as u64 == rustix::io::ioctl_fionread(pipe)?;
    is_whole.then(|| read_all(reader)).transpose()
}

#[cfg(not(target_os = "linux"))]
fn peek_pipe(_: &File) -> io::Result<Option<Vec<u8>>> {
    Ok(None)
}
