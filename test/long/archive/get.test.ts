/** `holdfast archive get` on a real server, from MinIO. */

import { mkdirSync } from 'node:fs'
import { expect } from 'chai'
import { newGetJob } from '../../../src/model/archive/get.ts'
import { ArchiveSite } from '../../support/archive/site.ts'
import { content } from '../../support/content.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

requires('minio').describe('long: archive get', () => {
  let site: ArchiveSite
  after(() => site.peer.stop())
  const machine = testMachines()
  const customerKey = new Uint8Array(32).fill(7)
  const large = Buffer.from(content(1, 9_000_000))

  /** The job stops at a quota, after some objects have arrived. */
  async function interrupt(into: string): Promise<void> {
    const one = machine('one')
    await one.withStore(async ({ buckets, admin }) => {
      const objects = (await buckets.list()).reduce((sum, bucket) => sum + bucket.objects, 0)
      await admin.quotas.set(null, { objectsMax: objects + 100 })
    })
    const command = spawnCli(['archive', 'get', 'latest', 'photos', '--into', into, '--dir', one.dir])
    await until('the command gives the cause', () => /the job waits: .*quota/.test(command.output())).finally(() =>
      command.child.kill('SIGINT'),
    )
    expect((await command.ended).stderr).to.include('the job continues')
  }

  before(async () => {
    mkdirSync(machine.path('store'))
    site = new ArchiveSite(await startMinio(machine.path('store')), machine.path('master.key'))
    const one = machine('one')
    await one.start(['--init', '--single'])
    await one.withStore(async (store) => {
      await store.buckets.create('photos')
      await Promise.all(Array.from({ length: 500 }, (_, i) => store.put('photos', `small/${i}`, `text ${i}`)))
      await store.put('photos', 'whole', large, { encryption: 'cluster' })
      const upload = await store.uploads.create('photos', 'parts', { encryption: { customerKey } })
      await store.uploads.complete(upload, [await store.uploads.putPart(upload, 3, large, { customerKey, md5: true })])
      await store.volumes.create('vm', { size: 2 ** 24, fill: (volume) => volume.write(0, large) })
    })
    await site.add(one)
    await one.ok('archive run --wait')
  })

  it('brings a volume back, and refuses a name that is taken', async () => {
    const one = machine('one')
    expect(await one.ok('archive get latest vm --into vm2')).to.include('Brought 1 volume')
    await one.withStore(async ({ volumes }) => {
      const volume = await volumes.open('vm2')
      try {
        expect(large.equals(await volume.read(0, large.length))).to.equal(true)
      } finally {
        await volume.close()
      }
    })
    expect((await one.cli('archive get latest photos --into photos')).stderr).to.include('bucket photos exists')
  })

  it('starts again if the result of an ended job was removed', async () => {
    await machine('one').withStore(async ({ admin: { jobs }, volumes }) => {
      const job = await jobs.create(
        newGetJob('vm3', { archive: 'main', point: 'latest', source: 'vm', isVolume: false }),
      )
      await until('the job has ended', async () => (await jobs.get(job)).paused)
      await volumes.delete('vm3')
      await machine('one').ok('archive get latest vm --into vm3')
      expect(await volumes.info('vm3')).to.include({ state: 'ready' })
    })
  })

  it('frees the bucket of a cancelled job', async () => {
    await interrupt('cancelled')
    await machine('one').ok('archive get --cancel cancelled')
    await machine('one').withStore(async ({ replica }) =>
      expect(await replica.pairing('cancelled')).to.equal(undefined),
    )
  })

  it('continues after the server was killed', async () => {
    const one = machine('one')
    await interrupt('back')
    await one.kill()
    await one.start(['--single'])
    await one.withStore(({ admin }) => admin.quotas.set(null, { objectsMax: 10_000 }))
    expect(await one.ok('archive get latest photos --into back')).to.include('Brought 502 versions')
    await one.withStore(async (store) => {
      for (let i = 0; i < 500; i++) expect(await (await store.get('back', `small/${i}`)).text()).to.equal(`text ${i}`)
      expect(large.equals(await (await store.get('back', 'whole')).bytes())).to.equal(true)
      expect(large.equals(await (await store.get('back', 'parts', { customerKey })).bytes())).to.equal(true)
    })
  })
})
