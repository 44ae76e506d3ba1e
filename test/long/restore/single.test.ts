/** The restore of one container. The tests run in order. */

import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { httpOf, isLive } from '../../../src/main/local/node-http.ts'
import { runCli, spawnCli, until } from '../../support/processes.ts'
import { putMore } from '../../support/server/file-damage.ts'
import { testMachines, untilReady } from '../../support/server/machines.ts'
import { loseMeta, succeeds, untilStored } from '../../support/server/restore.ts'

describe('long: the restore of a single process', () => {
  const machine = testMachines()
  const keys: string[] = []
  const restore = (...flags: string[]) =>
    runCli(['server', '--restore', '--data', machine('a').dir, '--disk', machine('a').disk, ...flags])

  async function start(flags: readonly string[] = [], env = {}): Promise<void> {
    const a = machine('a')
    a.adopt(spawnCli(['server', '--data', a.dir, ...flags], { env }))
    await untilReady(a.running)
  }

  before(async () => {
    const a = machine('a')
    await start(['--init', '--single', '--disk', a.disk, '--port', String(a.port)], { HOLDFAST_BUCKETS: 'photos' })
    await a.ok(`master-key export ${machine.path('first.key')}`)
  })

  for (const hasOptions of [true, false]) {
    it(`keeps its nodes on loopback after the loss of its data directory, ${hasOptions ? 'with' : 'without'} options on its disk`, async () => {
      const a = machine('a')
      await putMore(a, keys, 5)
      await a.stop()
      rmSync(a.dir, { recursive: true })
      if (!hasOptions) rmSync(join(a.disk, 'server.json'))
      await succeeds(restore('--master-key-file', machine.path('first.key')))
      await start()
      await untilStored(a, keys)
      expect([a.file.single, a.file.meta[0]?.address]).to.eql([true, `127.0.0.1:${a.port}`])
      // Only a port on all addresses answers at this other loopback address.
      const open = await Promise.all([0, 10, 80].map((offset) => isLive(httpOf(`${a.host}:${a.port + offset}`))))
      expect(open).to.eql([false, false, true])
    })
  }

  it('creates the preset buckets and applies the file again if the restored metadata lacks them', async () => {
    const a = machine('a')
    await a.ok(`backup ${machine.path('manual.hfb')}`)
    await a.stop()
    writeFileSync(machine.path('apply.json'), JSON.stringify({ buckets: { applied: {} } }))
    await start(['--apply', machine.path('apply.json')], { HOLDFAST_BUCKETS: 'preset' })
    await a.ok('mb manual')
    await succeeds(restore('--backup', machine.path('manual.hfb'), '--replay', 'off'))
    await until('it is ready again', () => a.running.output().includes('ready again'))
    expect((await a.ok('ls')).match(/applied|manual|preset/g)).to.eql(['applied', 'preset'])
  })

  it('follows a rotation of the master key that only the journal has', async () => {
    const a = machine('a')
    const folder = join(a.disk, 'meta-backups')
    cpSync(folder, machine.path('before'), { recursive: true, filter: (name) => !/\.(hfj|tmp)$/.test(name) })
    await a.ok(`master-key rotate ${machine.path('second.key')}`)
    await putMore(a, keys, 5)
    await a.stop()
    cpSync(folder, machine.path('before'), { recursive: true, filter: (name) => !name.endsWith('.hfb') })
    for (const path of [a.dir, folder]) rmSync(path, { recursive: true })
    cpSync(machine.path('before'), folder, { recursive: true })
    expect((await restore('--master-key-file', machine.path('first.key'))).stderr).to.include('master key is wrong')
    await succeeds(restore('--master-key-file', machine.path('second.key')))
    await start()
    await untilStored(a, keys)
  })

  it('replays the journal for "restore --from-disk", and refuses sources that are none', async () => {
    const a = machine('a')
    await putMore(a, keys, 5)
    await a.stop()
    loseMeta(a)
    const node = ['--data', machine.path('node'), '--id', 'm9', '--listen', `127.0.0.1:${a.port}`]
    const { stdout } = await succeeds(runCli(['restore', '--from-disk', a.disk, ...node]))
    expect(stdout).to.include(`with ${keys.length} objects`)
    for (const [path, problem] of [
      [a.disk, /not that of a meta node/],
      [machine.path('none'), /none/],
      [machine.path('first.key'), /backup/],
    ] as const) {
      const { code, stderr } = await restore('--backup', path)
      expect(code).to.be.above(0)
      expect(stderr).to.match(problem)
    }
    expect(await a.refusal(['--backup', machine.path('manual.hfb')])).to.include('needs --restore')
  })
})
