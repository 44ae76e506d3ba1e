#!/bin/sh
# Makes the fixture of a released build for the compatibility tests. Needs the git history, GNU tar and a registry.
#   sh tools/pack-release.sh 98edacab test/fixtures/holdfast-0.2.0.tar.br
# The same commit always gives the same files. Comments, source maps and the simulator are left out to keep the fixture small.
set -eu
commit=$1
target=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

git archive --prefix=package/ "$commit" | tar -x -C "$work"
(
  cd "$work/package"
  rm -r test bench src/sim
  find tools -mindepth 1 -maxdepth 1 ! -name build.sh ! -name bundle -exec rm -r {} +
  npm ci --ignore-scripts
  sed -i 's/"sourceMap": true/"removeComments": true/' tsconfig.json
  npm run -s build
  rm -r dist/src/web
)
tar -c -C "$work" --format=ustar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --mode=a=rX,u+w -f "$work/tar" \
  package/package.json package/package-lock.json package/proto package/dist/src
node -e 'fs.writeFileSync(process.argv[2], zlib.brotliCompressSync(fs.readFileSync(process.argv[1])))' "$work/tar" "$target"
