#!/bin/sh
# Type-checks and bundles src/web into dist/src/web: one page, one script and one style sheet, with no external assets.
# Skips if no source changed. A missing bundler does not fail the build: `holdfast console` reports the missing page.
set -eu
out=dist/src/web
sources='src/web src/console src/cli src/model src/sdk src/drills package.json'
if [ -f "$out/console.js" ] && [ -z "$(find $sources -newer "$out/console.js")" ]; then exit 0; fi
if ! command -v esbuild >/dev/null; then
  echo 'the page of the console is left out: esbuild is not installed, run "npm ci"' >&2
  exit 0
fi
tsc -p src/web
mkdir -p "$out"
cp src/web/index.html "$out/"
# Keep the licences of the bundled packages.
cat node_modules/preact/LICENSE node_modules/uplot/LICENSE >"$out/licences.txt"
esbuild src/web/console.tsx src/web/console.css --bundle --minify --format=esm --target=es2022 --jsx=automatic --jsx-import-source=preact \
  --legal-comments=eof --log-level=warning --outdir="$out"
