/** The command lines and programs of release 0.4.0 keep their results with a new cluster. The tests run in order. */

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect } from 'chai'
import { content } from '../../support/content.ts'
import { cliPath, type Ended, spawnCli, until } from '../../support/processes.ts'
import { type Release, release040 } from '../../support/released.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('long: the commands of release 0.4.0 with a new cluster', () => {
  const machine = testMachines()
  const manyCores = { HOLDFAST_CORES: '16', HOLDFAST_GATEWAY_WORKERS: '1' }
  const disksOf = (name: string): string[] => ['--disk', ...[1, 2, 3, 4, 5, 6].map((at) => machine.path(name + at))]
  let release: Release
  let a: TestMachine

  const run = (cli: string, line: string, { dir }: TestMachine): Promise<Ended> =>
    spawnCli([...line.split(' '), '--dir', dir], { cli }).ended

  before(async () => {
    release = await release040()
    a = machine('a')
    await a.start(['--init', ...disksOf('a')], manyCores)
  })

  it("verifies the cut objects that the release's replicator has copied", async () => {
    const old = machine('old')
    old.build = release.cli
    await old.start(['--init', '--single'])
    for (const site of [a, old])
      await site.withStore(({ buckets }) => buckets.create('photos', { config: { versioning: 'Enabled' } }))
    await a.ok('erasure set photos 4+2')
    const bodies = [1_000_000, 3_000_001, 22_000_000].map((size) => Buffer.from(content(1, size)))
    await a.withStore(async (store) => {
      for (const body of bodies) {
        const { key, versionId = '' } = await store.put('photos', `${body.length}`, body)
        const { chunks } = await store.stat('photos', key)
        expect(chunks.length).to.be.above(Math.ceil(body.length / 2 ** 22))
        const source = await store.replica.read('photos', { key, versionId })
        expect(await source?.object?.chunkSizes()).to.eql([2 ** 22])
        expect(body.equals(await source!.object!.content().bytes())).to.equal(true)
      }
    })
    const { accessKeyId, secretAccessKey } = await a.withStore(({ access }) => access.keys.add('admin'))
    const remote = `--to ${a.host}:${a.port}/photos --remote-ca ${a.file.security!.ca} --remote-access-key ${accessKeyId}`
    await old.ok(`replication add photos --two-way ${remote}`, secretAccessKey)
    await old.withStore(async (store) => {
      for (const body of bodies)
        await until('it is copied', async () =>
          body.equals(await (await store.get('photos', `${body.length}`)).bytes()),
        )
    })
    for (const cli of [release.cli, cliPath]) {
      const { code, stdout, stderr } = await run(cli, 'replication verify photos --json', old)
      expect(code, stdout + stderr).to.equal(0)
      expect(JSON.parse(stdout)).to.include({ compared: bodies.length })
    }
    await old.stop()
  })

  it('keeps a secret that is given as a key id out of the Raft log', async () => {
    const { accessKeyId, secretAccessKey } = await a.withStore(({ access }) => access.keys.add('admin'))
    for (const verb of ['revoke --keep-children', 'enable'])
      expect((await a.cli(`key ${verb} ${secretAccessKey}`)).code).to.equal(2)
    const isStored = (text: string): boolean => spawnSync('grep', ['-rqF', text, join(a.dir, 'meta')]).status === 0
    expect([accessKeyId, secretAccessKey].map(isStored)).to.eql([true, false])
  })

  it('starts a second server with many cores on the next port of the same host', async () => {
    const b = machine('b')
    await b.start([...a.joinFlags(), '--listen', a.host, '--port', `${a.port + 1}`, ...disksOf('b')], manyCores)
    const addresses = [a, b].flatMap(({ file }) => file.storage.map(({ address }) => address))
    expect(addresses).to.eql([10, 11].map((offset) => `${a.host}:${a.port + offset}`))
  })
})
