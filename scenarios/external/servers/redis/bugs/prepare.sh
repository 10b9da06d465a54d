# Adds `redis-node` to the installation $1, of Redis or Valkey.
install "$(dirname "$0")/node.sh" "$1/bin/redis-node"
for program in server check-aof; do
    [ -e "$1/bin/redis-$program" ] || ln -s "valkey-$program" "$1/bin/redis-$program"
done
