//! `stormglass client lambda`: uploads images, and runs functions.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use stormglass_harness::internal::{CommandError, CommandResult, print_line};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, Timeout, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, PlainClerk};
use stormglass_lambda::client;
use stormglass_lambda::message::{Failure, Tiers};
use stormglass_lambda::protocol::image::Layer;
use stormglass_lambda::spec::Probe;
use stormglass_sim::rand::below;
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// Address of the origin
    #[arg(long, value_name = "ADDR", value_parser = address)]
    origin: String,
    /// Addresses of the workers
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    workers: Vec<String>,
    #[command(flatten)]
    timeout: Timeout,
    /// Length of the chunks of images that are uploaded
    #[arg(long, value_name = "BYTES", default_value_t = 512 << 10, value_parser = clap::value_parser!(u32).range(1..=32 << 20))]
    chunk: u32,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Upload the image of a function
    Upload {
        /// Name of the function
        function: String,
        /// Directories with the layers of the image, the lowest first
        #[arg(value_name = "DIR", required = true)]
        layers: Vec<PathBuf>,
    },
    /// Run a function, which prints a file of its image
    Invoke {
        /// Name of the function
        function: String,
        /// Path of the file in its layer
        path: String,
    },
    /// Run many clients at once, and write what they did
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        match &self.command {
            Command::Upload { function, layers } => self.upload(function, layers),
            Command::Invoke { function, path } => real::block_on(self.invoke(function, path))?,
            Command::Load(load) => real::block_on(self.load(load))?,
        }
    }
}

impl Client {
    fn client(&self, probe: Probe) -> client::Client {
        let retry = self.timeout.retry();
        // This key protects nothing: all users of this command have it.
        let config = client::Config::new(self.origin.clone(), self.workers.clone(), [0; 32]);
        client::Client::new(client::Config { chunk: self.chunk, retry, probe, ..config })
    }

    fn upload(&self, function: &str, layers: &[PathBuf]) -> CommandResult {
        let read = |path: &PathBuf| {
            let mut layer = BTreeMap::new();
            read_layer(path, "", &mut layer)
                .map(|()| layer)
                .map_err(|error| CommandError::usage(format!("{}: {error}", path.display())))
        };
        let layers: Vec<Layer> = layers.iter().map(read).collect::<Result<_, _>>()?;
        match real::block_on(async { self.client(Probe::disabled()).upload(function, &layers).await })? {
            Ok(uploaded) => print_result(
                &format!("done: {} chunks, of which {} are new", uploaded.chunks, uploaded.new),
                0,
            ),
            Err(_) => self.no_answer("the function perhaps has the new image"),
        }
    }

    async fn invoke(&self, function: &str, path: &str) -> CommandResult {
        match self.client(Probe::disabled()).invoke(function, path, b"").await {
            Ok(Ok(invoked)) => {
                let Some((content, _)) = invoked.found else { return print_result("no such file", NO) };
                let Tiers { worker, caches, origin } = invoked.tiers;
                print_line(&String::from_utf8_lossy(&content))?;
                let text = format!(
                    "chunks: {worker} from the worker, {caches} from caches, {origin} from the origin"
                );
                print_result(&text, 0)
            }
            Ok(Err(failure @ (Failure::Unknown | Failure::WrongKey))) => {
                print_result(&failure.to_string(), NO)
            }
            Ok(Err(_)) | Err(_) => self.no_answer("nothing was read"),
        }
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let answered = command.run_plain(|probe| Loaded(self.client(probe))).await?;
        if answered > 0 { Ok(0) } else { self.no_answer("nothing was measured") }
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        let (origin, workers, patience) = (&self.origin, self.workers.join(","), self.timeout);
        let text = format!(
            "unknown: {origin} (--origin) or {workers} (--workers) did not answer in {patience} (--timeout); \
             {consequence}"
        );
        print_result(&text, UNKNOWN)
    }
}

/// Adds all files below a directory, with their paths from there.
fn read_layer(directory: &Path, prefix: &str, layer: &mut Layer) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            read_layer(&entry.path(), &format!("{path}/"), layer)?;
        } else {
            layer.insert(path, Some(fs::read(entry.path())?));
        }
    }
    Ok(())
}

/// A client under load.
struct Loaded(client::Client);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        let input = vec![b'-'; below(100) as usize];
        self.0.get(key, &input).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }
}
