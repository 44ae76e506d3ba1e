/** A secure server with one disk cures its lost chunks from the archive, without a command. */

import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { ArchiveSite } from '../../support/archive/site.ts'
import { filesOf } from '../../support/disk/file-damage.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'

function corrupt(disk: string, bytes: Buffer): void {
  for (const name of filesOf(disk).filter((file) => file.startsWith('extent-'))) {
    const content = readFileSync(join(disk, name))
    const at = content.indexOf(bytes.subarray(0, 64))
    if (at >= 0) writeFileSync(join(disk, name), content.subarray(0, at + 64).fill(0, at), { flag: 'r+' })
  }
}

requires('minio').describe('long: refill of lost chunks', () => {
  const machine = testMachines()

  it('cures CHUNKS_LOST by itself, and names what the archive does not hold', async () => {
    const site = new ArchiveSite(await startMinio(machine.path('minio')), machine.path('master.key'))
    const one = machine('one')
    const [old, recent] = [randomBytes(5_000_000), randomBytes(200_000)]
    try {
      await one.start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' })
      await one.withStore(async (store) => {
        await store.put('photos', 'old', old)
        await site.add(one)
        await succeeds(site.cli(one, 'run --wait'))
        await store.put('photos', 'recent', recent)
        await one.ok('repair pause --all --yes')
        for (const bytes of [old, recent]) corrupt(one.disk, bytes)
        expect((await one.cli('fsck --deep')).stdout).to.match(/the archive refills[^]* 2 lost/)
        expect((await one.cli('status')).stdout).to.match(/CHUNKS_LOST.*holdfast archive status/)
        await one.ok('repair resume')
        await until('one chunk is refilled', async () => (await store.admin.status()).chunks.lost === 1, 60_000)
        expect(Buffer.compare(await (await store.get('photos', 'old')).bytes(), old)).to.equal(0)
        expect((await store.admin.fsck({ deep: true })).lostRanges.map(({ key }) => key)).to.eql(['recent'])
      })
    } finally {
      await one.stop()
      await site.peer.stop()
    }
  })
})
