//! Listing folders.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{DirEntryExt, MetadataExt, symlink};

use libc::*;

use crate::calls::{Answer, Fd, c, of};

/// Returns the names that one call of `getdents64` returns.
fn some_names(folder: &Fd, room: usize) -> Answer<Vec<String>> {
    let mut bytes = vec![0_u8; room];
    let count = call!(syscall(SYS_getdents64, folder.number(), bytes.as_mut_ptr(), room))?;
    let (mut rest, mut names) = (&bytes[..count], Vec::new());
    while !rest.is_empty() {
        names.push(std::ffi::CStr::from_bytes_until_nul(&rest[19..]).unwrap().to_string_lossy().into_owned());
        rest = &rest[usize::from(u16::from_ne_bytes([rest[16], rest[17]]))..];
    }
    Ok(names)
}

fn remaining_names(folder: &Fd) -> Vec<String> {
    std::iter::from_fn(|| some_names(folder, 64).ok().filter(|names| !names.is_empty())).flatten().collect()
}

probe!(entries_have_kinds_and_numbers, |t| {
    fs::write("file", "").unwrap();
    fs::create_dir("folder").unwrap();
    symlink("file", "link").unwrap();
    call!(mkfifo(c("pipe").as_ptr(), 0o600)).unwrap();
    let describe = |entry: fs::DirEntry| {
        let (kind, status) = (entry.file_type().unwrap(), entry.metadata().unwrap());
        (entry.file_name(), kind.is_file(), kind.is_dir(), kind.is_symlink(), entry.ino() == status.ino())
    };
    t.say(
        "entries",
        fs::read_dir(".").unwrap().map(|entry| describe(entry.unwrap())).collect::<BTreeSet<_>>(),
    );
    t.say("others", ["file", "pipe", "none"].map(|path| of(fs::read_dir(path)).err()));
});

probe!(a_listing_comes_in_pieces_and_begins_again, |t| {
    (0..20).for_each(|number| fs::write(number.to_string(), "").unwrap());
    let folder = Fd::open(".", O_RDONLY).unwrap();
    t.say("no room", some_names(&folder, 8));
    let first = remaining_names(&folder);
    t.say("names", first.iter().collect::<BTreeSet<_>>());
    folder.seek(0, SEEK_SET).unwrap();
    t.say("the same order", remaining_names(&folder) == first);
    fs::write("later", "").unwrap();
    folder.seek(0, SEEK_SET).unwrap();
    t.say("with a new one", remaining_names(&folder).len());
});

probe!(removing_while_listing_misses_nothing, |t| {
    fs::create_dir("folder").unwrap();
    (0..50).for_each(|number| fs::write(format!("folder/{number}"), "").unwrap());
    let folder = Fd::open("folder", O_RDONLY).unwrap();
    let names =
        std::iter::from_fn(|| some_names(&folder, 100).ok().filter(|names| !names.is_empty())).flatten();
    t.say("removed", names.filter(|name| fs::remove_file(format!("folder/{name}")).is_ok()).count());
    t.say("the folder", of(fs::remove_dir("folder")));
    t.say("gone", some_names(&folder, 100));
});
