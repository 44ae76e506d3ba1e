#!/bin/sh
# Builds the .deb and the tarball on a Debian or Ubuntu that has nothing else. See docs/operating/package.md#building.
set -eu
usage='usage: tools/build-package.sh [options]
  --arch NAME           amd64 or arm64; default: that of this machine
  --out DIR             default: .build/packages in the checkout
  --compression LEVEL   best (default), fast or none
  --version X.Y.Z[+N]   default: that of package.json
  --maintainer TEXT     "NAME <ADDRESS>" for the .deb
  --node DIR            another Node.js 26 to put into the package'

fail() { echo "package: $1" >&2; exit 1; }
refuse() { printf 'package: %s\n%s\n' "$1" "$usage" >&2; exit 2; }
has() { command -v "$1" >/dev/null; }
step() { current=$2; echo "[$1/5] $2" >&2; }

# Rewrites each option as --name=value. Paths become absolute, because the build runs in the checkout.
architecture=
left=$#
while [ "$left" -gt 0 ]; do
  name=${1%%=*}
  case $name in
  --arch | --out | --compression | --version | --maintainer | --node) ;;
  --help | -h) echo "$usage" && exit ;;
  *) refuse "unknown argument $1" ;;
  esac
  if [ "$name" = "$1" ]; then
    [ "$left" -gt 1 ] || refuse "$name needs a value"
    value=$2 left=$((left - 2))
    shift 2
  else
    value=${1#*=} left=$((left - 1))
    shift
  fi
  case $name=$value in
  *=) refuse "$name needs a value" ;;
  --arch=amd64 | --arch=arm64) architecture=$value ;;
  --arch=*) refuse '--arch must be amd64 or arm64' ;;
  --out=* | --node=*) value=$(realpath -m -- "$value") ;;
  esac
  set -- "$@" "$name=$value"
done
cd "$(dirname "$0")/.."

# Installs the package $1, and the others given with it.
install_missing() {
  advice="Run \"apt update && apt install --no-install-recommends $*\" as root, and start again."
  as_root=
  if [ "$(id -u)" != 0 ]; then
    has sudo || fail "$1 is missing. $advice"
    as_root=sudo
  fi
  echo "$1 is missing, so apt installs it." >&2
  # In a terminal, apt lists the packages and asks.
  if [ -t 0 ]; then yes=; else yes=-y; fi
  $as_root apt-get -q update >&2 && $as_root apt-get -q $yes install --no-install-recommends "$@" >&2 ||
    fail "$1 is missing, and apt did not install it. $advice"
}

trap '[ $? = 0 ] || echo "package: stopped at the step \"$current\"" >&2' EXIT

step 1 'Checking this machine'
has dpkg-deb || fail 'dpkg-deb is missing: build on Debian or Ubuntu'
own=$(dpkg --print-architecture)
case $own in amd64 | arm64) ;; *) fail "this machine is $own: build on amd64 or arm64" ;; esac
[ -w . ] || fail "the build writes into $PWD, and this user may not"
[ "${architecture:-$own}" = "$own" ] || sh tools/package/emulate.sh "$architecture" true
# Debian's npm only downloads. Its Node.js is too old to build or run Holdfast.
has npm || install_missing npm ca-certificates

step 2 'Downloading Node.js 26 and its npm, and verifying their checksums'
node=$(sh tools/package/pinned.sh "$own")
npm=$(sh tools/package/pinned.sh npm)
case $("$node/bin/node" --version 2>&1) in *libatomic.so*) install_missing libatomic1 ;; esac
# npm looks for the machine's settings beside its Node.js.
npm_config_globalconfig=$(npm config get globalconfig)
mkdir -p .build/path
ln -sf "$node/bin/node" .build/path/node
ln -sf "$npm/bin/npm-cli.js" .build/path/npm
export npm_config_globalconfig npm_config_update_notifier=false PATH="$PWD/.build/path:$PATH"
hash -r

step 3 'Installing the dependencies into node_modules'
npm ci --include=dev --include=optional --no-audit --no-fund >&2

step 4 'Compiling'
npm run -s build -- --package >&2
node dist/tools/stale.js

step 5 'Making the packages'
node dist/tools/package.js "$@"
