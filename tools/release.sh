#!/usr/bin/env bash
# Builds and tests the release of the current commit, in a fresh clone. It publishes, tags and commits nothing.
# See "Before a release" in docs/TESTING.md.
set -euo pipefail

all=(packages fixture checksums full-20 full-22 full-24 long soak)
usage="usage: tools/release.sh [--node20 DIR] [--node22 DIR] [--node24 DIR] [--list] [STEP...]
  STEP          ${all[*]}
                default: those that have not passed for this commit
  --nodeNN DIR  the directory with bin/node of that version; every step needs 24
  --list        print the state of each step, and run nothing"

refuse() {
  printf 'release: %s\n' "$1" >&2
  exit 2
}

declare -A nodes=()
steps=()
list=false
while [ $# -gt 0 ]; do
  case $1 in
  --node2[024])
    [[ "$("${2-}/bin/node" --version 2>&1)" == "v${1#--node}."* && $# -gt 1 ]] || refuse "$1 needs a directory with that Node.js"
    nodes[${1#--node}]=$(realpath "$2")
    shift
    ;;
  --list) list=true ;;
  *)
    grep -qxF -- "$1" <(printf '%s\n' "${all[@]}") || refuse "unknown argument $1"$'\n'"$usage"
    steps+=("$1")
    ;;
  esac
  shift
done

cd "$(dirname "$0")/.."
commit=$(git rev-parse HEAD)
version=$(git show "$commit:package.json" | sed -n 's/^  "version": "\(.*\)",$/\1/p')
out=$PWD/.build/releases/$version-${commit:0:8}

has_passed() { [ -e "$out/logs/$1.passed" ]; }

report() {
  local step
  for step in "${all[@]}"; do
    if has_passed "$step"; then
      echo "$step: passed"
      grep '^skipped (' "$out/logs/$step.log" | sed 's/^/  /' || true
    elif [ -e "$out/logs/$step.log" ]; then
      echo "$step: failed or interrupted, see $out/logs/$step.log"
    else
      echo "$step: not run"
    fi
  done
  echo "files: $out"
}

# Continues with the parts that have not yet passed without a skipped test.
long_tests() {
  local parts
  npm run -s build
  parts=$(node dist/tools/run-tests.js long:all --list)
  mapfile -t parts < <(awk 'FILENAME != "-" { if ($1 == "ok" && !/ skipped/) passed[$2]; next } !($1 in passed) { print $1 }' \
    "$out/logs/long.earlier" - <<<"$parts")
  [ "${#parts[@]}" -eq 0 ] || npm run -s test:long:all -- "${parts[@]}"
}

run_step() {
  case $1 in packages | fixture) rm -f "$out/SHA256SUMS" "$out"/logs/checksums.* ;; esac
  [[ $1 == fixture || $1 == checksums || -d node_modules ]] || npm ci
  case $1 in
  packages)
    # Both get the pinned Node.js, as in a user's build.
    for architecture in amd64 arm64; do
      SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) npm run -s package -- --arch "$architecture" --out "$out"
    done
    npm pack --pack-destination "$out"
    ;;
  fixture) sh tools/pack-release.sh "$commit" "$out/holdfast-$version.tar.br" ;;
  checksums)
    if ! has_passed packages || ! has_passed fixture; then refuse 'the steps packages and fixture must pass first'; fi
    cd "$out"
    sha256sum holdfast* >SHA256SUMS
    ;;
  full-*) PATH=${nodes[${1#full-}]}/bin:$PATH npm run -s test:full ;;
  long) long_tests ;;
  soak) npm run -s soak -- --minutes 60 --out "$out/logs/soak.json" ;;
  esac
}

if $list; then
  report
  exit
fi
if [ "${#steps[@]}" -eq 0 ]; then
  for step in "${all[@]}"; do has_passed "$step" || steps+=("$step"); done
fi

# Everything that can be refused is refused before the first hour is spent.
[ -z "$(git status --porcelain)" ] || refuse 'the checkout has changes that are not committed'
grep -qE "^## ${version//./\\.}( |$)" CHANGELOG.md || refuse "CHANGELOG.md has no section for $version"
for step in full-24 "${steps[@]}"; do
  [[ $step != full-* || -n ${nodes[${step#full-}]-} ]] || refuse "--node${step#full-} is missing"
  [[ $step != long && $step != soak || $(id -u) == 0 ]] || refuse "the step $step needs root"
done

clone=$(mktemp -d "${TMPDIR:-/tmp}/holdfast-release.XXXXXX")
trap 'rm -rf "$clone"' EXIT
trap 'exit 130' INT
git clone --quiet . "$clone"
mkdir -p "$out/logs"
export PATH=${nodes[24]}/bin:$PATH TEST_NODE_DIRECTORY=${nodes[24]}

status=0
for step in "${steps[@]}"; do
  echo "== $step"
  log=$out/logs/$step
  rm -f "$log.passed"
  touch "$log.log"
  cat "$log.log" >>"$log.earlier"
  # Inside the condition of an `if`, a step would go on after a failed command.
  set +e
  (set -e; cd "$clone"; run_step "$step") 2>&1 | tee "$log.log"
  code=$?
  set -e
  if [ "$code" -eq 0 ]; then touch "$log.passed"; else status=1; fi
done
report
exit "$status"
