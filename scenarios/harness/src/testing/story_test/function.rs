//! The kinds of functions that `#[stormglass::story]` accepts, and how each becomes a story.

use std::time::Duration;

use futures::future::LocalBoxFuture;

use super::runtime::{
    DELAY, Runtime, draw_spurious_polls, supervise_panics_if_overridden, with_spurious_polls,
};
use crate::story::stage::Stage;

/// The name of the node that runs a function without a stage.
const NODE: &str = "main";

/// How a function without a stage runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProcessSettings {
    pub(super) is_native: bool,
    /// The tokio runtime that `flavor` or `start_paused` selects. `None` gives the default, which has several threads.
    pub(super) runtime: Option<Runtime>,
    pub(super) max_delay: Duration,
}

/// The function of a test, after its result was turned into a panic.
#[derive(Clone, Copy, Debug)]
pub enum TestFunction {
    /// A story, which starts its own nodes.
    Story(fn(Stage) -> LocalBoxFuture<'static, ()>),
    /// The main function of a process that gets a tokio runtime.
    AsyncMain(fn() -> LocalBoxFuture<'static, ()>),
    /// The whole main function of a process.
    Main(fn()),
}

impl TestFunction {
    /// Runs the function. If it is a main function, this starts its node and waits for it.
    pub(super) fn run(self, stage: Stage, settings: ProcessSettings) -> LocalBoxFuture<'static, ()> {
        let (world, ProcessSettings { is_native, runtime, max_delay }) = (stage.world(), settings);
        let node = match self {
            Self::Story(story) => return story(stage),
            Self::AsyncMain(main) if is_native => world.node(NODE, main),
            Self::Main(main) if is_native => world.node(NODE, move || async move { main() }),
            Self::AsyncMain(main) => {
                let is_spurious = draw_spurious_polls(world);
                let main = move || if is_spurious { with_spurious_polls(main()) } else { main() };
                match runtime.unwrap_or_else(|| Runtime::unless_overridden(world)) {
                    Runtime::MultiThread => world.process(NODE, main),
                    runtime => world.process(NODE, move || runtime.block_on(main())),
                }
            }
            Self::Main(main) => world.process(NODE, main),
        };
        world.allow_delay(DELAY, max_delay);
        supervise_panics_if_overridden(world);
        // The function has no way to declare these: it cannot have a storm, and its assertions are the test's claims.
        stage.without_faults();
        stage.context().evidence.note_claim();
        Box::pin(async move { _ = world.wait(node).await })
    }
}
