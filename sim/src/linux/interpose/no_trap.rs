//! A stub for the CPU architectures on which raw system calls are not trapped.

pub(crate) fn is_available() -> bool {
    crate::guard::warn_of_platform();
    false
}

pub(crate) fn dispatch() {}

pub(crate) fn arm() {
    crate::guard::warn_of_platform();
}
