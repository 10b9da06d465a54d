#!/bin/sh
# Runs PostgreSQL on a copy of the database of prepare.sh.
set -e
if [ ! -d data ]; then
    rm -rf copy
    cp -r "${0%/bin/*}/data" copy
    sync --file-system copy
    mv copy data
    sync .
fi
exec postgres -D data -h 0.0.0.0 -k "" "$@"
