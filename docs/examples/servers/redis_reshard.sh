# Moves the slot of a random key from this primary to another one.
set -e

# A server may be down, and refuses keys for two seconds after its start.
ask() {
  for _ in 1 2 3 4 5 6; do timeout 2 redis-cli -e "$@" && return; sleep 1; done
  return 1
}

# An interrupted move must be finished first. Its slot is listed as [slot->-target].
nodes=$(ask cluster nodes)
set -- $(echo "$nodes" | sed -n 's/.*\[\([0-9]*\)->-\([0-9a-f]*\)\].*/\1 \2/p')
if [ $# = 0 ]; then
  key=$(ask randomkey)
  [ -n "$key" ] || { echo "this primary has no key"; exit 1; }
  set -- "$(ask cluster keyslot "$key")" "$(echo "$nodes" | sed '/myself/d; s/ .*//' | shuf -n 1)"
fi
slot=$1 target=$2
host=$(echo "$nodes" | sed -n "s/^$target \([^:]*\):.*/\1/p")

ask -h "$host" cluster setslot "$slot" importing "$(ask cluster myid)"
ask cluster setslot "$slot" migrating "$target"
keys=$(ask cluster getkeysinslot "$slot" 1000)
[ -z "$keys" ] || ask migrate "$host" 6379 "" 0 1000 replace keys $keys
ask -h "$host" cluster setslot "$slot" node "$target"
ask cluster setslot "$slot" node "$target"
