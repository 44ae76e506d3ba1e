/**
 * Linux runs ext4 on a volume. A storage node and then the gateway are killed while it writes. After the journal is
 * replayed, the filesystem is consistent and has every file that the guest reported as synced.
 */

import { join } from 'node:path'
import { expect } from 'chai'
import { TestCluster } from '../../support/cluster.ts'
import { attempt, crash, NbdGateways, run, systemPrograms } from '../../support/nbd-programs/gateways.ts'
import { bootGuest, findGuestFiles, type GuestFiles, guestNeeds } from '../../support/nbd-programs/guest.ts'
import { type Running, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

/** Each round syncs a new file under its final name. Beside it, files without a sync are written, replaced and discarded. */
const writeForever = `
i=0
while :; do
  i=$((i + 1))
  head -c $((i * 37813 % 300000 + 1)) /dev/urandom >/tmp/next
  sum=$(md5sum </tmp/next)
  mkdir -p kept/$((i % 7))
  rm -f scratch$((i % 3))
  cat /tmp/next /tmp/next >scratch$((i % 3))
  dd if=/tmp/next of=partial bs=64k conv=fsync status=none
  mv partial kept/$((i % 7))/$i
  sync kept/$((i % 7)) kept .
  echo "synced \${sum%% *}  kept/$((i % 7))/$i;"
done
`
const readAll = `
md5sum kept/*/* | sed 's/.*/found &;/'
cd /
umount /mnt
`

/** The checksums and paths that the guest has printed after `word`. */
function reported(guest: Running, word: string): string[] {
  return [...guest.output().matchAll(new RegExp(`${word} (\\w{32}  \\S+);`, 'g'))].map((match) => match[1] as string)
}

async function untilSynced(guest: Running, count: number): Promise<void> {
  const hasEnded = (): boolean => guest.child.exitCode !== null
  await until(`${count} synced files`, () => reported(guest, 'synced').length >= count || hasEnded())
  expect(hasEnded(), guest.output()).to.equal(false)
}

function describeGuest(files: GuestFiles): void {
  let cluster: TestCluster
  let gateways: NbdGateways
  const guests: Running[] = []

  before(async () => {
    cluster = await TestCluster.start({ meta: 1 })
    gateways = new NbdGateways(cluster)
  })

  after(async () => {
    await Promise.all(guests.map(crash))
    await gateways?.stop()
    await cluster?.stop()
  })

  async function boot(uri: string, script: string): Promise<Running> {
    const guest = await bootGuest(files, join(cluster.directory, `guest${guests.length}`), uri, script)
    guests.push(guest)
    return guest
  }

  it('keeps ext4 consistent and every synced file after kill -9 of a storage node and the gateway', async () => {
    const image = join(cluster.directory, 'image')
    await cluster.ok(['volume', 'create', 'disk', '--size', '256MiB'])
    const first = await gateways.start()
    await run('mke2fs', '-q', '-t', 'ext4', '-b', '4096', '-E', 'lazy_itable_init=0', image, '256M')
    await run('nbdcopy', '--flush', image, `${first.uri}/disk`)

    const writer = await boot(`${first.uri}/disk`, writeForever)
    await untilSynced(writer, 15)
    await cluster.kill('s1')
    await untilSynced(writer, reported(writer, 'synced').length + 15)
    await crash(first)
    // The guest runs on until it sees an error, so a sync that wrongly succeeds is counted too.
    await until('the guest sees an I/O error', () => writer.output().includes('guest: failed'))
    await crash(writer)

    const second = await gateways.start('--take-over')
    await run('nbdcopy', `${second.uri}/disk`, image)
    expect(await run('dumpe2fs', '-h', image)).to.include('needs_recovery')
    const reader = await boot(`${second.uri}/disk`, readAll)
    await until('the guest powers off', () => reader.child.exitCode !== null)
    expect(reader.output()).to.include('guest: done').and.include('recovery complete')
    expect(reader.output()).not.to.match(/error|can't/i)
    expect(reported(reader, 'found')).to.include.members(reported(writer, 'synced'))

    await run('nbdcopy', `${second.uri}/disk`, image)
    const check = await attempt('e2fsck', '-fn', image)
    expect(check.code, check.output).to.equal(0)
    // With -n, e2fsck exits with 0 after some problems that it only offered to fix.
    expect(check.output).not.to.match(/\? no|skipping journal recovery/)
  })
}

const found = await findGuestFiles()
const programs = systemPrograms('qemu-system-x86_64', 'nbdcopy', 'mke2fs', 'e2fsck', 'dumpe2fs')
requires(programs, guestNeeds(found)).describe('real processes: ext4 on a volume, in a QEMU guest', () =>
  describeGuest(found as GuestFiles),
)
