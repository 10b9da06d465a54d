//! Tests the command on hosts that refuse a system call.

use std::fs;
use std::process::{Command, Stdio};

use crate::Test;
use crate::executables::story;
use crate::shell::{AS_COMMAND, Finished, finish};

pub(crate) const TESTS: &[Test] = &[
    ("hosts::only_a_chosen_memory_limit_must_be_possible", only_a_chosen_memory_limit_must_be_possible),
    ("hosts::a_child_that_cannot_be_traced_is_explained", a_child_that_cannot_be_traced_is_explained),
];

/// Runs its arguments. The system call `CALL` gets `ANSWER` if its arguments pass `FILTER`.
const WRAPPER: &str = "#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>
#define LOAD(offset) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offset)
#define ALLOW_UNLESS(test, value) BPF_JUMP(BPF_JMP | test, value, 1, 0), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)
int main(int argc, char **argv) {
    struct sock_filter rules[] = {LOAD(0), ALLOW_UNLESS(BPF_JEQ, CALL), FILTER BPF_STMT(BPF_RET, ANSWER)};
    struct sock_fprog program = {sizeof rules / sizeof *rules, rules};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program)) return 99;
    return execv(argv[1], argv + 1);
}";

fn call_with(definitions: [&str; 3], line: &str) -> Option<Finished> {
    let folder = story("", "")?;
    fs::write(folder.path().join("host.c"), WRAPPER).unwrap();
    finish(Command::new("cc").args(definitions).args(["host.c", "-o", "host"]).current_dir(&folder)).code(0);
    let mut host = Command::new(folder.path().join("host"));
    host.arg(std::env::current_exe().unwrap()).args(line.split(' ')).env(AS_COMMAND, "1");
    Some(finish(host.stdin(Stdio::null()).current_dir(&folder)))
}

fn only_a_chosen_memory_limit_must_be_possible() {
    let sets_limit =
        "-DFILTER=LOAD(24), ALLOW_UNLESS(BPF_JEQ, RLIMIT_AS), LOAD(32), ALLOW_UNLESS(BPF_JGT, 0),";
    let host = ["-DCALL=SYS_prlimit64", sets_limit, "-DANSWER=SECCOMP_RET_ERRNO | 22"];
    let Some(ran) = call_with(host, "run rough/holds --seed 1") else { return };
    ran.code(0);
    call_with(host, "run rough/holds --seed 1 --memory 1G").unwrap().code(70).stderr("leave out --memory");
}

fn a_child_that_cannot_be_traced_is_explained() {
    // The call pretends to succeed, so the parent only sees that its child has ended.
    let host = ["-DCALL=SYS_ptrace", "-DFILTER=", "-DANSWER=SECCOMP_RET_ERRNO"];
    let Some(ran) = call_with(host, "exec --seed 1 -- true") else { return };
    ran.code(64).stderr("user-mode emulation");
}
