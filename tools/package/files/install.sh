tree=$(dirname "$(readlink -f "$0")")
man_page=/usr/share/man/man1/holdfast.1.gz

case "$#:${1-}" in
0: | 1:remove | 1:purge) ;;
*) echo "usage: sudo $0 [remove | purge]" >&2; exit 2 ;;
esac
[ "$(id -u)" = 0 ] || fail 'run this with sudo.'
case $(dpkg-query --show --showformat '${db:Status-Status}' holdfast 2>/dev/null) in
'' | not-installed | config-files) ;;
*) fail 'this machine has the .deb: use apt.' ;;
esac

if [ $# = 0 ]; then
  check_installable
  add_release "$tree" copy
  for unit in $units; do put_file "$release/deploy/systemd/$unit" "$unit_directory/$unit"; done
  put_file "$release/deploy/holdfast.1.gz" $man_page
  activate_release
else
  stop_units
  for unit in $units; do rm -f "$unit_directory/$unit"; done
  rm -f $man_page
  remove_package
  if [ "$1" = purge ]; then purge_package; fi
fi
