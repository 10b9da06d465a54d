//! Opening, reading, writing and copying.

use std::fs;
use std::ptr::null_mut;

use libc::*;

use crate::calls::{Fd, c, of};

probe!(flags_of_opening, |t| {
    fs::create_dir("folder").unwrap();
    std::os::unix::fs::symlink("file", "link").unwrap();
    let all =
        [O_RDONLY, O_WRONLY, O_CREAT, O_CREAT | O_EXCL, O_RDWR | O_TRUNC, O_DIRECTORY, O_NOFOLLOW, O_PATH];
    for path in ["file", "file/", "file/x", "folder", "folder/", "link", "none", "none/", "none/x", ""] {
        for flags in all {
            fs::write("file", "abc").unwrap();
            t.say(&format!("{path} {flags:#o}"), (Fd::open(path, flags), of(fs::read("file"))));
            _ = fs::remove_file("none");
        }
    }
});

probe!(the_access_mode_limits_calls, |t| {
    for flags in [O_RDONLY, O_WRONLY, O_RDWR, O_PATH] {
        fs::write("file", "abc").unwrap();
        let file = Fd::open("file", flags).unwrap();
        t.say("transfer", (file.read(1), file.write("x"), file.read(0), file.write("")));
        t.say("at an offset", (file.read_at(1, 0), file.write_at("y", 0), file.seek(0, SEEK_CUR)));
        t.say("length", [call!(ftruncate(file.number(), 2)), call!(fallocate(file.number(), 0, 0, 9))]);
        t.say("others", (call!(fsync(file.number())), call!(fchmod(file.number(), 0o600)), file.unread()));
        t.say("settings", (file.control(F_SETFL, O_APPEND), file.control(F_GETFL, 0), file.events()));
        t.say("lock", call!(flock(file.number(), LOCK_SH)));
    }
});

probe!(duplicates_share_position_and_flags, |t| {
    let file = Fd::file("file", "0123456789");
    let (copy, apart) = (file.duplicate(), Fd::open("file", O_RDONLY | O_CLOEXEC).unwrap());
    t.say("read", [file.read(2), copy.read(2), apart.read(2)]);
    copy.control(F_SETFL, O_APPEND | O_NONBLOCK | O_WRONLY).unwrap();
    t.say("flags", [&file, &apart].map(|it| (it.control(F_GETFL, 0), it.control(F_GETFD, 0))));
    t.say("appended", (file.write("a"), file.write_at("b", 0), copy.seek(0, SEEK_CUR), apart.read(20)));
    t.say("onto itself", call!(dup3(file.number(), file.number(), 0)));
    t.say("replaced", (call!(dup2(file.number(), apart.number())).is_ok(), apart.control(F_GETFD, 0)));
    let number = copy.number();
    drop(copy);
    t.say("closed", [call!(close(number)), call!(fcntl(number, F_GETFD))]);
    t.say("the number is used again", file.duplicate().number() == number);
});

probe!(offsets_beyond_the_ends, |t| {
    let file = Fd::file("file", "abc");
    t.say(
        "seek",
        [(-1, SEEK_SET), (-4, SEEK_END), (-1, SEEK_END), (0, 9), (5, SEEK_CUR)]
            .map(|(by, from)| file.seek(by, from)),
    );
    t.say(
        "a gap",
        (file.read(1), file.write(""), file.status().st_size, file.write("z"), file.read_at(20, 0)),
    );
    t.say("negative", (file.read_at(1, -1), file.write_at("x", -1), call!(ftruncate(file.number(), -1))));
    t.say("the last offset", (file.read_at(2, i64::MAX), file.write_at("xy", i64::MAX)));
    t.say("holes", [file.seek(0, SEEK_DATA), file.seek(0, SEEK_HOLE), file.seek(8, SEEK_DATA)]);
    t.say(
        "cut and grown",
        ([1, 4].map(|length| call!(truncate(c("file").as_ptr(), length))), file.read_at(9, 0)),
    );
    t.say("far", (file.write_at("far", 1 << 24), file.read_at(5, (1 << 24) - 1), file.status().st_size));
});

probe!(vectors, |t| {
    let file = Fd::file("file", "");
    let mut buffers = [*b"abc", *b"def", *b"ghi"];
    let mut parts = buffers.each_mut().map(|it| iovec { iov_base: it.as_mut_ptr().cast(), iov_len: 3 });
    parts[1].iov_len = 0;
    t.say(
        "write",
        [
            call!(writev(file.number(), parts.as_ptr(), 3)),
            call!(pwritev(file.number(), parts.as_ptr(), 1, 5)),
        ],
    );
    t.say("counts", [0, -1].map(|count| call!(readv(file.number(), parts.as_ptr(), count))));
    t.say("read", call!(preadv(file.number(), parts.as_ptr(), 3, 4)));
    t.say(
        "appending once",
        call!(syscall(SYS_pwritev2, file.number(), parts.as_ptr(), 1, 0_i64, 0_i64, RWF_APPEND)),
    );
    t.say("afterwards", (buffers, file.seek(0, SEEK_CUR), file.read_at(20, 0)));
});

probe!(synchronous_files, |t| {
    for flag in [O_SYNC, O_DSYNC] {
        let file = Fd::open("file", O_RDWR | O_CREAT | O_APPEND | flag).unwrap();
        t.say("write", (file.write("abc"), file.read_at(9, 0), call!(fdatasync(file.number()))));
        t.say("the flag stays", (file.control(F_SETFL, 0), file.control(F_GETFL, 0)));
    }
    let ([pipe, _], folder) = (Fd::pipe(0), Fd::open(".", O_RDONLY).unwrap());
    t.say("sync", [&pipe, &folder].map(|it| call!(fsync(it.number()))));
    t.say("a folder has no bytes", (folder.read(1), call!(ftruncate(folder.number(), 0))));
});

probe!(space_and_advice, |t| {
    let (file, [_reader, pipe]) = (Fd::file("file", "abcdef"), Fd::pipe(0));
    let allocate =
        |mode, offset, length| (call!(fallocate(file.number(), mode, offset, length)), file.read_at(20, 0));
    t.say(
        "grow",
        [allocate(0, 0, 2), allocate(0, 7, 2), allocate(FALLOC_FL_KEEP_SIZE, 0, 5000), allocate(0, 0, 0)],
    );
    t.say("punch", allocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 1, 2));
    t.say("a pipe", call!(fallocate(pipe.number(), 0, 0, 1)));
    for it in [&file, &pipe] {
        t.say(
            "advice",
            [POSIX_FADV_DONTNEED, 99].map(|advice| call!(posix_fadvise(it.number(), 0, 0, advice))),
        );
        t.say(
            "ranges",
            [SYNC_FILE_RANGE_WRITE, 99].map(|flags| call!(sync_file_range(it.number(), 0, 0, flags))),
        );
    }
});

probe!(the_kernel_copies, |t| {
    let (from, to, [reader, writer]) = (Fd::file("from", "0123456789"), Fd::file("to", ""), Fd::pipe(0));
    let mut offset = 4;
    t.say(
        "to a pipe",
        (call!(sendfile(writer.number(), from.number(), &raw mut offset, 3)), offset, reader.read(9)),
    );
    t.say("from the position", (call!(sendfile(to.number(), from.number(), null_mut(), 2)), from.read(1)));
    let copy = |to: &Fd, offset, flags| {
        call!(copy_file_range(from.number(), null_mut(), to.number(), offset, 99, flags))
    };
    t.say("a range", (copy(&to, null_mut(), 1), copy(&to, &raw mut offset, 0), offset, to.read_at(30, 0)));
    t.say("a range to a pipe", copy(&writer, null_mut(), 0));
    t.say("by std", (of(fs::copy("from", "third")), of(fs::read_to_string("third"))));
});

probe!(limits_of_size_and_number, |t| {
    let set =
        |resource, most| call!(setrlimit(resource, &rlimit { rlim_cur: most, rlim_max: most })).unwrap();
    call!(signal(SIGXFSZ, SIG_IGN)).unwrap();
    set(RLIMIT_FSIZE, 5);
    let file = Fd::file("file", "");
    t.say("size", [file.write("abcdefg"), file.write("h"), call!(ftruncate(file.number(), 6))]);
    set(RLIMIT_NOFILE, 200);
    let open: Vec<Fd> = std::iter::from_fn(|| Fd::open("file", O_RDONLY).ok()).collect();
    t.say("number", ((60..200).contains(&open.len()), Fd::open("new", O_CREAT), call!(dup(file.number()))));
    t.say("nothing was created", of(fs::exists("new")));
});

probe!(devices, |t| {
    for path in ["/dev/null", "/dev/zero", "/dev/full"] {
        let device = Fd::open(path, O_RDWR).unwrap();
        t.say(path, (device.read(2), device.write("abc"), device.seek(5, SEEK_SET), device.events()));
        t.say("kind", (device.status().st_mode, call!(isatty(device.number()))));
    }
    let random = Fd::open("/dev/urandom", O_RDONLY).unwrap();
    t.say("random", (random.bytes(16) != random.bytes(16), random.bytes(300).map(|it| it.len())));
});
