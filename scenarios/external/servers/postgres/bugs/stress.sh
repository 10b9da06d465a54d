# Repeats the client $1 on the host until it fails. $2 has options for the server.
set -e
cp -r "$(dirname "$(command -v postgres)")/../data" data
pg_ctl start --wait --silent -D data -l server.log -o "-h 127.0.0.1 -k '' -c dynamic_shared_memory_type=sysv $2"
while PGHOST=127.0.0.1 /usr/bin/python3 -B "$(dirname "$0")/$1"; do :; done
echo "the client has failed"
