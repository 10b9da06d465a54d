//! Running the code of a node outside of a world: on tokio, with real sockets, files and clocks.

use std::future::Future;
use std::io;
use std::pin::{Pin, pin};

/// Runs the main function of a node on this thread until it returns.
///
/// # Errors
/// If the runtime cannot be created.
///
/// # Panics
/// If called in a world or within another runtime.
pub fn block_on<F: Future>(main: F) -> io::Result<F::Output> {
    let mut output = None;
    run(pin!(async { output = Some(main.await) }))?;
    Ok(output.expect("the main function has returned"))
}

/// Makes all [`rpc`](crate::net::rpc) servers of this process refuse callers that do not know `token`, and sends it with
/// all calls. Call this before the first connection. The token is not encrypted, and has no effect in a world.
///
/// # Panics
/// If the process has another token already.
pub fn require_token(token: &str) {
    let own = crate::net::rpc::OWN_TOKEN.get_or_init(|| token.to_owned());
    assert!(own == token, "this process has another token already");
}

/// The non-generic body of [`block_on`], so that tokio's runtime is compiled once.
fn run(main: Pin<&mut dyn Future<Output = ()>>) -> io::Result<()> {
    assert!(
        !crate::engine::is_simulated(),
        "real::block_on called in a world, whose nodes are simulated already"
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let local = tokio::task::LocalSet::new();
    local.block_on(&runtime, main);
    Ok(())
}
