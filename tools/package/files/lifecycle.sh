# What the maintainer scripts of the .deb and the install script of the tarball share.
# tools/package/tree.ts sets these above: version, build, size_kib, units and commands.
#
# Invariants: an installation starts and stops nothing. Nothing inside the data directory is changed.
# A directory in releases/ is complete, and stays while a process runs from it.

umask 022
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
home=/opt/holdfast
release=$home/releases/$version
scratch=$home/incomplete
data=/var/lib/holdfast
unit_directory=/lib/systemd/system
enabled_link=/etc/systemd/system/multi-user.target.wants/holdfast-server.service
# The files of an npm install that were set aside, each below its former path.
saved=$home/npm
# The SHA-256 of holdfast-server.service in release 0.4.0.
unit_of_0_4=31ab4083a87a51f65cb08c7621da3ebab313fe1c7628d9b5beb8c880431bc882
# The metadata is often on the same filesystem, and its node stops when that is full.
reserve_kib=262144

say() { printf 'holdfast: %s\n' "$*"; }
fail() { say "$@" >&2; exit 1; }
has_systemd() { [ -d /run/systemd/system ]; }
reload_units() { ! has_systemd || systemctl daemon-reload || say 'systemd did not reload: run "systemctl daemon-reload"'; }
is_active() { has_systemd && systemctl is-active --quiet holdfast-server; }
has_sum() { [ -f "$1" ] && [ "$(sha256sum <"$1")" = "$2  -" ]; }
is_running() { [ -n "$(find /proc/[0-9]*/exe -lname "$(readlink -f "$1")/*" 2>/dev/null)" ]; }

# A command or a unit may start at any moment, so these replace $2 in one step.
put_link() { ln -sfT "$1" "$2.new" && mv -fT "$2.new" "$2"; }
put_file() {
  mkdir -p "${2%/*}" && cp "$1" "$2.new" && chmod u=rwX,go=rX "$2.new" && sync "$2.new" && mv -fT "$2.new" "$2" && return
  rm -f "$2.new"
  fail "cannot write $2. Correct the cause, and install again."
}

check_space() {
  path=$1
  while [ ! -d "$path" ]; do path=$(dirname "$path"); done
  free_kib=$(df -Pk "$path" | awk 'NR == 2 { print $(NF - 2) }')
  needed_kib=$((size_kib + reserve_kib))
  [ "$free_kib" -ge "$needed_kib" ] ||
    fail "$path has $((free_kib / 1024)) MiB free, and needs $((needed_kib / 1024 + 1)) MiB. Free some space, and install again."
}

check_unused() {
  if [ -d "$release" ] && ! has_sum "$release/SHA256SUMS" "$build" && is_running "$release"; then
    fail "another build of $version is running. Give the new build a version of its own, or stop holdfast-server first."
  fi
}

check_installable() {
  [ -z "$(find -H $home $home/releases -maxdepth 0 \( ! -user root -o ! -perm -005 -o -perm /022 \) 2>/dev/null)" ] ||
    fail "root runs programs from $home, so it and $home/releases must belong to root and have the mode 755."
  check_unused
  has_sum "$release/SHA256SUMS" "$build" || check_space $home
}

add_user() {
  getent group holdfast >/dev/null || groupadd --system holdfast
  getent passwd holdfast >/dev/null ||
    useradd --system --gid holdfast --home-dir $data --no-create-home --shell /usr/sbin/nologin holdfast
  [ -e $data ] || [ -L $data ] || install -d -o holdfast -g holdfast $data
}

# The files of the tree $1 that differ from its list.
damaged_files() { (cd "$1" && sha256sum --check --quiet SHA256SUMS 2>/dev/null) | sed 's/: FAILED.*//'; }

discard() {
  rm -rf $home/discarded
  mv -T "$1" $home/discarded
  rm -rf $home/discarded
}

# With $2 = link, the copy takes no space. That is safe for dpkg's files, which belong to root and are replaced by renaming.
copy_release() {
  if [ "$2" != link ] || ! cp -al "$1" $scratch 2>/dev/null; then
    rm -rf $scratch
    errors=$(cp -R "$1" $scratch 2>&1) ||
      fail "cannot copy the release to $home:${errors##*:}. The other releases are unchanged. Correct that, and install again."
    chmod -R u=rwX,go=rX $scratch
  fi
  env -i $scratch/node/bin/node -e 0 || fail "the Node.js of this package does not run from $home on this machine."
  sync -f $scratch
  if [ -e "$release" ]; then discard "$release"; fi
  mv -T $scratch "$release"
}

# Keeps the releases given, those that run, and those that the launcher may start or go back to.
prune() {
  named=
  for file in "$data"/release*; do
    if [ -f "$file" ]; then named="$named$(head -c 256 "$file" | tr -cs '0-9A-Za-z.+~-' ' ') "; fi
  done
  # The data directory may not be mounted, and may name any release.
  if [ ! -s $data/release ] && [ -L $enabled_link ]; then return; fi
  prune_except "$* $named"
}

prune_except() {
  for tree in "$home"/releases/*; do
    case " $1 " in *" ${tree##*/} "*) continue ;; esac
    if [ -f "$tree/SHA256SUMS" ] && ! is_running "$tree"; then discard "$tree"; fi
  done
}

save() {
  mkdir -p "$saved${1%/*}"
  cp -PpT --remove-destination "$1" "$saved$1"
}

# Whether $1 equals the file $2 of the npm package or of this release.
is_unedited() { cmp -s "$1" "$npm_package/$2" || cmp -s "$1" "$release/$2" || has_sum "$1" $unit_of_0_4; }

# An npm install leaves commands and units that hide those of the package. Its program stays, because it may be running.
link_commands() {
  npm_package=/nonexistent
  for file in /usr/bin/holdfast /usr/local/bin/holdfast; do
    target=$(readlink -m $file)
    case $target in */node_modules/holdfast/bin/holdfast) npm_package=${target%/bin/holdfast} ;; esac
  done
  for command in $commands; do
    file=/usr/bin/${command##*/}
    if [ -e "$file" ] && [ "$(readlink "$file")" != "$home/installed/$command" ]; then save "$file"; fi
    put_link "$home/installed/$command" "$file"
    hiding=/usr/local/bin/${command##*/}
    if [ ! -e "$hiding" ] || [ "$(readlink -f "$hiding")" = "$(readlink -f "$file")" ]; then continue; fi
    if is_unedited "$hiding" "$command"; then
      save "$hiding"
      # Scripts and open shells remember this path.
      put_link "$home/installed/$command" "$hiding"
    else
      say "warning: $hiding hides the package's command. Remove it."
    fi
  done
  if [ -d "$npm_package" ]; then
    say "the package replaces the npm install. When nothing runs from it, delete $npm_package with rm, and not with npm."
  fi
}

# An enabled unit stays enabled when $1 becomes its file.
move_wants() {
  for link in /etc/systemd/system/*.wants/"${1##*/}"; do
    if [ -L "$link" ]; then put_link "$1" "$link"; fi
  done
}

unhide_units() {
  for unit in $units; do
    hiding=/etc/systemd/system/$unit
    if [ ! -f "$hiding" ]; then continue; fi
    if is_unedited "$hiding" "deploy/systemd/$unit"; then
      save "$hiding"
      move_wants "$unit_directory/$unit"
      rm "$hiding"
    else
      say "warning: $hiding has your changes, and hides the package's unit. See: holdfast help package/from-npm"
    fi
  done
}

lock() {
  mkdir -p $home/releases
  exec 9<$home
  flock 9
  trap 'rm -rf $scratch' EXIT
  trap 'exit 1' HUP INT TERM
  rm -rf $scratch
}

# Puts the tree $1 into releases/. $2 is that of copy_release.
add_release() {
  has_sum "$1/SHA256SUMS" "$build" && [ -z "$(damaged_files "$1")" ] ||
    fail "the files in $1 are incomplete or damaged. Unpack or install the package again."
  lock
  check_unused
  add_user
  if has_sum "$release/SHA256SUMS" "$build"; then
    damaged_files "$release" | while IFS= read -r file; do put_file "$1/$file" "$release/$file"; done
  else
    copy_release "$1" "$2"
  fi
}

activate_release() {
  before=$(readlink $home/installed || true)
  put_link "releases/$version" $home/installed
  link_commands
  unhide_units
  reload_units
  if [ "${before##*/}" != "$version" ]; then prune "$version" "${before##*/}"; fi
  say "$version is installed. Nothing was started or restarted."
  if ! is_active && has_systemd && systemctl is-active --quiet holdfast-volumes; then
    say "the gateway of the attached volumes now changes to $version. Their users pause for a moment."
  elif ! is_active; then
    if [ -L $enabled_link ]; then
      say 'to start this machine: sudo systemctl start holdfast-server'
    else
      say 'to set up this machine, see: holdfast help server'
    fi
  elif ! is_running $home/releases; then
    say "the server changes to $version at its next start. See: holdfast help upgrade"
  elif ! is_running "$release"; then
    say "when every machine has it: sudo holdfast upgrade --roll --to $version"
  fi
}

# The server is the first unit. It needs the others while it hands over the floating address.
stop_units() {
  # After a first installation that failed, a running server is that of an npm install.
  if [ ! -L $home/installed ]; then return; fi
  attached=$(find /run/holdfast-attached -name '*.env' -printf '%f ' 2>/dev/null | sed 's/\.env / /g')
  [ -z "$attached" ] || fail "this machine has attached volumes: ${attached% }. Run \"holdfast volume detach\" for each first."
  for unit in $units; do
    case $unit in *@.service) continue ;; esac
    if has_systemd && [ "$(systemctl show --property LoadState --value "$unit")" != not-found ]; then systemctl stop "$unit"; fi
  done
}

# An npm install that is still complete gets its files back.
restore_npm() {
  for file in /usr/bin/holdfast /usr/local/bin/holdfast; do
    target=$(readlink $saved$file) && (cd "${file%/*}" && [ -e "$target" ]) || continue
    find $saved ! -type d | while IFS= read -r copy; do
      [ -e "${copy#"$saved"}" ] || mv -T "$copy" "${copy#"$saved"}"
    done
    for unit in $units; do
      if [ -f "/etc/systemd/system/$unit" ]; then move_wants "/etc/systemd/system/$unit"; fi
    done
    say 'the command and the units of the npm install are back.'
  done
}

# The unit stays enabled and its releases stay, so that another installation continues where this one ended.
remove_package() {
  find /usr/bin/holdfast* /usr/local/bin/holdfast* -maxdepth 0 -lname "$home/installed/*" -delete 2>/dev/null || true
  rm -f $home/installed
  restore_npm
  reload_units
  say "the data and the keys stay in $data, in /etc/holdfast and on the disks."
}

# The user stays, because it owns the data.
purge_package() {
  # The tarball has been installed since the .deb was removed.
  if [ -L $home/installed ]; then return; fi
  for unit in $units; do
    [ -f "/etc/systemd/system/$unit" ] || rm -f /etc/systemd/system/*.wants/"$unit"
  done
  rm -f /etc/systemd/system/*.wants/holdfast-attach@*.service
  prune_except ''
  rm -rf $saved $scratch $home/discarded
  rmdir $home/releases $home 2>/dev/null || [ ! -d $home ] || say "$home stays: it holds a running release or other files."
  reload_units
}
