#!/bin/sh
# Unpacks one package of the npm registry into DIR, if it has the given checksum. It runs none of the package's code.
#   sh tools/package/fetch.sh NAME@VERSION sha512-BASE64 DIR
# Any npm will do, also that of an old Node.js. It knows the machine's mirror, proxy and certificates.
set -eu
package=$1 integrity=$2 directory=$3
fail() { echo "package: $1" >&2; exit 1; }

[ "$(cat "$directory/.integrity" 2>/dev/null)" != "$integrity" ] || exit 0
mkdir -p "$(dirname "$directory")"
work=$(mktemp -d "$directory.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

npm pack --loglevel error --ignore-scripts --prefer-offline --pack-destination "$work" "$package" >/dev/null ||
  fail "npm cannot download $package. Check the network, and npm's settings for the registry and the proxy."
expected=$(echo "${integrity#sha512-}" | base64 -d | od -An -v -tx1 | tr -d ' \n')
[ "$(cat "$work"/*.tgz | sha512sum)" = "$expected  -" ] ||
  fail "the download of $package has the wrong checksum, and was not used. Check npm's registry."

mkdir "$work/files"
tar -xf "$work"/*.tgz -C "$work/files" --strip-components=1 --no-same-owner
echo "$integrity" >"$work/files/.integrity"
rm -rf "$directory"
mv -T "$work/files" "$directory"
