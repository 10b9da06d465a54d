//! Calls that list a directory.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::{c_char, c_int, c_void};
use std::ptr::null_mut;

use libc::dirent;

use super::{paths, result};
use crate::fs::{self, DirEntry};
use crate::guard::interpose::process::process;
use crate::guard::interpose::{fail, interpose};
use crate::process::linked::waiting::{answer, wait};
use crate::process::linked::{KERNEL, file};

/// The open `DIR` streams of simulated directories, by address. Those of the host's directories belong to
/// libc.
pub(in crate::process::linked) type Listings = RefCell<BTreeMap<usize, Listing>>;

/// An open directory, and what is left of its entries.
pub(in crate::process::linked) struct Listing {
    number: c_int,
    entries: Vec<DirEntry>,
    /// The entry that was returned last.
    current: Box<dirent>,
}

/// Begins to list an open directory.
fn list(number: c_int) -> *mut c_void {
    let listed = file(number).and_then(|file| file.on_disk().map(|folder| wait(fs::read_dir(&folder.path))));
    let entries = listed.unwrap_or_else(|| Err(std::io::Error::from_raw_os_error(libc::EBADF)));
    let mut entries = match entries {
        Ok(entries) => entries,
        Err(error) => {
            result(Err::<isize, _>(error));
            return null_mut();
        }
    };
    entries.reverse();
    // SAFETY: zero is valid for all parts.
    let current: Box<dirent> = Box::new(unsafe { std::mem::zeroed() });
    let address = std::ptr::from_ref(&*current) as usize;
    KERNEL.listings.borrow_mut().insert(address, Listing { number, entries, current });
    address as *mut c_void
}

/// Calls `f` with a listing. Returns `None` if it belongs to the host.
fn with_listing<R>(listing: *mut c_void, f: impl FnOnce(&mut Listing) -> R) -> Option<R> {
    process()?;
    answer(|| KERNEL.listings.borrow_mut().get_mut(&(listing as usize)).map(f))
}

interpose! {
    fn opendir(path: *const c_char) -> *mut c_void, absent null_mut();
    // SAFETY: the caller's own path.
    if let Some(number) = process().and_then(|_| unsafe { paths::open(libc::AT_FDCWD, path, libc::O_DIRECTORY) }) => {
        if number < 0 { null_mut() } else { answer(|| list(number)) }
    };

    fn fdopendir(number: c_int) -> *mut c_void, absent null_mut();
    if let Some(_file) = file(number) => answer(|| list(number));

    fn readdir(listing: *mut c_void) -> *mut dirent, absent null_mut();
    if let Some(entry) = with_listing(listing, Listing::next) => entry;

    fn readdir64(listing: *mut c_void) -> *mut dirent, absent null_mut();
    if let Some(entry) = with_listing(listing, Listing::next) => entry;

    fn dirfd(listing: *mut c_void) -> c_int, absent fail(libc::ENOSYS);
    if let Some(number) = with_listing(listing, |listing| listing.number) => number;

    fn closedir(listing: *mut c_void) -> c_int, absent fail(libc::ENOSYS);
    if let Some(number) = with_listing(listing, |listing| listing.number) => answer(|| {
        KERNEL.listings.borrow_mut().remove(&(listing as usize));
        result(KERNEL.close(number).map(|()| 0)) as c_int
    });
}

impl Listing {
    /// Returns the next entry; null at the end.
    fn next(&mut self) -> *mut dirent {
        let Some(entry) = self.entries.pop() else { return null_mut() };
        self.current.d_ino = 1;
        self.current.d_type = if entry.is_dir { libc::DT_DIR } else { libc::DT_REG };
        self.current.d_reclen = size_of::<dirent>() as u16;
        // Keep the terminating NUL.
        let room = self.current.d_name.len() - 1;
        self.current.d_name.fill(0);
        for (to, from) in self.current.d_name[..room].iter_mut().zip(entry.name.bytes()) {
            *to = from as c_char;
        }
        &raw mut *self.current
    }
}
