#!/bin/sh
# Runs Redis with a log. If that has a torn end, Redis does not start, and says to repair it.
serve() { redis-server --protected-mode no --appendonly yes "$@"; }
serve "$@" && exit
echo y | redis-check-aof --fix appendonlydir/appendonly.aof.manifest && serve "$@"
