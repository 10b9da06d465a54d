//! A headless Chromium, controlled over a pipe with the DevTools protocol.

use std::env;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::{Value, json};

/// The names under which it is installed.
const NAMES: [&str; 4] = ["chromium-headless-shell", "chromium", "google-chrome", "chromium-browser"];

/// Flags that keep the browser from the network, and from everything that a page does not need.
const FLAGS: [&str; 8] = [
    "--headless",
    "--remote-debugging-pipe",
    "--disable-gpu",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
];

/// A browser with one page.
pub(crate) struct Browser {
    process: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    next: u64,
    session: Option<String>,
    /// What the page reported: requests, errors, messages of the console.
    pub(crate) events: Vec<Value>,
    _profile: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser. If none is installed, prints a note and returns `None`.
    pub(crate) fn start() -> Option<Browser> {
        let Some(program) = installed() else {
            // Unlike `eprintln`, this is shown for a test that passes.
            _ = writeln!(
                std::io::stderr(),
                "SKIPPED: the tests in a browser, since no Chromium is installed"
            );
            return None;
        };
        let profile = tempfile::tempdir().expect("a folder");
        // The browser reads from descriptor 3 and writes to 4.
        let mut command = Command::new("sh");
        command
            .args(["-c", r#"exec "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#])
            .arg(program)
            .args(FLAGS);
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        if rustix::process::geteuid().is_root() {
            command.arg("--no-sandbox");
        }
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell");
        let (to, from) = (process.stdin.take().expect("a pipe"), process.stdout.take().expect("a pipe"));
        let from = BufReader::new(from);
        let mut browser =
            Browser { process, to, from, next: 0, session: None, events: Vec::new(), _profile: profile };
        let page = browser.call("Target.createTarget", &json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": page["targetId"], "flatten": true });
        browser.session =
            browser.call("Target.attachToTarget", &attach)["sessionId"].as_str().map(str::to_owned);
        for domain in ["Page", "Runtime", "Log", "Network"] {
            browser.call(&format!("{domain}.enable"), &json!({}));
        }
        Some(browser)
    }

    /// Opens a file, and waits until its scripts have run.
    pub(crate) fn open(&mut self, page: &Path) {
        // A link into the page that is open would not load it again.
        self.call("Page.navigate", &json!({ "url": "about:blank" }));
        self.events.clear();
        self.call("Page.navigate", &json!({ "url": format!("file://{}", page.display()) }));
        let wait = "new Promise(done => { const look = () => \
                    document.readyState === 'complete' ? done(document.documentElement.dataset.ready) : setTimeout(look, 20); look(); })";
        let ready = self.evaluate(wait);
        assert_eq!(ready, "yes", "the scripts of the page end: {:?}", self.events);
    }

    /// Evaluates an expression in the page, and waits if it is a promise.
    pub(crate) fn evaluate(&mut self, expression: &str) -> Value {
        let ask = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let answer = self.call("Runtime.evaluate", &ask);
        assert!(answer["exceptionDetails"].is_null(), "{expression}: {answer}");
        answer["result"]["value"].clone()
    }

    /// Returns a PNG image of the page, in a window of this size.
    pub(crate) fn screenshot(&mut self, width: u32, height: u32) -> Vec<u8> {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", &size);
        self.call("Emulation.setScrollbarsHidden", &json!({ "hidden": true }));
        // The page draws its diagram again after the window has changed.
        self.evaluate("new Promise(done => setTimeout(done, 500))");
        let base64 = self.call("Page.captureScreenshot", &json!({}))["data"].take();
        let bytes = self.evaluate(&format!("Array.from(atob({base64}), letter => letter.charCodeAt(0))"));
        serde_json::from_value(bytes).expect("bytes")
    }

    /// Returns what the page reported that a good page does not: errors, and requests for anything but itself.
    pub(crate) fn complaints(&self) -> Vec<&Value> {
        let is_bad = |event: &&Value| match event["method"].as_str().unwrap_or_default() {
            "Runtime.exceptionThrown" | "Runtime.consoleAPICalled" | "Log.entryAdded" => true,
            "Network.requestWillBeSent" => event["params"]["type"] != "Document",
            "Page.javascriptDialogOpening" | "Page.windowOpen" => true,
            _ => false,
        };
        self.events.iter().filter(is_bad).collect()
    }

    fn call(&mut self, method: &str, parameters: &Value) -> Value {
        self.next += 1;
        let mut message = json!({ "id": self.next, "method": method, "params": parameters });
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        self.to.write_all(format!("{message}\0").as_bytes()).expect("the browser listens");
        loop {
            let mut answer = Vec::new();
            self.from.read_until(0, &mut answer).expect("the browser answers");
            assert_eq!(answer.pop(), Some(0), "the browser has ended");
            let answer: Value = serde_json::from_slice(&answer).expect("JSON");
            if answer["id"] == self.next {
                assert!(answer["error"].is_null(), "{method}: {answer}");
                return answer["result"].clone();
            }
            self.events.push(answer);
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

/// Returns the browser that `STORMGLASS_BROWSER` names, or the first on the path.
fn installed() -> Option<PathBuf> {
    if let Some(named) = env::var_os("STORMGLASS_BROWSER") {
        return Some(named.into());
    }
    let folders: Vec<PathBuf> = env::split_paths(&env::var_os("PATH")?).collect();
    NAMES
        .iter()
        .flat_map(|name| folders.iter().map(move |folder| folder.join(name)))
        .find(|path| path.is_file())
}
