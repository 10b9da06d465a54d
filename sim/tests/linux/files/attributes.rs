//! Modes, owners and times.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use libc::*;

use crate::calls::{Answer, Fd, Plain, c, of};

fn set_times(path: &str, times: [(i64, i64); 2], flags: c_int) -> Answer {
    let times = times.map(|(tv_sec, tv_nsec)| timespec { tv_sec, tv_nsec });
    call!(utimensat(AT_FDCWD, c(path).as_ptr(), times.as_ptr(), flags))
}

fn times(path: &str) -> [i64; 4] {
    let status = fs::symlink_metadata(path).unwrap();
    [status.atime(), status.atime_nsec(), status.mtime(), status.mtime_nsec()]
}

probe!(modes_pass_the_mask, |t| {
    call!(umask(0o027)).unwrap();
    fs::write("file", "").unwrap();
    fs::create_dir("folder").unwrap();
    symlink("file", "link").unwrap();
    call!(mkfifo(c("pipe").as_ptr(), 0o666)).unwrap();
    t.say("new", ["file", "folder", "link", "pipe"].map(|path| fs::symlink_metadata(path).unwrap().mode()));
    t.say("the mask", call!(umask(0)));
    let may = |mode| call!(access(c("file").as_ptr(), mode));
    t.say("access", [F_OK, R_OK | W_OK, X_OK, 8].map(may));
    fs::set_permissions("link", fs::Permissions::from_mode(0o1700)).unwrap();
    t.say("changed through the link", fs::metadata("file").unwrap().mode());
});

probe!(a_file_belongs_to_its_creator, |t| {
    let file = Fd::file("file", "");
    let user = call!(geteuid()).unwrap() as u32;
    t.say("owner", file.status().st_uid == user);
    t.say(
        "given to the same",
        [call!(fchown(file.number(), user, u32::MAX)), call!(chown(c("none").as_ptr(), user, 0))],
    );
});

probe!(times_are_set_one_by_one, |t| {
    let file = Fd::file("file", "");
    symlink("file", "link").unwrap();
    t.say("both", (set_times("link", [(10, 1000), (20, 2000)], 0), times("file")));
    t.say("one", (set_times("file", [(0, UTIME_OMIT), (30, 0)], 0), times("file")));
    t.say(
        "the link",
        (set_times("link", [(1, 0), (2, 0)], AT_SYMLINK_NOFOLLOW), times("link"), times("file")),
    );
    t.say("invalid", [set_times("file", [(0, 1_000_000_000), (0, 0)], 0), set_times("none", [(0, 0); 2], 0)]);
    t.say("now", (call!(futimens(file.number(), std::ptr::null())), times("file")[2] > 30));
});

probe!(changes_renew_the_time, |t| {
    fs::create_dir("folder").unwrap();
    let file = Fd::file("folder/file", "abc");
    let changes: [(&str, &dyn Fn() -> bool); 11] = [
        ("read", &|| file.read(1).is_ok()),
        ("write", &|| file.write("x").is_ok()),
        ("write nothing", &|| file.write("").is_ok()),
        ("cut", &|| call!(ftruncate(file.number(), 1)).is_ok()),
        ("punch", &|| {
            call!(fallocate(file.number(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 1)).is_ok()
        }),
        ("open and cut", &|| Fd::open("folder/file", O_WRONLY | O_TRUNC).is_ok()),
        ("open", &|| Fd::open("folder/file", O_WRONLY | O_CREAT).is_ok()),
        ("mode", &|| call!(fchmod(file.number(), 0o600)).is_ok()),
        ("link", &|| fs::hard_link("folder/file", "folder/twin").is_ok()),
        ("move out", &|| fs::rename("folder/twin", "twin").is_ok()),
        ("create", &|| fs::create_dir("folder/inner").is_ok()),
    ];
    for (name, change) in changes {
        let paths = ["folder", "folder/file"];
        paths.iter().for_each(|path| _ = set_times(path, [(5, 0); 2], 0));
        t.say(name, (change(), paths.map(|path| times(path)[2] > 5)));
    }
});

probe!(links_and_names_renew_the_time_of_change, |t| {
    let file = Fd::file("file", "");
    let changed = || (file.status().st_ctime, file.status().st_ctime_nsec);
    let changes: [fn() -> std::io::Result<()>; 3] =
        [|| fs::hard_link("file", "twin"), || fs::rename("twin", "moved"), || fs::remove_file("moved")];
    for change in changes {
        let before = changed();
        // Longer than a tick of the coarsest clock.
        std::thread::sleep(std::time::Duration::from_millis(25));
        t.say("later", (of(change()), changed() > before));
    }
});

probe!(a_file_system_has_room, |t| {
    let mut space = statvfs::zeroed();
    t.say("calls", ["none", "."].map(|path| call!(statvfs(c(path).as_ptr(), &raw mut space))));
    t.say("sizes", (space.f_bavail > 0, space.f_bfree <= space.f_blocks, space.f_bsize.is_power_of_two()));
});
