#!/usr/bin/env bash
# Builds and tests the release of the current commit, in a fresh clone. It publishes, tags and commits nothing.
# See "Before a release" in docs/TESTING.md.
set -euo pipefail

all=(packages fixture checksums full-20 test-22 test-24 long soak)
usage="usage: tools/release.sh [--node20 DIR] [--node22 DIR] [--node24 DIR] [--node26 DIR] [--minutes N] [--list] [STEP...]
  STEP          ${all[*]}
                default: those that have not passed for this version, or that a later commit concerns
  --nodeNN DIR  the directory with bin/node of that version; every step needs 26
  --minutes N   start no step, and no part of the long tests, that would end later
  --list        print the state of each step, and run nothing
The exit code is 1 if a step failed, and 3 if the time ran out first."
# Estimates for two cores. The long tests take what is left.
declare -A minutes_of=([packages]=10 [fixture]=3 [checksums]=0 [full-20]=30 [test-22]=8 [test-24]=8 [long]=1 [soak]=70)
unfinished=3

refuse() {
  printf 'release: %s\n' "$1" >&2
  exit 2
}

declare -A nodes=()
steps=()
list=false
minutes=
while [ $# -gt 0 ]; do
  case $1 in
  --node2[0246])
    [[ "$("${2-}/bin/node" --version 2>&1)" == "v${1#--node}."* && $# -gt 1 ]] || refuse "$1 needs a directory with that Node.js"
    nodes[${1#--node}]=$(realpath "$2")
    shift
    ;;
  --minutes)
    [[ ${2-} =~ ^[1-9][0-9]{0,3}$ ]] || refuse '--minutes needs a whole number from 1 to 9999'
    minutes=$2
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
root=$PWD
commit=$(git rev-parse HEAD)
version=$(git show "$commit:package.json" | sed -n 's/^  "version": "\(.*\)",$/\1/p')
# The files belong to a commit. The logs and the passes belong to the version, so that a fix keeps them.
logs=$PWD/.build/releases/$version
out=$logs-${commit:0:8}

# A step's file `.passed` has the commit at which it passed. The pass holds while nothing that the step uses changes.
has_passed() {
  local passed used
  [ -e "$logs/$1.passed" ] && passed=$(<"$logs/$1.passed") || return
  case $1 in
  full-20 | test-2[24]) used=(. ':!test/long' ':!test/passes.jsonl' ':!*.md') ;;
  soak) used=(bin src proto package.json package-lock.json test/soak test/support ':!src/sim') ;;
  long) used=(. ':!test/passes.jsonl') ;;
  *) [ "$passed" = "$commit" ]; return ;;
  esac
  git -C "$root" diff --quiet "$passed" "$commit" -- "${used[@]}" 2>/dev/null
}

report() {
  local step
  for step in "${all[@]}"; do
    if has_passed "$step"; then
      echo "$step: passed at $(cut -c 1-8 "$logs/$step.passed")"
      grep '^skipped (' "$logs/$step.log" | sed 's/^/  /' || true
    elif [ -e "$logs/$step.passed" ]; then
      echo "$step: due again after a change"
    elif [ -e "$logs/$step.unfinished" ]; then
      echo "$step: parts are left, see $logs/$step.log"
    elif [ -e "$logs/$step.log" ]; then
      echo "$step: failed or interrupted, see $logs/$step.log"
    else
      echo "$step: not run"
    fi
  done
  echo "files: $out"
  [ ! -e "$logs/passes.jsonl" ] || echo "to record the passes: npm run test:record -- $logs/passes.jsonl"
}

# $2 is the number of minutes that are left.
run_step() {
  case $1 in packages | fixture) rm -f "$out/SHA256SUMS" "$logs"/checksums.* ;; esac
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
  full-20) PATH=${nodes[20]}/bin:$PATH npm run -s test:full ;;
  test-2[24]) PATH=${nodes[${1#*-}]}/bin:$PATH npm -s test ;;
  long) npm run -s test:release -- --passes "$logs/passes.jsonl" ${minutes:+--minutes "$2"} ;;
  soak) npm run -s soak -- --minutes 60 --out "$logs/soak.json" ;;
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
[ -n "${nodes[26]-}" ] || refuse '--node26 is missing'
for step in "${steps[@]}"; do
  [[ $step != *-2[024] || -n ${nodes[${step#*-}]-} ]] || refuse "--node${step#*-} is missing"
  [[ $step != long && $step != soak || $(id -u) == 0 ]] || refuse "the step $step needs root"
done

clone=$(mktemp -d "${TMPDIR:-/tmp}/holdfast-release.XXXXXX")
trap 'rm -rf "$clone"' EXIT
trap 'exit 130' INT
# Some tests run the build as another user.
chmod 755 "$clone"
git clone --quiet . "$clone"
mkdir -p "$out" "$logs"
# npm looks for its global settings beside Node.js, and they may name the registry or its certificates.
npm_config_globalconfig=$(npm config get globalconfig)
export npm_config_globalconfig PATH=${nodes[26]}/bin:$PATH TEST_NODE_DIRECTORY=${nodes[26]}

failed=false
is_left=false
for step in "${steps[@]}"; do
  left=$((${minutes:-0} - SECONDS / 60))
  # The checksums wait for the files that they cover.
  if [[ -n $minutes && $left -lt ${minutes_of[$step]} ]] || [[ $step == checksums && $is_left == true ]]; then
    echo "== $step: no time"
    is_left=true
    continue
  fi
  echo "== $step"
  log=$logs/$step
  rm -f "$log.passed" "$log.unfinished"
  touch "$log.log"
  cat "$log.log" >>"$log.earlier"
  # Inside the condition of an `if`, a step would go on after a failed command.
  set +e
  (set -e; cd "$clone"; run_step "$step" "$left") 2>&1 | tee "$log.log"
  code=$?
  set -e
  if [ "$code" -eq 0 ]; then
    echo "$commit" >"$log.passed"
  elif [[ $step == long && $code -eq $unfinished ]]; then
    touch "$log.unfinished"
    is_left=true
  else
    failed=true
  fi
done
report
if $failed; then exit 1; fi
if $is_left; then exit "$unfinished"; fi
