//! The subsystems that a node lacks. Each fails as on a Linux that was built without it, or in a container that forbids it.

use super::row::calls;

calls! { |_sys|
    /// Many hosts forbid io_uring, so programs fall back on epoll and threads.
    Absent(ENOSYS) io_uring_setup | io_uring_enter | io_uring_register;
    /// Message queues are not simulated. Use Unix sockets instead.
    Absent(ENOSYS) msgget | msgsnd | msgrcv | msgctl | mq_open | mq_unlink | mq_timedsend | mq_timedreceive | mq_notify
        | mq_getsetattr;
    /// The mounts and namespaces of a node are fixed, as in a container.
    Absent(EPERM) mount | umount2 | pivot_root | open_tree | move_mount | fsopen | fsconfig | fsmount | fspick
        | mount_setattr | unshare | setns;
    /// The test sets the clocks, the name and the power of a node.
    Absent(EPERM) settimeofday | clock_settime | sethostname | setdomainname | reboot;
    /// A node has no kernel to administer.
    Absent(ENOSYS) init_module | finit_module | delete_module | kexec_load | kexec_file_load | swapon | swapoff | acct
        | syslog | quotactl | quotactl_fd | vhangup;
    /// A sandbox would have to be enforced, and none is simulated.
    Absent(ENOSYS) seccomp | landlock_create_ruleset | landlock_add_rule | landlock_restrict_self | add_key | request_key
        | keyctl | memfd_secret;
    /// These observe the real kernel and CPU, which differ between runs.
    Absent(ENOSYS) perf_event_open | bpf | kcmp | userfaultfd;
    /// Simulated disks have neither fanotify nor file handles.
    Absent(ENOSYS) fanotify_init | fanotify_mark | name_to_handle_at | open_by_handle_at;
    /// Older kernels lack them, so programs have other ways.
    Absent(ENOSYS) futex_waitv | process_madvise | process_mrelease | pidfd_getfd | sched_setattr | sched_getattr;
    /// Obsolete, or only for the kernel's own use.
    Absent(ENOSYS) remap_file_pages | lookup_dcookie | nfsservctl | restart_syscall;
    /// Obsolete, or only for the kernel's own use.
    #[cfg(target_arch = "x86_64")]
    Absent(ENOSYS) ustat | sysfs | _sysctl | uselib | create_module | get_kernel_syms | query_module | getpmsg
        | putpmsg | afs_syscall | tuxcall | security | vserver | epoll_ctl_old | epoll_wait_old | uprobe | uretprobe;
    /// A node has neither I/O ports nor 32-bit segments.
    #[cfg(target_arch = "x86_64")]
    Absent(ENOSYS) iopl | ioperm | modify_ldt | set_thread_area | get_thread_area;
    /// As on a machine without NUMA and protection keys.
    Optional(ENOSYS) mbind | get_mempolicy | set_mempolicy | set_mempolicy_home_node | migrate_pages | move_pages
        | pkey_alloc | pkey_free | pkey_mprotect;
    /// libc then uses `getcpu` and `clone`.
    Optional(ENOSYS) rseq | clone3;
}
