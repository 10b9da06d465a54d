//! The server: executes requests on the [`Store`] one by one, and reports to the observer.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_sim::net::rpc::{self, Request};

use crate::bugs::Bug;
use crate::message::{Append, Command, Get, Put};
use crate::protocol::Store;
use crate::spec::{Ghost, Observation, Probe};

requests! {
    Get -> String;
    Put -> String;
    Append -> String;
}

/// The configuration of a server.
pub type Config = stormglass_base::server_config::ServerConfig<Bug, Ghost>;

/// Runs a server until its port fails. Its data is in memory only and does not survive a crash.
///
/// # Errors
/// When the port cannot be opened or fails.
pub fn run(config: Config) -> LocalBoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let mut server = rpc::Server::bind(&config.address).await?;
        let handler = Rc::new(Handler { store: RefCell::new(Store::new(config.bugs)), probe: config.probe });
        serve(&mut server, &handler, |get: Get| Command::Get(get));
        serve(&mut server, &handler, |put: Put| Command::Put(put));
        serve(&mut server, &handler, |append: Append| Command::Append(append));
        server.serve().await
    })
}

struct Handler {
    store: RefCell<Store>,
    probe: Probe,
}

fn serve<R: Request<Reply = String>>(
    server: &mut rpc::Server,
    handler: &Rc<Handler>,
    wrap: fn(R) -> Command,
) {
    let handler = Rc::clone(handler);
    server.on_maybe(move |_, request: R| {
        let reply = handler.handle(wrap(request));
        async move { reply }
    });
}

impl Handler {
    fn handle(&self, command: Command) -> Option<String> {
        let by = command.by();
        let store = &mut *self.store.borrow_mut();
        let effects = store.step(&command);
        if effects.executed {
            self.probe.observe(|| Observation::Executed(command));
        } else if matches!(command, Command::Get(_)) {
            let (kept, clerks) = (store.kept(by.clerk), store.clerks());
            self.probe.observe(|| Observation::Read { by, kept, clerks });
        }
        effects.reply
    }
}
