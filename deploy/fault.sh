#!/bin/sh
# A --fault-command for the cluster of the install guide: holdfast help drills (docs/operating/drills.md).
# Machines that run the unit holdfast-server need no script, because they inject the faults themselves.
# It needs ssh and sudo without a password. Change `host` and `unit` for your machines and node ids.
set -eu

if [ "$1" = abilities ]; then
  echo kill stop start pause resume
  exit
fi

# m2 and s2 run on 10.0.0.2.
host="10.0.0.${2#?}"
case "$2" in m*) unit=holdfast-meta ;; *) unit="holdfast-storage@$2" ;; esac

case "$1" in
  # Without the stop, systemd would restart the node after 2 s.
  kill) ssh "$host" "sudo systemctl kill --signal=SIGKILL $unit && sudo systemctl stop $unit" ;;
  pause) ssh "$host" "sudo systemctl kill --signal=SIGSTOP $unit" ;;
  resume) ssh "$host" "sudo systemctl kill --signal=SIGCONT $unit" ;;
  stop | start) ssh "$host" "sudo systemctl $1 $unit" ;;
  *) echo "unknown action $1" >&2 && exit 2 ;;
esac
