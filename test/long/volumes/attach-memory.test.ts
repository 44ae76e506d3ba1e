/**
 * A guest is the only server of its cluster, and mounts one of its volumes. Its memory is all but gone while it writes.
 * It has the shipped units, and no swap. See docs/design/volumes.md#devices.
 */

import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { bootDebian, makeDebianDisks } from '../../support/nbd-programs/debian-guest.ts'
import { crash, systemPrograms } from '../../support/nbd-programs/gateways.ts'
import { findGuestFiles, type GuestFiles, guestNeeds } from '../../support/nbd-programs/guest.ts'
import { debianNeeds } from '../../support/package/debian.ts'
import { type Running, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

/** What is left for the page cache, which also holds the programs. The guest writes three times as much. */
const cacheMiB = 48
const pieceMiB = 16
const pieces = (3 * cacheMiB) / pieceMiB

const readText = 'sub text { open my $file, "<", $_[0] or return ""; local $/; <$file> }'

/**
 * Reports when the device has answered no request for 60 s, unless programs have computed for half of that time. Under
 * emulation, storing the spool can take minutes. A deadlock leaves the guest idle, and thrashing keeps it in the kernel.
 * The job itself keeps the kernel busy while it fills the ballast, so a change of the ballast counts as progress.
 * The watchdog locks its pages with mlockall, and allocates little.
 */
const watchdog = String.raw`${readText}
$| = 1;
syscall 151, 3;
until ($quiet == 60) {
  sleep 1;
  @stat = split " ", text "/sys/block/$ARGV[0]/stat";
  $userTicks = (split " ", text "/proc/stat")[1];
  ($ballastKiB) = text("/proc/meminfo") =~ /^Shmem: +(\d+)/m;
  $progress = "@stat[0, 4] " . ($ballastKiB >> 16);
  next if $progress eq $last && $userTicks - $lastTicks < 3000 && ++$quiet;
  ($quiet, $last, $lastTicks) = (0, $progress, $userTicks);
}
print text("/proc/meminfo"), text("/proc/pressure/memory");
opendir $all, "/proc";
for $pid (grep /^\d/, readdir $all) {
  opendir $threads, "/proc/$pid/task";
  for (map "/proc/$pid/task/$_", grep /^\d/, readdir $threads) {
    print "busy: ", text("$_/comm"), text("$_/stack") if text("$_/stat") =~ /\) [DR] /;
  }
}
print "guest: stalled\n"`

/** Writes its pieces to files, or compares them. No two MiB are equal. */
const copy = String.raw`${readText}
($verb, @numbers) = @ARGV;
$seed = text "/opt/seed";
for $number (@numbers) {
  open F, $verb eq "write" ? ">" : "<", "/srv/vm1/$number" or die $!;
  for (1 .. ${pieceMiB}) {
    substr $seed, 0, 16, pack "QQ", $number, $_;
    $verb eq "write" ? syswrite(F, $seed) == 2**20 || die $! : sysread(F, $found, 2**20) && $found eq $seed || die "$number differs";
  }
}`

const job = `
say() { echo "$* at $(cut -d ' ' -f 1 /proc/uptime) s:" $(grep -E '^(MemAvail|Active.file|Inactive.file|Dirty|Shmem:|AnonPages)' /proc/meminfo) $(head -n 1 /proc/pressure/memory) $(grep oom_kill /proc/vmstat); }
say booted
holdfast server --init --single --listen 127.0.0.1 --systemd
say served
holdfast volume create vm1 --size 1GiB
device=$(holdfast volume attach vm1)
grep -Eq 'CapPrm:\\s0+$' /proc/$(systemctl show --property MainPID --value holdfast-server)/status
mkfs.ext4 -q -E lazy_journal_init=1,nodiscard $device; mkdir /srv/vm1
# With lazytime, the kernel writes to the journal when it frees a cached file.
mount -o noinit_itable,lazytime,strictatime,errors=remount-ro $device /srv/vm1
holdfast-io-flusher perl /opt/watchdog $(basename $(readlink $device)) &
perl -e 'open F, ">/srv/vm1/small$_" for 1 .. 2000'; sync /srv/vm1; cat /srv/vm1/small*
say mounted

# A sleeper holds the memory as a deleted file, which is fast under emulation. It asks for no more, so it starts no OOM killer.
mkdir /ballast; mount -t tmpfs -o size=100% ballast /ballast
take_memory() {
  if [ ! -e /proc/$sleeper/fd/3 ]; then
    until [ $(($(stat -f -c '%b - %f' /ballast))) = 0 ]; do sleep 1; done
    exec 3>/ballast/file; rm /ballast/file
    choom -n 1000 sleep infinity & sleeper=$!
    exec 3>&-
  fi
  kib=$(($(awk '/MemAvailable/ { print $2 }' /proc/meminfo) - ${cacheMiB} * 1024))
  [ $kib -le 0 ] || fallocate -o $(stat -L -c %s /proc/$sleeper/fd/3) -l $((kib * 1024)) /proc/$sleeper/fd/3 || true
}
for piece in $(seq ${pieces}); do
  take_memory
  # This one asks for twice what is left.
  [ $piece != 2 ] || choom -n 1000 -- perl -e 'vec($held[$_], 2**20, 8) = 1 for 1 .. ${2 * cacheMiB}' &
  perl /opt/copy write $piece
  say "wrote $piece"
done
sync -f /srv/vm1
say synced
kill $sleeper || true; echo 3 >/proc/sys/vm/drop_caches
perl /opt/copy compare $(seq ${pieces})
say compared
systemctl show --property NRestarts holdfast-server holdfast-volumes
journalctl --no-pager --identifier holdfast-volume
`

const files = await findGuestFiles()
const programs = systemPrograms('qemu-system-x86_64', 'qemu-nbd', 'mke2fs')
requires(...debianNeeds, programs, guestNeeds(files)).describe('a mount on a server that is short of memory', () => {
  let folder: string
  let guest: Running | undefined

  after(async () => {
    if (guest !== undefined) await crash(guest)
    await rm(folder, { recursive: true, force: true })
  })

  it('writes three times its page cache, outlives the OOM killer, and reads all back', async function () {
    this.timeout(2_500_000)
    folder = mkdtempSync(join(tmpdir(), 'holdfast-memory-'))
    const seed = Buffer.alloc(2 ** 20, 'a pattern of odd length')
    const disks = await makeDebianDisks(join(folder, 'opt'), { script: job, watchdog, copy, seed })
    const { child, output } = (guest = await bootDebian(files as GuestFiles, folder, { script: 'script', disks }))
    const hasEnded = (): boolean => child.exitCode !== null || /guest: (done|stalled)/.test(output())
    // The watchdog finds a stall. Under emulation on a busy host, the start of the server alone can take six minutes.
    await until('the guest ends or stalls', hasEnded, 2_400_000).catch(() => undefined)
    expect(output(), output()).to.include('guest: done')
    expect(output()).to.match(/^synced .* oom_kill [1-9]/m)
    expect(output()).to.include('the OOM killer was called')
    expect(output()).not.to.match(/NRestarts=[1-9]/)
  })
})
