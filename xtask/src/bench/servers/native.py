"""Runs a story of the benchmark on Linux, and prints the CPU time of its programs.

It must be the first process of new namespaces, which end with it. It knows only the keys that these stories use.
"""
import contextlib, itertools, json, os, re, resource, select, signal, socket, subprocess, sys, tempfile, time, tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

# The defaults of story files.
RATE, TIMEOUT, RECOVERY, DEADLINE = 5, 2, 5, 120

assert os.getpid() == 1, "it changes the network and /etc/hosts of its namespaces"
path = Path(sys.argv[1]).resolve()
story = tomllib.loads(path.read_text())
[servers] = story["node"]


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


def processor_time() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Node:
    def __init__(self, index: int) -> None:
        self.index = index
        self.name = name = servers["name"] + (str(index) if "count" in servers else "")
        self.address = f"10.0.0.{index}"
        self.folder = Path(tempfile.mkdtemp(dir="/run"))
        shell(f"""ip netns add {name}; ip link add {name} master switch up type veth peer eth0 netns {name}
            ip -n {name} address add {self.address}/24 dev eth0; ip -n {name} link set eth0 up; ip -n {name} link set lo up
            echo {self.address} {name} >>/etc/hosts""")

    def expand(self, text: str) -> str:
        def each(match: re.Match[str]) -> str:
            return ("" if match[1].endswith(" ") else ",").join(node.expand(match[1]) for node in nodes)

        text = re.sub(r"\{each \w+: (.*)\}", each, text)
        return text.replace("{name}", self.name).replace("{index}", str(self.index)).replace("/story", str(self.folder))

    def spawn(self, command: list[str]) -> subprocess.Popen[bytes]:
        words = ["nsenter", f"--net=/run/netns/{self.name}", *map(self.expand, command)]
        with open(self.folder / "output", "a") as output:
            return subprocess.Popen(words, cwd=self.folder, stdout=output, stderr=output, process_group=0)

    def start(self) -> None:
        (self.folder / "output").write_text("")
        self.process = self.spawn(servers["run"])

    def kill(self) -> None:
        os.killpg(self.process.pid, signal.SIGKILL)
        with contextlib.suppress(ChildProcessError):
            while True:
                os.waitpid(-self.process.pid, 0)

    def is_ready(self) -> bool:
        output = (self.folder / "output").read_text()
        assert self.process.poll() is None, output
        match servers["ready"]:
            case str(text):
                return text in output
            case int(port):
                with socket.socket() as probe:
                    return probe.connect_ex((self.address, port)) == 0
            case command:
                return self.spawn(command).wait() == 0


def wait_until_ready() -> None:
    deadline = time.monotonic() + DEADLINE
    for node in nodes:
        while not node.is_ready():
            assert time.monotonic() < deadline, f"{node.name} is not ready"
            time.sleep(0.3)


def inject(kind: str, node: Node, seconds: int) -> None:
    if kind == "crashes":
        node.kill()
        time.sleep(seconds)
        return node.start()
    assert kind == "partitions"
    # Packets to a hardware address that does not exist are lost silently.
    cut = [pair for pair in itertools.permutations(nodes, 2) if node in pair]
    shell(";".join(f"ip -n {a.name} neighbour replace {b.address} dev eth0 lladdr 2:0:0:0:0:0" for a, b in cut))
    time.sleep(seconds)
    shell(";".join(f"ip -n {a.name} neighbour delete {b.address} dev eth0" for a, b in cut))


def operation(number: int) -> dict[str, object]:
    if story["check"].get("workload") == "set":
        return {"op": "add", "value": number}
    return {"op": "put", "key": 0, "value": number} if number % 2 else {"op": "get", "key": 0}


def work(command: list[str], rate: int) -> int:
    """Feeds an adapter during the storm, and starts it again if it does not answer. Returns its successes."""
    successes = 0
    while not calm.is_set():
        pipe = subprocess.PIPE
        with subprocess.Popen(command, 0, cwd=path.parent, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL) as adapter:
            assert adapter.stdin and adapter.stdout
            # Unlike in a world, its start takes time.
            timeout = 5 * TIMEOUT
            while not calm.wait(1 / rate) and adapter.poll() is None:
                adapter.stdin.write(json.dumps(operation(next(numbers))).encode() + b"\n")
                if not select.select([adapter.stdout], [], [], timeout)[0] or not (answer := adapter.stdout.readline()):
                    break
                timeout = TIMEOUT
                successes += not json.loads(answer).get("error")
            adapter.kill()
    return successes


def storm() -> None:
    [clients] = story["client"]
    commands = [[word.replace("{index}", str(at + 1)) for word in clients["adapter"]] for at in range(clients["count"])]
    with ThreadPoolExecutor(len(commands)) as pool:
        adapters = [pool.submit(work, command, clients.get("rate", RATE)) for command in commands]
        began = time.monotonic()
        try:
            for fault in story["faults"]["sequence"]:
                time.sleep(max(0, began + int(fault["at"].removesuffix("s")) - time.monotonic()))
                [node] = [node for node in nodes if node.name in fault["nodes"]]
                inject(fault["kind"], node, int(fault["for"].removesuffix("s")))
        finally:
            calm.set()
    assert sum(adapter.result() for adapter in adapters) > 0, "no operation has succeeded"
    wait_until_ready()
    time.sleep(RECOVERY)


shell("""mount -t tmpfs none /run; echo 127.0.0.1 localhost $(uname -n) >/run/hosts; mount --bind /run/hosts /etc/hosts
    ip link add switch up type bridge; ip address add 10.0.0.254/24 dev switch; ip link set lo up""")
nodes = [Node(at + 1) for at in range(servers.get("count", 1))]
calm = Event()
numbers = itertools.count()
before = processor_time()
for node in nodes:
    assert "setup" not in servers or node.spawn(servers["setup"]).wait() == 0
    node.start()
wait_until_ready()
if "faults" in story:
    storm()
for node in nodes:
    node.kill()
print(f"RESULT seconds={processor_time() - before:.3f}")
