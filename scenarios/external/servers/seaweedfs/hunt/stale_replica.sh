# Without the simulator or faults: after `volume.move`, acknowledged writes reach only one of two replicas.
# Run it in a network namespace with only loopback.
cd "$(mktemp -d)" || exit
weed -logtostderr master -mdir=. -ip=127.0.0.1 -peers=none -defaultReplication=001 > m.log 2>&1 &
servers=$!
for port in 8081 8082 8083; do
  mkdir $port
  weed -logtostderr volume -dir=$port -ip=127.0.0.1 -port=$port -master=127.0.0.1:9333 > $port.log 2>&1 &
  servers="$servers $!"
done
trap 'kill -9 $servers' EXIT
master() { curl -s "127.0.0.1:9333/$1"; }
replicas() { master "dir/lookup?volumeId=1" | jq -r '.locations[].url'; }
put() {
  for try in $(seq 200); do
    blob=$(master dir/assign | jq -r --arg url "$kept" 'select(.url == $url).fid' | grep ^1,) && break
  done
  curl -s -o /dev/null -w "put $blob at $kept: %{http_code}\n" -X PUT -H "Content-Type: text/plain" -d value "$kept/$blob"
  for host in $(replicas); do curl -s -o /dev/null -w "  get at $host: %{http_code}\n" "$host/$blob"; done
}
sleep 25
master "vol/grow?count=1" > /dev/null
kept=$(replicas | head -n 1)
source=$(replicas | tail -n 1)
target=$(seq -f 127.0.0.1:%g 8081 8083 | grep -vF "$(replicas)")
put
printf 'lock\nvolume.move -source %s -target %s -volumeId 1\nunlock\n' "$source" "$target" | weed shell -master 127.0.0.1:9333
sleep 12
put
