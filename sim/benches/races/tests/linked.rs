//! The races and their fixes as tests without any setting.

mod races;

use std::{sync, thread};

use {parking_lot, tokio};

macro_rules! tests {
    ($($name:ident)*) => {
        mod racy {
            $(#[stormglass::story] async fn $name() { crate::races::$name(false).await })*
        }
        mod fixed {
            $(#[stormglass::story] async fn $name() { crate::races::$name(true).await })*
        }
    };
}

tests!(rwlock watch notify parking_lot atomics threads once);
