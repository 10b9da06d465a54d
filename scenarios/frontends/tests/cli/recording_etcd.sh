# Runs in private network and PID namespaces, with the guide's `record` command as $1. Each recording leaves its
# output and exit code in NAME.out.
set -eu
ip link set lo up

start() {
  etcd --name "db$1" --logger zap --initial-cluster db1=http://127.0.0.1:2380,db2=http://127.0.0.2:2380,db3=http://127.0.0.3:2380 \
    --listen-peer-urls "http://127.0.0.$1:2380" --initial-advertise-peer-urls "http://127.0.0.$1:2380" \
    --listen-client-urls "http://127.0.0.$1:2379" --advertise-client-urls "http://127.0.0.$1:2379" >> "db$1.log" 2>&1 &
  echo $! > "db$1.pid"
}
signal() { kill "-$1" "$(cat "db$2.pid")"; }
ask() { echo "$1" | python3 docs/examples/servers/etcd_client.py 127.0.0.1:2379; }
retry() { for _ in $(seq 120); do ask "$1" | grep -v error && return; sleep 0.5; done; return 1; }
record() { rm -f history.jsonl; (set +e; sh -c "$typed --time $2 --recovery 1s"; echo "exit $?") > "$1.out" 2>&1; }
typed=$1

record unreachable 1s

start 1; start 2; start 3
for key in 0 1 2 3; do retry "{\"op\":\"put\",\"key\":$key,\"value\":77}"; done
(sleep 2; signal STOP 1; sleep 2; signal CONT 1; signal KILL 2; sleep 1; start 2) &
record faults 8s
wait $!
record second 3s

# A member that has just resumed answers serializable reads from its old state.
sed -i 's/json.dumps(body)/json.dumps(body if op["op"] == "put" else {**body, "serializable": True})/' docs/examples/servers/etcd_client.py
for _ in $(seq 10); do
  (for member in 1 2 3; do signal STOP $member; sleep 1.5; signal CONT $member; sleep 0.3; done) &
  record serializable 6s
  wait $!
  grep -q 'exit 0' serializable.out || break
done

for key in 0 1 2 3; do retry "{\"op\":\"get\",\"key\":$key}"; done > existing.out
