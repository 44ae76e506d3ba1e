#!/bin/sh
# Makes the Debian system that the package's tests boot, without Node.js. Needs root and debootstrap.
#   sh tools/package/debian-root.sh DIR && export TEST_DEBIAN_ROOT=DIR
# The machines have no network, so it includes what the package depends on and recommends.
# In a mount namespace, an interrupted run leaves no /proc or /sys mounted in the directory.
exec unshare --mount debootstrap --variant=minbase \
  --include=systemd,systemd-sysv,dbus,libatomic1,iproute2,sudo,ca-certificates,curl,procps,adduser,keepalived,nftables,smartmontools \
  bookworm "${1:?name a new directory}" http://deb.debian.org/debian
