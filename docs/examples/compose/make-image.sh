#!/bin/sh
# Makes the image oci:image:v1 of the host's etcd, without an engine or privileges.
# Debian: apt-get install etcd-server busybox-static umoci
set -eu
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
cp --parents -L /usr/bin/etcd /bin/busybox $(ldd /usr/bin/etcd | grep -o '/[^ ]*') "$root"
for name in sh wget; do ln -s busybox "$root/bin/$name"; done
chmod 755 "$root"
umoci init --layout image
umoci new --image image:v1
umoci insert --rootless --image image:v1 "$root" /
umoci config --image image:v1 --config.entrypoint etcd --config.env ETCD_LOGGER=zap
