//! Copies a redirected standard input, and leaves it in place for the next reader.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{RecvFlags, recv};
use rustix::pipe::{SpliceFlags, fcntl_getpipe_size, fcntl_setpipe_size, tee};

use super::read_all;

/// Some CI systems leave a pipe open to which nothing is ever written.
const TIMEOUT: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

/// Reads stdin without consuming it, so that a shell's `while read` loop around this command still gets its remaining lines.
/// Returns `None` if the input is not available within [`TIMEOUT`], or cannot be copied whole.
pub(super) fn peek_stdin() -> io::Result<Option<Vec<u8>>> {
    let mut file = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    // `nohup` leaves an input that is open only for writing.
    if file.is_terminal() || file.read(&mut []).is_err() {
        return Ok(Some(Vec::new()));
    }
    let kind = file.metadata()?.file_type();
    if kind.is_fifo() {
        return peek_pipe(&file);
    }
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
fn peek_socket(socket: &File) -> io::Result<Option<Vec<u8>>> {
    if !wait_for(socket, PollFlags::RDHUP)? {
        return Ok(None);
    }
    let mut bytes = vec![0; rustix::io::ioctl_fionread(socket)? as usize];
    let (count, _) = recv(socket, &mut bytes[..], RecvFlags::PEEK)?;
    (count == bytes.len()).then(|| read_all(&bytes[..])).transpose()
}

/// Waits until all writers have closed the pipe, then copies its content with `tee(2)`.
fn peek_pipe(pipe: &File) -> io::Result<Option<Vec<u8>>> {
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
