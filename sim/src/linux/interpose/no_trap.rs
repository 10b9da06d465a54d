//! CPUs for which system calls are not trapped.

pub(crate) fn is_available() -> bool {
    crate::guard::warn_of_platform();
    false
}

pub(crate) fn dispatch() {}

pub(crate) fn arm() {
    crate::guard::warn_of_platform();
}
