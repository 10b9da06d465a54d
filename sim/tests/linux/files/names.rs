//! Paths, links and renaming.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, symlink};

use libc::*;

use crate::calls::{Fd, c, of};

/// Fills a new folder with names of each kind, and enters it.
fn furnish(folder: &str) {
    for inner in ["empty", "full/inner"] {
        fs::create_dir_all(format!("{folder}/{inner}")).unwrap();
    }
    std::env::set_current_dir(folder).unwrap();
    fs::write("file", "f").unwrap();
    fs::hard_link("file", "twin").unwrap();
    symlink("full", "link").unwrap();
    symlink("nowhere", "dangling").unwrap();
}

const PATHS: [&str; 13] = [
    "file",
    "file/",
    "twin",
    "empty",
    "empty/",
    "empty/.",
    "full",
    "full/inner",
    "link",
    "link/",
    "dangling",
    "none",
    "none/",
];

probe!(renaming_each_kind_onto_each, |t| {
    for (number, (from, to)) in PATHS.iter().flat_map(|from| PATHS.map(|to| (from, to))).enumerate() {
        furnish(&number.to_string());
        t.say(&format!("{from} to {to}"), (of(fs::rename(from, to)), of(fs::symlink_metadata(from)).is_ok()));
        std::env::set_current_dir("..").unwrap();
    }
});

probe!(creating_and_removing_each_kind, |t| {
    let changes: [fn(&str) -> std::io::Result<()>; 7] = [
        |path| fs::remove_file(path),
        |path| fs::remove_dir(path),
        |path| fs::create_dir(path),
        |path| fs::write(path, ""),
        |path| symlink("file", path),
        |path| fs::hard_link("file", path),
        |path| fs::hard_link(path, "new"),
    ];
    for (number, path) in PATHS.iter().enumerate() {
        for (kind, change) in changes.iter().enumerate() {
            furnish(&format!("{number}-{kind}"));
            t.say(&format!("change {kind} of {path}"), of(change(path)));
            std::env::set_current_dir("..").unwrap();
        }
    }
});

probe!(renaming_with_flags, |t| {
    furnish("folder");
    let rename = |from, to, flags: u32| {
        call!(syscall(SYS_renameat2, AT_FDCWD, c(from).as_ptr(), AT_FDCWD, c(to).as_ptr(), flags))
    };
    t.say(
        "not replacing",
        [rename("file", "twin", RENAME_NOREPLACE), rename("twin", "new", RENAME_NOREPLACE)],
    );
    t.say("exchange", ["none", "full/inner", "file"].map(|other| rename("full", other, RENAME_EXCHANGE)));
    t.say("afterwards", (of(fs::read_to_string("full")), of(fs::exists("file/inner"))));
    t.say("both", rename("file", "new", RENAME_EXCHANGE | RENAME_NOREPLACE));
});

probe!(a_file_outlives_its_names, |t| {
    let file = Fd::file("one", "abc");
    fs::hard_link("one", "two").unwrap();
    t.say("the same", (fs::metadata("two").unwrap().ino() == file.status().st_ino, file.status().st_nlink));
    for name in ["one", "two"] {
        fs::remove_file(name).unwrap();
        t.say("removed", (file.status().st_nlink, file.write_at("x", 3), file.read_at(9, 0)));
    }
    t.say(
        "a new one",
        (Fd::file("one", "new").status().st_ino == file.status().st_ino, call!(fsync(file.number()))),
    );
});

probe!(links_are_followed, |t| {
    furnish("folder");
    for (target, name) in
        [("full/inner", "deep"), ("loop", "loop"), ("../file", "full/up"), ("file/", "slash")]
    {
        symlink(target, name).unwrap();
    }
    let here = std::env::current_dir().unwrap();
    for path in [
        "deep/..",
        "deep/../up",
        "loop",
        "loop/x",
        "slash",
        "dangling",
        "file/..",
        "none/..",
        "link//./inner/",
    ] {
        t.say(path, of(fs::canonicalize(path)).map(|it| it.strip_prefix(&here).unwrap().to_owned()));
        t.say(
            "status",
            [fs::metadata(path), fs::symlink_metadata(path)].map(|it| of(it).map(|it| it.mode() & S_IFMT)),
        );
    }
    t.say("targets", ["slash", "file", "none", "link/"].map(|path| of(fs::read_link(path))));
    t.say("the length is that of the target", fs::symlink_metadata("deep").unwrap().len());
    t.say("an empty target", of(symlink("", "new")));
});

probe!(names_are_bytes, |t| {
    let names =
        [&b"\xff\xfe"[..], "ü".as_bytes(), b"a\nb", &[b'n'; 255], &[b'n'; 256]].map(OsStr::from_bytes);
    t.say("create", names.map(|name| of(fs::write(name, ""))));
    let mut listed: Vec<_> = fs::read_dir(".").unwrap().map(|entry| entry.unwrap().file_name()).collect();
    listed.sort();
    t.say("listed", listed);
    t.say("long paths", [2047, 2048].map(|count| of(fs::metadata("./".repeat(count))).is_ok()));
});

probe!(paths_below_an_open_folder, |t| {
    furnish("folder");
    let (folder, file) = (Fd::open("full", O_PATH).unwrap(), Fd::open("file", O_RDONLY).unwrap());
    fs::rename("full", "empty/moved").unwrap();
    let create = |below: c_int| call!(openat(below, c("new").as_ptr(), O_CREAT, 0o600)).map(Fd::own);
    t.say("create", [create(folder.number()), create(file.number()), create(-5)]);
    t.say("it has followed", of(fs::exists("empty/moved/new")));
    call!(fchdir(folder.number())).unwrap();
    t.say("the working folder", std::env::current_dir().unwrap().ends_with("empty/moved"));
    fs::remove_dir_all("../moved").unwrap();
    t.say("removed", (of(std::env::current_dir()), create(AT_FDCWD), folder.status().st_nlink));
});

probe!(temporary_files, |t| {
    let mut template = *b"scratch-XXXXXX\0";
    let file = call!(mkstemp(template.as_mut_ptr().cast())).map(Fd::own).unwrap();
    t.say("by libc", (file.status().st_mode, call!(remove(template.as_ptr().cast()))));
    let named = tempfile::NamedTempFile::new_in(".").unwrap();
    t.say("kept", (named.persist_noclobber("kept").is_ok(), of(tempfile::tempfile_in(".")).is_ok()));
    t.say("left", fs::read_dir(".").unwrap().map(|entry| entry.unwrap().file_name()).collect::<Vec<_>>());
});
