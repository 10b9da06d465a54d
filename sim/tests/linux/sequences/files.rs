//! Calls for files, names and pipes.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};

use libc::*;

use super::table::{Kind, Slot, Table, brief, said};
use crate::calls::{Fd, c, of};
use crate::files::locks::range;

/// None leads out of the folder of the sequence.
const PATHS: [&str; 12] = ["a", "a", "a", "b", "b", "b", "c", "a/a", "a/b", "b/a", "a/", "b/."];

pub(super) fn open(table: &mut Table) -> Option<String> {
    let ([index], path) = (table.free()?, table.pick(&PATHS));
    let flags = table.pick(&[O_RDONLY, O_WRONLY, O_RDWR, O_RDWR])
        | table.pick(&[0, O_CREAT, O_CREAT, O_CREAT | O_EXCL])
        | table.pick(&[0, 0, 0, O_APPEND, O_TRUNC, O_NOFOLLOW]);
    let opened = Fd::open(path, flags).map(|file| {
        let kind = if file.status().st_mode & S_IFMT == S_IFDIR { Kind::Folder } else { Kind::File };
        table.put(index, kind, file, None);
        index
    });
    said!("open", (path, format!("{flags:o}")), opened)
}

pub(super) fn names(table: &mut Table) -> Option<String> {
    let (path, other) = (table.pick(&PATHS), table.pick(&PATHS));
    // File systems differ in the sizes and links of folders.
    let describe = |it: fs::Metadata| (it.mode() & 0o170_777, (!it.is_dir()).then(|| (it.len(), it.nlink())));
    match table.below(12) {
        0 | 1 => said!("mkdir", path, of(fs::create_dir(path))),
        2 => said!("rmdir", path, of(fs::remove_dir(path))),
        3 => said!("unlink", path, of(fs::remove_file(path))),
        // Versions of Linux differ in which error comes first if the new name ends in a slash.
        4 | 5 if other.ends_with('/') => None,
        4 | 5 => said!("rename", (path, other), of(fs::rename(path, other))),
        6 => said!("link", (path, other), of(fs::hard_link(path, other))),
        7 => said!("symlink", (other, path), of(symlink(other, path))),
        8 => said!(
            "stat",
            path,
            [fs::metadata(path), fs::symlink_metadata(path)].map(|it| of(it).map(describe))
        ),
        9 => said!("readlink", path, of(fs::read_link(path))),
        10 => said!("truncate", path, call!(truncate(c(path).as_ptr(), 3))),
        _ => {
            let names = fs::read_dir(path)
                .map(|all| all.map(|it| it.unwrap().file_name()).collect::<std::collections::BTreeSet<_>>());
            said!("list", path, of(names))
        }
    }
}

pub(super) fn content(table: &mut Table) -> Option<String> {
    let Slot { index, kind, file, .. } = table.slot()?;
    let (offset, length) = (table.pick(&[-2, 0, 0, 3, 4090, 9000]), table.pick(&[0, 1, 10, 5000]));
    match table.below(9) {
        0 | 1 => said!("pread", (index, length, offset), brief(file.read_at(length, offset))),
        2 => said!("pwrite", (index, length, offset), file.write_at(&table.text(length), offset)),
        3 | 4 if kind != Kind::Folder => {
            let whence = table.pick(&[SEEK_SET, SEEK_CUR, SEEK_END]);
            said!("seek", (index, offset, whence), file.seek(offset, whence))
        }
        5 => said!("ftruncate", (index, offset), call!(ftruncate(file.number(), offset))),
        6 if kind == Kind::File => said!("fstat", index, (file.status().st_size, file.status().st_nlink)),
        7 if kind == Kind::File => {
            let operation = table.pick(&[LOCK_SH, LOCK_EX, LOCK_UN]);
            said!("flock", (index, operation), call!(flock(file.number(), operation | LOCK_NB)))
        }
        8 if kind == Kind::File => {
            let (command, lock) =
                (table.pick(&[F_SETLK, F_OFD_SETLK]), table.pick(&[F_RDLCK, F_WRLCK, F_UNLCK]));
            said!(
                "lock",
                (index, command, lock, offset, length),
                range(&file, command, lock, offset, length as i64).err()
            )
        }
        _ => None,
    }
}

pub(super) fn pipe(table: &mut Table) -> Option<String> {
    match table.below(4) {
        0 => {
            let ([index], flags) = (table.free()?, table.pick(&[0, EFD_SEMAPHORE]));
            table.put(index, Kind::Counter, Fd::counter(1, flags), None);
            said!("eventfd", flags, index)
        }
        1 => {
            let ([index], access) = (table.free()?, table.pick(&[O_RDONLY, O_WRONLY, O_RDWR]));
            _ = call!(mkfifo(c("pipe").as_ptr(), 0o600));
            let opened =
                Fd::open("pipe", access | O_NONBLOCK).map(|end| table.put(index, Kind::Pipe, end, None));
            said!("open a pipe", (index, access), opened)
        }
        _ => {
            let indices: [usize; 2] = table.free()?;
            indices
                .into_iter()
                .zip(Fd::pipe(0))
                .for_each(|(index, end)| table.put(index, Kind::Pipe, end, None));
            said!("pipe", (), indices)
        }
    }
}
