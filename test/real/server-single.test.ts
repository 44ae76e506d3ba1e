/** `holdfast server --init --single` with the presets of a container. The tests run in order. */

import { createHash, randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { runCli, spawnCli, until } from '../support/processes.ts'
import { expectStored, s3Load, testMachines } from '../support/server/machines.ts'

describe('real processes: holdfast server --single', () => {
  const machine = testMachines()
  const flags = ['--init', '--single', '--s3-tls', 'off']
  const presets = (buckets: string): Record<string, string> => ({
    HOLDFAST_ROOT_ACCESS_KEY: 'minioadmin',
    HOLDFAST_ROOT_SECRET_KEY_FILE: machine.path('secret'),
    HOLDFAST_BUCKETS: buckets,
  })
  let keys: string[]

  it('refuses faulty presets before it writes anything', async () => {
    const one = machine('one')
    writeFileSync(machine.path('secret'), 'seven77\n')
    expect(await one.refusal(flags, presets('photos')))
      .to.include('HOLDFAST_ROOT_SECRET_KEY')
      .and.not.include('seven77')
    writeFileSync(machine.path('secret'), 'eight$88\n')
    expect(await one.refusal(flags, presets('photos,Not_A_Bucket'))).to.include('HOLDFAST_BUCKETS')
    expect(await one.refusal(flags, { HOLDFAST_GC_GRACE: 'soon' })).to.include('HOLDFAST_GC_GRACE')
  })

  it('serves the preset buckets to the preset key from one process', async () => {
    const one = machine('one')
    await one.start(flags, presets('photos, logs'))
    const { s3, meta, storage } = one.file
    const endpoint = `http://${one.host}:${one.port + 80}`
    expect(s3).to.eql({ endpoint, accessKeyId: 'minioadmin', secretAccessKey: 'eight$88', pid: one.running.pid })
    expect([...meta, ...storage].map(({ pid }) => pid)).to.eql([one.running.pid, one.running.pid])
    expect(one.running.output()).to.include('is short').and.not.include('eight$88')
    expect((await one.s3('GET', '/')).text).to.match(/<Name>logs<.*<Name>photos</)
    keys = await s3Load(one, 'photos').stop()
    await one.ok('status')
    expect((await runCli(['up', '--dir', one.dir])).stderr).to.include('belongs to "holdfast server"')
  })

  it('gives large objects their MD5 as ETag, before and after the hash thread has started', async () => {
    const one = machine('one')
    for (let i = 0; i < 6; i++) {
      const body = randomBytes(800_000).toString('hex')
      await one.s3('PUT', '/photos/large', body)
      const { text } = await one.s3('GET', '/photos?prefix=large')
      expect(text).to.include(createHash('md5').update(body).digest('hex'))
    }
  })

  it('revives no deleted bucket and no revoked key after kill -9', async () => {
    const one = machine('one')
    await one.ok('rb logs')
    await one.kill()
    await one.start(flags, presets('photos,logs,new'))
    await expectStored(one, 'photos', keys)
    expect((await one.ok('ls')).match(/logs|new|photos/g)).to.eql(['new', 'photos'])
    await one.ok('key add admin')
    await one.ok('key revoke minioadmin')
    await until('the machine has the new key', async () => (await one.cli('ls')).code === 0)
    await one.stop()
    await one.start(flags, presets('photos'))
    expect(await one.ok('key ls')).to.not.include('minioadmin')
    expect(one.file.s3?.accessKeyId).to.not.equal('minioadmin')
    const env = { HOLDFAST_ACCESS_KEY: 'minioadmin', HOLDFAST_SECRET_KEY: 'eight$88' }
    expect((await spawnCli(['ls', '--dir', one.dir], { env }).ended).code).to.equal(7)
    expect((await one.stop())?.code).to.equal(0)
  })
})
