#!/bin/sh
# npm's `prepare` script: builds the program when npm makes a package, for `npm pack` or for an install from git.
set -eu
node <src/main/launch/node-version.ts

# npm also runs `prepare` after it has installed the dependencies of this checkout. Nothing is packed then, and `npm start`
# and `npm test` build for themselves.
if [ "${npm_config_global:-}" != true ] && [ "${npm_config_local_prefix:-}" -ef . ]; then
  case ${npm_command:-} in ci | install) exit 0 ;; esac
fi

# For `npm install -g git+...`, npm links its temporary clone into the global folder and then deletes the clone. The result
# would be a broken install, and a package cannot prevent that.
if [ -n "${_PACOTE_NO_PREPARE_:-}" ] && [ "${npm_config_global_prefix:-}/lib/node_modules/holdfast" -ef . ]; then
  echo 'holdfast: npm cannot install a git URL globally without --install-links: run "npm install -g --install-links URL"' >&2
  exit 1
fi

# The flags of the outer npm command arrive as variables. They must not change how the build tools are installed.
if [ ! -x node_modules/.bin/tsc ] || [ ! -x node_modules/.bin/esbuild ]; then
  npm ci --ignore-scripts --include=dev --include=optional --no-dry-run --no-global --location=project --prefix . >&2
fi
npm run -s --no-global --location=project --prefix . build -- --package >&2
node dist/tools/stale.js
