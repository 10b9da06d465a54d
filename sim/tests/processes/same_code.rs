//! Tests that the same code produces the same output on the host and in a world.

use std::fmt::Debug;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream, UdpSocket};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::Duration;

use stormglass_sim::{Seed, Sim, time};

use crate::in_fork;

const LIMIT: Duration = Duration::from_secs(10);

/// Runs `code` once on the host (using loopback and a real folder) and once in a world, and
/// compares the outputs.
fn on_both(code: fn() -> Vec<String>) {
    let here = in_fork(LIMIT, || {
        let folder = tempfile::tempdir().unwrap();
        std::env::set_current_dir(folder.path()).unwrap();
        code().join("\n").into_bytes()
    });
    let simulated = in_fork(LIMIT, || {
        let output = Arc::new(Mutex::new(String::new()));
        let result = output.clone();
        let outcome = Sim::new(Seed(1)).run(|world| async move {
            world.process("node", move || *output.lock().unwrap() = code().join("\n"));
            time::sleep(Duration::from_secs(60)).await;
        });
        outcome.unwrap();
        result.lock().unwrap().clone().into_bytes()
    });
    let [here, simulated] = [here, simulated].map(|output| String::from_utf8(output.unwrap()).unwrap());
    assert!(here.lines().count() > 3, "{here}");
    for (here, simulated) in here.lines().zip(simulated.lines()) {
        assert_eq!(here, simulated, "left: on the host, right: in a world");
    }
    assert_eq!(here.lines().count(), simulated.lines().count());
}

/// Returns a line with a result; of an error its kind.
fn line<T: Debug>(what: &str, result: io::Result<T>) -> String {
    format!("{what}: {:?}", result.map_err(|error| error.kind()))
}

/// Gives what was sent time to arrive.
fn settle() {
    sleep(Duration::from_millis(50));
}

fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (near, listener.accept().unwrap().0)
}

fn connections() -> Vec<String> {
    let mut lines = Vec::new();
    let mut add = |line: String| lines.push(line);
    let listener = TcpListener::bind("0.0.0.0:0").unwrap();
    let address = listener.local_addr().unwrap();
    add(format!("a listener says that it is at {}", address.ip()));
    add(line("a port twice", TcpListener::bind(("0.0.0.0", address.port())).map(drop)));
    drop(listener);
    add(line("nothing listens", TcpStream::connect(("127.0.0.1", address.port())).map(drop)));
    add(line("not an address of the host", TcpListener::bind("192.0.2.1:0").map(drop)));

    let (mut near, mut far) = pair();
    far.write_all(b"late").unwrap();
    near.write_all(b"unread").unwrap();
    settle();
    // Closing with unread data resets the connection.
    drop(far);
    settle();
    let mut buffer = [0; 16];
    add(line("read before the reset", near.read(&mut buffer)));
    add(line("read the reset", near.read(&mut buffer)));
    add(line("read after it", near.read(&mut buffer)));
    add(line("write after it", near.write(b"x")));

    let (mut near, far) = pair();
    drop(far);
    settle();
    add(line("read the end", near.read(&mut buffer)));
    add(line("write to a peer that is gone", near.write(b"x")));
    settle();
    add(line("write again", near.write(b"x")));

    let (mut near, mut far) = pair();
    near.shutdown(Shutdown::Write).unwrap();
    add(line("write after shutdown", near.write(b"x")));
    add(line("the other direction", far.write(b"open")));
    settle();
    add(line("read after shutdown", near.read(&mut buffer)));
    near.set_nonblocking(true).unwrap();
    add(line("nothing there, nonblocking", near.read(&mut buffer)));
    add(line("an error is pending", near.take_error().map(|error| error.map(|error| error.kind()))));
    add(line("nodelay", near.set_nodelay(true).and_then(|()| near.nodelay())));
    lines
}

/// What several threads and closed peers see.
fn endings() -> Vec<String> {
    let mut lines = Vec::new();
    let (near, _far) = pair();
    let mut reader = near.try_clone().unwrap();
    let reading =
        std::thread::spawn(move || line("read while another thread ends it", reader.read(&mut [0; 4])));
    settle();
    near.shutdown(Shutdown::Both).unwrap();
    lines.push(reading.join().unwrap());

    let (mut one, other) = UnixStream::pair().unwrap();
    one.set_nonblocking(true).unwrap();
    lines.push(line("fill a pair", one.write(&vec![0; 1 << 24]).map(|count| count > 0)));
    drop(other);
    lines.push(line("write to a closed pair", one.write(b"x")));

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    lines.push(runtime.block_on(async {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        line("bind, then connect", socket.connect(listener.local_addr().unwrap()).await.map(drop))
    }));
    lines
}

fn datagrams() -> Vec<String> {
    let mut lines = Vec::new();
    let [near, far] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let mut buffer = [0; 4];
    lines.push(line("without a peer", near.send(b"x").map_err(|_| io::ErrorKind::Other.into())));
    near.connect(far.local_addr().unwrap()).unwrap();
    lines.push(line("send", near.send(b"hello")));
    lines.push(line("look at it", far.peek(&mut buffer)));
    lines.push(line("cut off", far.recv(&mut buffer)));
    lines.push(line("empty", near.send(b"").and_then(|_| far.recv(&mut buffer))));
    far.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
    lines.push(line("nothing there, with a limit", far.recv(&mut buffer)));
    drop(far);
    lines.push(line("send to a closed port", near.send(b"x")));
    settle();
    lines.push(line("receive from it", near.recv(&mut buffer)));
    lines.push(line("send to all", near.send_to(b"x", "255.255.255.255:9")));
    lines
}

fn files() -> Vec<String> {
    fs::create_dir("folder").unwrap();
    fs::create_dir("full").unwrap();
    fs::write("full/file", "content").unwrap();
    fs::write("file", "content").unwrap();
    vec![
        line("remove what is missing", fs::remove_file("missing")),
        line("remove a folder as a file", fs::remove_file("folder")),
        line("remove a file as a folder", fs::remove_dir("file")),
        line("remove a full folder", fs::remove_dir("full")),
        line("rename a file over a folder", fs::rename("file", "folder")),
        line("rename a folder over a file", fs::rename("folder", "file")),
        line("rename a folder over a full one", fs::rename("folder", "full")),
        line("rename a folder into itself", fs::rename("folder", "folder/inner")),
        line("create a folder twice", fs::create_dir("folder")),
        line("create a folder below a file", fs::create_dir("file/inner")),
        line("read a folder", fs::read("folder")),
        line("list a file", fs::read_dir("file").map(drop)),
        line("create a file at a folder", File::create("folder").map(drop)),
        line("an empty path", File::open("").map(drop)),
        line("create_new twice", File::create_new("file").map(drop)),
        line("write to a file that is open for reading", File::open("file").unwrap().write(b"x")),
        line("read from a file that is open for writing", File::create("new").unwrap().read(&mut [0])),
        line("the length", fs::metadata("full/file").map(|it| (it.len(), it.is_file(), it.is_symlink()))),
        line("remove_dir_all", fs::remove_dir_all("full").map(|()| fs::exists("full").unwrap())),
    ]
}

#[test]
fn connections_behave_as_on_linux() {
    on_both(connections);
}

#[test]
fn endings_are_seen_as_on_linux() {
    on_both(endings);
}

#[test]
fn datagrams_behave_as_on_linux() {
    on_both(datagrams);
}

#[test]
fn files_behave_as_on_linux() {
    on_both(files);
}
