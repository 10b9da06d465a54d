//! What a process learns about itself, by calls and in `/proc`.

use std::ffi::CStr;
use std::fs;
use std::sync::mpsc;

use libc::*;

use crate::calls::{Fd, Plain, of};

fn text(path: &str) -> String {
    fs::read_to_string(path).unwrap()
}

/// Returns the first word after a label.
fn field(path: &str, label: &str) -> String {
    let text = text(path);
    text.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next()).unwrap().to_owned()
}

probe!(files_and_calls_agree, |t| {
    let pid = std::process::id().to_string();
    let told = [
        field("/proc/self/status", "Pid:"),
        field("/proc/self/stat", ""),
        fs::read_link("/proc/self").unwrap().display().to_string(),
    ];
    t.say("number", told.map(|it| it == pid));
    let mut names = utsname::zeroed();
    call!(uname(&raw mut names)).unwrap();
    for (name, file) in
        [(names.sysname, "ostype"), (names.nodename, "hostname"), (names.release, "osrelease")]
    {
        let name = name.map(|byte| byte.to_ne_bytes()[0]);
        let name = CStr::from_bytes_until_nul(&name).unwrap().to_str().unwrap();
        t.say(file, text(&format!("/proc/sys/kernel/{file}")).trim() == name);
    }
    t.say("folder", fs::read_link("/proc/self/cwd").unwrap() == std::env::current_dir().unwrap());
    t.say("arguments", text("/proc/self/cmdline").split_terminator('\0').eq(std::env::args()));
    call!(setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 500, rlim_max: 500 })).unwrap();
    t.say("limit", (field("/proc/self/limits", "Max open files"), call!(sysconf(_SC_OPEN_MAX))));
});

probe!(files_have_the_usual_form, |t| {
    t.say(
        "fields",
        ["/proc/self/statm", "/proc/uptime", "/proc/loadavg"]
            .map(|path| text(path).split_whitespace().count()),
    );
    t.say("status", text("/proc/self/stat").rsplit_once(") ").unwrap().1.split(' ').count());
    t.say("memory", field("/proc/meminfo", "MemTotal:").parse::<u64>().is_ok());
    t.say("processors", std::thread::available_parallelism().is_ok());
    let ids = |name: &str| [(); 2].map(|()| text(&format!("/proc/sys/kernel/random/{name}")));
    t.say("ids", [ids("uuid"), ids("boot_id")].map(|[one, other]| (one.len(), one == other)));
});

probe!(descriptors_and_threads_are_listed, |t| {
    let count = |path| fs::read_dir(path).unwrap().count();
    let before = ["/proc/self/fd", "/proc/self/task"].map(count);
    let (file, (sender, receiver)) = (Fd::file("file", "abc"), mpsc::channel::<()>());
    let other = std::thread::spawn(move || receiver.recv());
    t.say("more", [count("/proc/self/fd") - before[0], count("/proc/self/task") - before[1]]);
    let path = format!("/proc/self/fd/{}", file.number());
    t.say("link", (of(fs::read_link(&path)).map(|it| it.ends_with("file")), file.read(1), text(&path)));
    drop((file, sender));
    t.say("closed", (of(fs::read_link(&path)), other.join().unwrap()));
});
