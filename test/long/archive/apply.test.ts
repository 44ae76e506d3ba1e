/** One file for a whole cluster of `holdfast server`, with archives in MinIO and in a directory. The tests run in order. */

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { CreateBucketCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { archivesOf, readApplyFile } from '../../../src/main/index.ts'
import { archiveBucket, ArchiveSite } from '../../support/archive/site.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { type Ended, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'

requires('minio').describe('long: one file for a whole cluster', () => {
  let site: ArchiveSite
  after(() => site?.peer.stop())
  const machine = testMachines()

  /** Returns the path of the file. Its archives have the prefix and the directory `place`. */
  function writeFile(place: string): string {
    const path = machine.path(`${place}.yaml`)
    mkdirSync(machine.path(place))
    writeFileSync(
      path,
      `address: { name: s3.example.test }
defaults: { undo: 14d }
buckets:
  photos: { undo: 30d }
archives:
  main:
    to: ${site.url}/${place}
    key: { id: { env: AWS_ACCESS_KEY_ID }, secret: { env: AWS_SECRET_ACCESS_KEY } }
    keep: [2d, weekly:90d]
  nas: { to: ${machine.path(place)}, sharedFilesystem: on }
`,
    )
    return path
  }

  before(async () => {
    mkdirSync(machine.path('store'))
    site = new ArchiveSite(await startMinio(machine.path('store')), machine.path('master.key'))
  })

  it('serves at once after --init, and adds the archives when the key is exported and the store is there', async () => {
    const one = machine('one')
    const { environment } = site.peer
    const says = (text: string): Promise<unknown> => until(text, () => one.running.output().includes(text))
    await one.start(['--init', '--single', '--apply', writeFile('first')], environment)
    expect(await one.ok('bucket undo photos')).to.include('30d')
    await says('applied 1 change of the address')
    await says('holdfast master-key export')
    await one.ok(`master-key export ${machine.path('first.key')}`)
    await one.kill()
    await one.start([], environment)
    await says('NoSuchBucket')
    await site.peer.client.send(new CreateBucketCommand({ Bucket: archiveBucket }))
    await says('applied 2 changes of the archives')
    expect(one.running.output()).to.not.include('of the address').and.not.include(environment['AWS_SECRET_ACCESS_KEY'])
    expect(await one.withStore((store) => archivesOf(store).status())).to.have.length(2)
    await one.stop()
  })

  it('applies the file twice, and a restore from its archive has the object', async () => {
    const two = machine('two')
    const { environment } = site.peer
    const path = writeFile('second')
    const apply = (...flags: string[]): Promise<Ended> =>
      succeeds(spawnCli(['apply', path, '--dir', two.dir, ...flags], { env: environment }).ended)
    await two.start(['--init', '--single'])
    await two.ok(`master-key export ${site.keyFile}`)
    const dry = await apply('--dry-run')
    const written = [...(await site.files()).keys()].filter((name) => name.startsWith('second/'))
    expect([written, readdirSync(machine.path('second'))]).to.eql([[], []])
    const { stdout, stderr } = await apply()
    expect(stdout).to.equal(dry.stdout.replace('dry run: would apply', 'applied')).and.include('undo: 7d -> 14d')
    expect(stdout + stderr).to.not.include(environment['AWS_SECRET_ACCESS_KEY'])
    expect((await apply()).stdout).to.include('no changes')
    expect(await two.ok('address show')).to.include('s3.example.test')
    await two.withStore(async (store) => {
      await store.put('photos', 'cat', 'a cat')
      for (const name of ['main', 'nas']) await archivesOf(store).run({ name, wait: true })
      expect((await store.apply(readApplyFile(path, { environment }))).changes).to.eql([])
    })
    await two.ok('archive get latest photos --name nas --into back')
    expect(await two.ok('cat back/cat')).to.equal('a cat')
    await two.stop()
    const restored = machine('restored')
    await succeeds(site.restore(restored, '--single', '--from', `${site.url}/second`).ended)
    await restored.startAsUnit()
    await until('the object is back', async () => (await restored.ok('cat photos/cat')) === 'a cat')
  })
})
