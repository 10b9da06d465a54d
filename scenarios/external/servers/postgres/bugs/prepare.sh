# Adds `postgres-node` to the installation $1, and an empty database, which is quicker to copy than to create.
set -e
install "$(dirname "$0")/node.sh" "$1/bin/postgres-node"
if [ ! -d "$1/data" ]; then
    "$1/bin/initdb" --auth trust --username postgres --locale C --no-sync --pgdata "$1/data" >/dev/null
    echo "host all all all trust" >>"$1/data/pg_hba.conf"
fi
