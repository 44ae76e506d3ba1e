/**
 * A small guest runs the gateway, and mounts a volume of a cluster on the host. A cgroup's limit makes the gateway itself free
 * memory that holds the volume's files. That deadlocks, unless the gateway has PR_SET_IO_FLUSHER.
 *
 * attach-memory.test.ts has a whole machine that is short of memory.
 */

import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { assemble } from '../../../tools/package/tree.ts'
import { TestCluster } from '../../support/cluster.ts'
import { crash, systemPrograms } from '../../support/nbd-programs/gateways.ts'
import { findGuestFiles, type GuestFiles, guestNeeds, makeDisk, startGuest } from '../../support/nbd-programs/guest.ts'
import { nodeDirectory, packageNeeds } from '../../support/package/packages.ts'
import { type Running, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const memoryMiB = 512
const pieceMiB = 16

/** Prints the kernel stacks of the blocked threads when the device has answered no request for $limit seconds. */
const watchdog = String.raw`
sub text { open my $file, "<", $_[0] or return ""; local $/; <$file> }
$| = 1;
$limit = shift;
while (sleep 1) {
  @stat = split " ", text "/sys/block/nbd0/stat";
  $quiet = $stat[8] && "@stat[0, 4]" eq $last ? $quiet + 1 : 0;
  $last = "@stat[0, 4]";
  last if $quiet == $limit;
}
for $pid (@ARGV) {
  opendir $threads, "/proc/$pid/task";
  for (map "/proc/$pid/task/$_", readdir $threads) {
    print "blocked: ", text("$_/comm"), text("$_/stack") if text("$_/stat") =~ /\) D /;
  }
}
print "guest: stalled\n"`

/** Prints the name of the export. */
const beginSession = String.raw`
socket S, 1, 1, 0; connect S, pack "S Z108", 1, "/run/volumes/control.sock";
syswrite S, qq({"call":"begin","volume":"@ARGV"}\n);
print <S> =~ /"exportName":"(.*?)"/`

/** With lazytime, the kernel writes to the journal when it frees a cached file. So freeing memory needs the device. */
function job(meta: string, isProtected: boolean): string {
  const flusher = '/host/deploy/holdfast-io-flusher'
  const serve = isProtected ? flusher : ''
  return `
say() { echo "$* at $(cut -d ' ' -f 1 /proc/uptime) s"; }
mkdir /host /groups /run/volumes; mount -o ro /dev/vda /host
mount -t cgroup2 none /groups; echo +memory >/groups/cgroup.subtree_control; mkdir /groups/shared
echo -1000 >/proc/self/oom_score_adj
MALLOC_ARENA_MAX=2 ${serve} /host/node/bin/node /host/bin/holdfast nbd --meta ${meta} --sessions /run/volumes >/tmp/log 2>&1 &
gateway=$!
trap 'tail -n 5 /tmp/log' EXIT
until [ -e /run/volumes/control.sock ]; do sleep 1; done
name=$(perl -e '${beginSession}' disk${Number(isProtected)})
${serve} qemu-nbd --connect /dev/nbd0 --cache none --discard unmap \\
  --image-opts driver=nbd,path=/run/volumes/nbd.sock,export=$name,reconnect-delay=31536000,open-timeout=60
${isProtected ? 'echo 1 >/sys/block/nbd0/bdi/max_ratio' : ''}
${flusher} perl -e '${watchdog}' ${isProtected ? 60 : 12} $gateway &
/usr/bin/mke2fs -q -t ext4 -E lazy_journal_init=1 /dev/nbd0
mount -o lazytime,strictatime,errors=remount-ro /dev/nbd0 /mnt; cd /mnt
head -c 1048576 /dev/urandom >/tmp/seed
piece() { perl -e 'read STDIN, $seed, 1048576; substr($seed, 0, 16, pack "QQ", $ARGV[0], $_), print $seed for 1 .. ${pieceMiB}' $1 </tmp/seed; }
read_small() { perl -e 'open(F, "<small/$_"), read F, $byte, 1 for 1 .. 6000'; }
say mounted

mkdir small
(echo 0 >/groups/shared/cgroup.procs; perl -e 'open F, ">small/$_" for 1 .. 6000'; fsfreeze --freeze .; fsfreeze --unfreeze .; read_small)
echo 1 >/proc/sys/vm/drop_caches
echo $gateway >/groups/shared/cgroup.procs
cat /groups/shared/memory.current >/groups/shared/memory.high
(sleep 6; echo max >/groups/shared/memory.high) &
for i in 1 2; do piece $i >$i; done; sync 1 2; wait $!
say "limit reached: $(grep high /groups/shared/memory.events)"
cd /; umount /mnt
`
}

function describeMemory(files: GuestFiles): void {
  const guests: Running[] = []
  let folder: string
  let release: string
  let cluster: TestCluster

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-memory-'))
    assemble(join(folder, 'tree'), nodeDirectory)
    release = await makeDisk(join(folder, 'release'), 1, join(folder, 'tree'))
    cluster = await TestCluster.start({ meta: 1, storage: 1 })
  })

  afterEach(() => Promise.all(guests.map(crash)))
  after(async () => {
    await cluster?.stop()
    await rm(folder, { recursive: true, force: true })
  })

  async function outputOf(isProtected: boolean): Promise<string> {
    await cluster.ok(['volume', 'create', `disk${Number(isProtected)}`, '--size', '2GiB', '--replicas', '1'])
    const guest = await startGuest(files, join(folder, `guest${guests.length}`), {
      script: job(cluster.meta.join(','), isProtected),
      programs: ['qemu-nbd', 'perl', 'mke2fs'],
      librariesOf: [join(folder, 'tree/node/bin/node'), '/lib/x86_64-linux-gnu/libresolv.so.2'],
      disks: [release],
      hasNetwork: true,
      memoryMiB,
    })
    guests.push(guest)
    const hasEnded = (): boolean => guest.child.exitCode !== null || guest.output().includes('guest: stalled')
    await until('the guest ends or stalls', hasEnded, 240_000)
    return guest.output()
  }

  it('deadlocks without PR_SET_IO_FLUSHER', async () => {
    const output = await outputOf(false)
    expect(output, output).to.include('guest: stalled').and.include('shrink_slab')
  })

  it('goes on writing with PR_SET_IO_FLUSHER and a cap on dirty pages', async () => {
    const output = await outputOf(true)
    expect(output, output).to.include('guest: done')
    expect(output).to.match(/limit reached: high [1-9]/)
    expect(output).not.to.match(/I\/O error|EXT4-fs error/)
  })
}

const found = await findGuestFiles()
const programs = systemPrograms('qemu-system-x86_64', 'qemu-nbd', 'perl', 'mke2fs')
requires(...packageNeeds, programs, guestNeeds(found)).describe(
  'real processes: a mount beside the gateway, at the limit of its cgroup',
  () => describeMemory(found as GuestFiles),
)
