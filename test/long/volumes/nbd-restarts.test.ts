/** QEMU's tools use volumes while `holdfast nbd` is stopped or killed, and started again. */

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Store } from '../../../src/main/index.ts'
import { gatewaySessions, sessionPaths } from '../../../src/main/nbd/sessions/control.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content } from '../../support/content.ts'
import {
  attempt,
  crash,
  NbdGateways,
  type NbdProcess,
  run,
  systemPath,
  systemPrograms,
} from '../../support/nbd-programs/gateways.ts'
import { freePort, type Running, spawnCli, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 2 ** 20
const cacheModes = ['none', 'writeback', 'writethrough', 'directsync', 'unsafe']
const rounds = 24

/** Each round reads what the one before it wrote, with several requests in flight. */
const commands = Array.from({ length: rounds }, (_, round) => {
  const [written, read] = round % 2 === 0 ? [0, 2] : [2, 0]
  return [
    ...[0, 1].flatMap((at) => [
      `aio_write -q -P ${round + 1} ${written + at}M 1M`,
      `aio_read -q -P ${round} ${read + at}M 1M`,
    ]),
    'aio_flush',
    `read -P ${round + 1} ${written}M 1M`,
  ]
}).flat()

requires(systemPrograms('qemu-io', 'qemu-img', 'stdbuf')).describe('a restart of the NBD gateway', () => {
  let cluster: TestCluster
  let store: Store
  let gateways: NbdGateways
  let port: number
  const clients: Running[] = []

  before(async function () {
    this.timeout(60_000)
    cluster = await TestCluster.start({ meta: 1, storage: 3 })
    store = await cluster.connect()
    gateways = new NbdGateways(cluster)
    port = await freePort()
  })

  afterEach(() => Promise.all([...clients.splice(0).map(crash), gateways.stop()]))

  after(async () => {
    await store.close()
    await cluster.stop()
  })

  const start = (...flags: string[]): Promise<NbdProcess> => gateways.start('--listen', `127.0.0.1:${port}`, ...flags)
  /** The options of docs/VOLUMES.md. */
  const image = (name: string): string =>
    `driver=nbd,host=127.0.0.1,port=${port},export=${name},reconnect-delay=120,open-timeout=120`
  const startClient = (...command: string[]): void =>
    void clients.push(spawnProgram('stdbuf', ['-oL', ...command], { env: { PATH: systemPath } }))

  async function stop(gateway: NbdProcess, signal: NodeJS.Signals): Promise<void> {
    gateway.child.kill(signal)
    expect((await gateway.ended).code, gateway.output()).to.equal(0)
  }

  async function expectSuccess(): Promise<void> {
    for (const client of clients) {
      expect((await client.ended).code, client.output()).to.equal(0)
      expect(client.output()).not.to.match(/fail|error/i)
    }
  }

  it('is only a pause for reads and writes in every cache mode', async () => {
    for (const mode of cacheModes) {
      await store.volumes.create(mode, { size: 4 * MiB })
      startClient('qemu-io', '-t', mode, '--image-opts', image(mode), ...commands.flatMap((one) => ['-c', one]))
    }
    const roundsDone = (): number => clients.flatMap((client) => client.output().match(/^read /gm) ?? []).length
    for (const [at, signal] of (['SIGTERM', 'SIGINT', 'SIGTERM', 'SIGINT'] as const).entries()) {
      const wanted = Math.min(roundsDone() + rounds / 2, rounds * cacheModes.length)
      const gateway = await start(...(at === 2 ? ['--write-through'] : []))
      await until('the clients make progress', () => roundsDone() >= wanted, 60_000)
      await stop(gateway, signal)
    }
    await start()
    await expectSuccess()
  }).timeout(180_000)

  it('is only a pause after kill -9, also for a client that never flushes (session rule 7)', async () => {
    await store.volumes.create('killed', { size: 4 * MiB })
    const repeated = Array.from({ length: 8 }, () => ['write -z 0 4M', ...commands]).flat()
    startClient('qemu-io', '-t', 'unsafe', '--image-opts', image('killed'), ...repeated.flatMap((one) => ['-c', one]))
    const roundsDone = (): number => clients[0]?.output().match(/^read /gm)?.length ?? 0
    for (let kills = 1; kills <= 6; kills++) {
      const gateway = await start(...(kills % 2 === 0 ? ['--take-over'] : []))
      await until('the client makes progress', () => roundsDone() >= kills * rounds, 60_000)
      await crash(gateway)
    }
    const last = await start()
    await expectSuccess()
    await stop(last, 'SIGTERM')
  }).timeout(180_000)

  it('gives QEMU an error instead of a wait if its session has ended (session rule 4)', async () => {
    await store.volumes.create('ended', { size: 4 * MiB })
    const dir = join(cluster.directory, 'sessions')
    const control = gatewaySessions(dir)
    const gateway = spawnCli(['nbd', '--sessions', dir, '--meta', cluster.meta.join(',')])
    clients.push(gateway)
    await until('the gateway is ready', () => gateway.output().includes('is ready'))
    const { exportName } = await control.begin('ended')
    await control.end('ended')
    const options = `driver=nbd,path=${sessionPaths(dir).nbdSocket},export=${exportName},reconnect-delay=120,open-timeout=120`
    const { output } = await attempt('qemu-io', '--image-opts', options, '-c', 'write 0 4k')
    expect(output).to.contain('write failed: Input/output error')
  }).timeout(180_000)

  it('is only a pause for a copy that is just connecting', async () => {
    const source = join(cluster.directory, 'image.raw')
    await writeFile(source, content(1, 32 * MiB))
    await store.volumes.create('copy', { size: 32 * MiB })
    const first = await start()
    startClient('qemu-img', 'convert', '-n', '-f', 'raw', source, '--target-image-opts', image('copy'))
    await stop(first, 'SIGTERM')
    const second = await start()
    await until(
      'the copy attaches',
      () => /volume attached/.test(second.output()) || clients[0]?.child.exitCode !== null,
    )
    await stop(second, 'SIGTERM')
    const { uri } = await start()
    await expectSuccess()
    await run('qemu-img', 'compare', '-f', 'raw', '-F', 'raw', source, `${uri}/copy`)
  }).timeout(180_000)
})
