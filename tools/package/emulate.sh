#!/bin/sh
# Runs a command so that it, and its children, can start programs of another architecture under qemu-user.
#   sh tools/package/emulate.sh amd64|arm64 COMMAND...
# It changes nothing on the machine. Unless qemu is registered there, it registers qemu in a user namespace, which needs Linux 6.7.
set -eu
architecture=$1
shift
case $architecture in
amd64) cpu=x86_64 elf_machine='\x3e' loader=ld-linux-x86-64.so.2 ;;
arm64) cpu=aarch64 elf_machine='\xb7' loader=ld-linux-aarch64.so.1 ;;
esac
export QEMU_LD_PREFIX="/usr/$cpu-linux-gnu"
loader=$QEMU_LD_PREFIX/lib/$loader

refuse() {
  echo "package: this machine cannot run programs for $architecture." \
    "Run: sudo apt install qemu-user-binfmt libc6-$architecture-cross libstdc++6-$architecture-cross libatomic1-$architecture-cross" >&2
  exit 1
}

[ -e "$loader" ] && [ -e "$QEMU_LD_PREFIX/lib/libstdc++.so.6" ] && [ -e "$QEMU_LD_PREFIX/lib/libatomic.so.1" ] || refuse
if "$loader" --version >/dev/null 2>&1; then exec "$@"; fi

qemu=$(command -v "qemu-$cpu") || refuse
# An ELF header names the processor in its bytes 18 and 19. The mask ignores those between them and the signature.
between='\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00'
rule=":$cpu:M::\\x7fELF$between$elf_machine\\x00:\\xff\\xff\\xff\\xff$between\\xff\\xff:$qemu:"
# An older Linux refuses the mount, so the rule never reaches the machine's own table.
register='table=/proc/sys/fs/binfmt_misc; mount -t binfmt_misc none $table && printf %s "$0" >$table/register && exec "$@"'
namespace='unshare --user --map-root-user --mount'
$namespace sh -c "$register" "$rule" "$loader" --version >/dev/null 2>&1 || refuse
exec $namespace sh -c "$register" "$rule" "$@"
