//! The kinds of functions that `#[stormglass::story]` accepts, and how each becomes a story.

use futures::future::LocalBoxFuture;

use crate::story::stage::Stage;

/// The name of the node that runs a function without a stage.
const NODE: &str = "main";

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
    pub(super) fn run(self, stage: Stage, is_native: bool) -> LocalBoxFuture<'static, ()> {
        let world = stage.world();
        let node = match self {
            Self::Story(story) => return story(stage),
            Self::AsyncMain(main) if is_native => world.node(NODE, main),
            Self::Main(main) if is_native => world.node(NODE, move || async move { main() }),
            Self::AsyncMain(main) => world.process(NODE, main),
            Self::Main(main) => world.process(NODE, main),
        };
        // The function has no way to declare these: it cannot have a storm, and its assertions are the test's claims.
        stage.without_faults();
        stage.context().evidence.note_claim();
        Box::pin(async move { _ = world.wait(node).await })
    }
}
