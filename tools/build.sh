#!/bin/sh
# `npm run build`. With --if-changed, as in `npm start`, it does nothing if no input changed since the last build began.
# With --package, it leaves out the tests, the benchmarks and the simulator, which halves the compiler's work.
set -eu
project=.
if [ "${1:-}" = --package ]; then project=tools/bundle/tsconfig.package.json; fi
stamp=dist/.built
inputs='src proto tools package.json package-lock.json tsconfig.json node_modules/.package-lock.json'

# No tool can set a file's change time (ctime) back, and a deleted or renamed file changes that of its folder.
# A run of the compiler alone leaves the bundle out of date. A missing path makes `find` print an error.
changes() {
  find $inputs -path 'src/*/gen' -prune -o -cnewer $stamp -print
  find dist/.tsbuildinfo -cnewer dist/bundle/launch.cjs
}
if [ "${1:-}" = --if-changed ] && [ -z "$(changes 2>&1)" ]; then exit 0; fi

node <src/main/launch/node-version.ts
mkdir -p src/wire/gen src/drivers/erasure/gen dist/src/wire/gen
rm -f $stamp
touch $stamp-next
npm run -s gen
tsc -p "$project"
cp src/wire/gen/holdfast.js src/wire/gen/holdfast.d.ts dist/src/wire/gen/
sh src/web/bundle.sh
chmod +x dist/src/main/cli.js
node dist/tools/bundle/bundle.js
# Another build that runs at the same time may have moved the file.
mv $stamp-next $stamp 2>/dev/null || true
