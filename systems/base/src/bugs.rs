//! Planted bugs: known mistakes that a run can switch on, to prove that the checks find them.
//!
//! A system's `bugs` module lists its planted bugs with `known_bugs!`, next to the wrong variants of the
//! code. A function that a bug changes has one visible hook: `if self.bugs.has(Bug::X)`, or a call of a
//! function in `bugs`. The set of switched-on bugs is a run-time value, so one binary has the right system
//! and all wrong ones.
//!
//! Some planted bugs are harmless: they change the code, but break no promise. They are the control group: a
//! check that reports one of them is wrong.

use std::fmt;
use std::marker::PhantomData;

/// The planted bugs of one system.
pub trait Known: Copy + fmt::Debug + Eq + 'static {
    /// All bugs, in the order of the enum.
    const ALL: &'static [Self];
    /// Returns the name for command lines and replay files, in kebab case.
    fn name(self) -> &'static str;
    /// Returns the name of the property that the bug breaks: one of `spec`, `linearizable`, `serializable` or `live`;
    /// empty if harmless. A run may violate another property first, which notices a consequence earlier; `cargo
    /// xtask bugs` counts these.
    fn clause(self) -> &'static str;
    /// Returns the story that must find the bug, or must not report it if it is harmless.
    fn story(self) -> &'static str;
    /// Returns whether the bug breaks no promise.
    fn is_harmless(self) -> bool;
    /// Returns the index of the bug in [`Known::ALL`].
    fn index(self) -> u32;
}

/// The set of bugs that are switched on in a run.
#[derive(PartialEq, Eq)]
pub struct Bugs<B> {
    bits: u128,
    kind: PhantomData<B>,
}

impl<B: Known> Bugs<B> {
    /// No bugs: the right system.
    pub const NONE: Bugs<B> = Bugs { bits: 0, kind: PhantomData };

    /// Returns the set of one bug.
    pub fn only(bug: B) -> Self {
        Self::NONE.with(bug)
    }

    /// Returns the set with `bug` added.
    #[must_use]
    pub fn with(self, bug: B) -> Self {
        Bugs { bits: self.bits | 1 << bug.index(), kind: PhantomData }
    }

    /// Returns whether `bug` is switched on.
    #[inline]
    pub fn has(self, bug: B) -> bool {
        self.bits & 1 << bug.index() != 0
    }

    /// Returns the bugs of the set, in the order of the enum.
    pub fn iter(self) -> impl Iterator<Item = B> {
        B::ALL.iter().copied().filter(move |&bug| self.has(bug))
    }
}

impl<B> Clone for Bugs<B> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<B> Copy for Bugs<B> {}

impl<B: Known> Default for Bugs<B> {
    fn default() -> Self {
        Self::NONE
    }
}

impl<B: Known> FromIterator<B> for Bugs<B> {
    fn from_iter<I: IntoIterator<Item = B>>(bugs: I) -> Self {
        bugs.into_iter().fold(Self::NONE, Self::with)
    }
}

impl<B: Known> fmt::Debug for Bugs<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter().map(Known::name)).finish()
    }
}

/// The error for a name that no bug of the system has.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no bug of {system} is called `{name}`; its bugs are: {known}")]
pub struct UnknownBug {
    /// The system.
    pub system: &'static str,
    /// The unknown name.
    pub name: String,
    /// The names of its bugs, separated by commas.
    pub known: String,
}

/// Returns the bug called `name`, or an error that lists the names of all bugs.
pub fn parse<B: Known>(system: &'static str, name: &str) -> Result<B, UnknownBug> {
    B::ALL.iter().copied().find(|bug| bug.name() == name).ok_or_else(|| UnknownBug {
        system,
        name: name.to_owned(),
        known: B::ALL.iter().map(|bug| bug.name()).collect::<Vec<_>>().join(", "),
    })
}

/// Declares a system's enum of bugs with its [`Known`], and `Bugs`, the type of a set of them.
#[macro_export]
macro_rules! known_bugs {
    ($(#[$enum_doc:meta])* $system:literal $bug:ident {
        $($(#[$doc:meta])* $variant:ident = $name:literal, breaks $clause:literal, caught_by $story:literal;)+
    } $(harmless {
        $($(#[$harmless_doc:meta])* $harmless:ident = $harmless_name:literal, survives $harmless_story:literal;)+
    })?) => {
        $(#[$enum_doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $bug { $($(#[$doc])* $variant,)+ $($($(#[$harmless_doc])* $harmless,)+)? }

        /// A set of planted bugs.
        pub type Bugs = $crate::bugs::Bugs<$bug>;

        impl $bug {
            /// All bugs; the harmless ones are at the end.
            pub const ALL: &'static [$bug] = &[$($bug::$variant,)+ $($($bug::$harmless,)+)?];

            /// Returns the name for command lines and replay files.
            pub fn name(self) -> &'static str {
                match self { $($bug::$variant => $name,)+ $($($bug::$harmless => $harmless_name,)+)? }
            }

            /// Returns the name of the property that the bug breaks: one of `spec`, `linearizable`, `serializable`
            /// or `live`; empty if the bug is harmless.
            pub fn clause(self) -> &'static str {
                match self { $($bug::$variant => $clause,)+ $($($bug::$harmless => "",)+)? }
            }

            /// Returns the story that must find the bug, or must not report it if it is harmless.
            pub fn story(self) -> &'static str {
                match self { $($bug::$variant => $story,)+ $($($bug::$harmless => $harmless_story,)+)? }
            }
        }

        impl $crate::bugs::Known for $bug {
            const ALL: &'static [Self] = Self::ALL;
            fn name(self) -> &'static str { self.name() }
            fn clause(self) -> &'static str { self.clause() }
            fn story(self) -> &'static str { self.story() }
            fn is_harmless(self) -> bool { self.clause().is_empty() }
            #[inline]
            fn index(self) -> u32 { self as u32 }
        }

        impl std::str::FromStr for $bug {
            type Err = $crate::bugs::UnknownBug;
            fn from_str(name: &str) -> Result<Self, Self::Err> { $crate::bugs::parse($system, name) }
        }

        impl std::fmt::Display for $bug {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result { f.write_str(self.name()) }
        }
    };
}
