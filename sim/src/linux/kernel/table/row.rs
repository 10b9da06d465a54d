//! The rows of the table, and the macro that writes them.

use std::ffi::c_int;

use syscalls::Sysno;

use crate::linux::kernel::failure::Result;

/// A system call, and how far it is simulated.
pub(super) struct Row {
    pub(super) call: Sysno,
    pub(super) support: Support,
    pub(super) arguments: usize,
    /// What differs from Linux, or why the call is unsupported. The reference page shows it.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test writes that page"))]
    pub(super) note: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Support {
    Full,
    /// Some of its flags or commands are unsupported. The note names them.
    Partial,
    /// Simulated for executables, and unsupported for linked processes.
    Exec,
    /// It fails with this error, and is [reported](crate::linux::kernel::failure::absent).
    Absent(c_int),
    /// It fails with this error without a report: libraries try it routinely, and fall back on a call that is simulated.
    Optional(c_int),
}

/// The result of a handler. One without a value returns 0 to the program.
pub(super) trait Returned {
    fn into_result(self) -> Result;
}

impl Returned for Result {
    fn into_result(self) -> Result {
        self
    }
}

impl Returned for Result<()> {
    fn into_result(self) -> Result {
        self.map(|()| 0)
    }
}

/// Defines a part of the table: its `ROWS`, and `answer`, which calls their handlers.
///
/// ```text
/// calls! { |sys|
///     /// The note.
///     Partial openat(dirfd, path, flags, mode).await;
///     Full dup(fd) => sys.duplicate(fd, 0, false);
///     /// The reason.
///     Absent(ENOSYS) fanotify_init | fanotify_mark;
/// }
/// ```
/// The handler is the method of `Caller` that has the call's name, or the expression after `=>`. Each argument gets the
/// [type](crate::linux::kernel::abi::Argument) that the handler takes, or the one after a colon.
macro_rules! calls {
    (|$sys:ident| $(
        $(#[doc = $note:literal])* $(#[cfg($condition:meta)])?
        $support:ident $(($errno:ident))? $($name:ident)|+
        $(($($argument:ident $(: $type:ty)?),*))? $(.$wait:tt)? $(=> $handler:expr)?;
    )+) => {
        pub(super) const ROWS: &[&[super::row::Row]] = &[$($(#[cfg($condition)])? {
            let support = super::row::Support::$support $((libc::$errno))?;
            let arguments = <[&str]>::len(&[$($(stringify!($argument)),*)?]);
            let note = concat!($($note),*);
            &[$(super::row::Row { call: syscalls::Sysno::$name, support, arguments, note }),+]
        }),+];

        pub(super) async fn answer(
            $sys: &$crate::linux::kernel::Caller<'_>,
            call: syscalls::Sysno,
            _registers: &$crate::linux::kernel::Arguments,
        ) -> $crate::linux::kernel::Result {
            match call {
                $($(#[cfg($condition)])? $(syscalls::Sysno::$name)|+ => {
                    $(
                        let [$($argument,)* ..] = *_registers;
                        $(let $argument $(: $type)? = $crate::linux::kernel::abi::Argument::from_register($argument);)*
                    )?
                    calls!(@handler $sys [$($name)+] [$(($($argument),*))?] [$($wait)?] $($handler)?)
                })+
                _ => unreachable!("{call} is in another part of the table"),
            }
        }
    };
    (@handler $sys:ident $names:tt $arguments:tt [] $handler:expr) => { super::row::Returned::into_result($handler) };
    (@handler $sys:ident [$name:ident $($alias:ident)*] [$arguments:tt] [$($wait:tt)?]) => {
        super::row::Returned::into_result($sys.$name $arguments $(.$wait)?)
    };
    (@handler $sys:ident $names:tt [] []) => { unreachable!("an unsupported call has no handler") };
}
pub(super) use calls;
