//! Two parallel tests set the same environment variable. After github.com/microsoft/wassette/pull/675.

use std::sync::Mutex;
use std::{env, thread};

fn main() {
    let lock = Mutex::new(());
    let test = |path: &str| {
        let _guard = env::args().nth(1).map(|_| lock.lock());
        env::set_var("CONFIG", path);
        assert_eq!(env::var("CONFIG").as_deref(), Ok(path));
        env::remove_var("CONFIG");
    };
    thread::scope(|scope| {
        scope.spawn(|| test("a.toml"));
        scope.spawn(|| test("b.toml"));
    });
}
