/** `upgrade --roll` on three servers with several workers and storage processes, under load, with stripes and a volume. The tests run in order. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import { connect, type RollReport, type Store } from '../../../src/main/index.ts'
import { content } from '../../support/content.ts'
import { spawnCli, until } from '../../support/processes.ts'
import {
  contentOf,
  expectManyCoreLayout,
  manyCoreFlags,
  type TestMachine,
  testMachines,
} from '../../support/server/machines.ts'
import { installRelease, LaunchedServer, type ReleaseChanges } from '../../support/server/releases.ts'
import { startReceiver } from '../../support/webhook-receiver.ts'

/** All processes start and pass /readyz, but the S3 port drops every connection. */
const deafGateway = (port: number): string => `
import { Server } from 'node:net'
const { emit } = Server.prototype
Server.prototype.emit = function (name, socket) {
  return name === 'connection' && socket.localPort === ${port} ? socket.destroy() : emit.apply(this, arguments)
}`

describe('long: a rolling upgrade of three servers', function () {
  this.timeout(600_000)
  const units: LaunchedServer[] = []
  let store: Store
  after(async () => {
    await store?.close()
    await Promise.all(units.map((unit) => unit.stop()))
  })
  const machine = testMachines()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map((name) => machine(name))
  const striped = Buffer.from(content(1, 16 * 2 ** 20))
  let newest = ''

  function install(version: string, changes?: ReleaseChanges): void {
    installRelease(machine.path(`releases/${version}`), version, changes)
    newest = machine.path(`releases/${version}`)
  }

  const running = async (): Promise<unknown[]> => (await store.admin.releases.list()).map(({ state }) => state?.running)

  /** No request is repeated. The S3 client avoids a gateway whose machine is stopping or on trial, as a balancer would. */
  async function underLoad<T>(work: () => Promise<T>): Promise<T> {
    const ended = new AbortController()
    const volume = await store.volumes.open('disk')
    const repeat = async (pauseMs: number, request: (count: number) => Promise<void>): Promise<void> => {
      for (let count = 0; !ended.signal.aborted; count++) await request(count).then(() => sleep(pauseMs))
    }
    const serves = (one: TestMachine): boolean => {
      const output = one.running.output()
      const isKept = output.includes('trying release') === output.includes('keeps it')
      return isKept && output.includes('holdfast is ready') && !output.includes('restarts this server')
    }
    const gateway = (count: number): TestMachine =>
      all()
        .filter(serves)
        .at(-(count % 2))!
    const load = Promise.all([
      repeat(50, async (count) => {
        const key = `key-${count}`
        const put = await gateway(count).s3('PUT', `/plain/${key}`, contentOf(key))
        expect(put.status, put.text).to.equal(200)
        expect((await gateway(count + 1).s3('GET', `/plain/${key}`)).bytes.equals(contentOf(key))).to.equal(true)
      }),
      ...[1, 2, 3].map((id) =>
        repeat(20, async () => void (await store.put('plain', `busy-${id}`, contentOf('0').subarray(0, 20_000)))),
      ),
      repeat(
        3000,
        async () => void expect(striped.equals(await (await store.get('striped', 'large')).bytes())).to.equal(true),
      ),
      repeat(300, async (count) => {
        const page = Buffer.alloc(4096, count)
        await volume.write((count % 256) * 4096, page)
        await volume.flush()
        expect(page.equals(await volume.read((count % 256) * 4096, 4096))).to.equal(true)
      }),
    ])
    try {
      return (await Promise.all([work().finally(() => ended.abort()), load]))[0]
    } finally {
      ended.abort()
      await volume.close()
    }
  }

  async function roll(flags: string, exitCode: number): Promise<RollReport> {
    const { code, stdout, stderr } = await underLoad(() => machine('a').cli(`upgrade --roll --json ${flags}`.trim()))
    process.stdout.write(stderr + stdout)
    expect(code, stderr).to.equal(exitCode)
    const report = JSON.parse(stdout) as RollReport
    expect(report.client?.failed).to.equal(0)
    expect((await store.admin.status()).nodes.map(({ mode }) => mode)).to.eql(Array(6).fill('active'))
    return report
  }

  before(async () => {
    install('1.0.0')
    for (const one of all()) {
      await one.start([...manyCoreFlags(one), ...(one.name === 'a' ? ['--init'] : machine('a').joinFlags())])
    }
    await machine('a').untilHealthy(3, 6)
    await Promise.all(all().map((one) => one.stop()))
    units.push(...all().map((one) => new LaunchedServer(one, () => newest)))
    await until('all are ready', () => all().every((one) => one.running.output().includes('holdfast is ready')))
    store = await connect({ dir: machine('a').dir })
    for (const bucket of ['plain', 'striped']) await store.buckets.create(bucket)
    await store.volumes.create('disk', { size: 2 ** 24 })
    await store.put('striped', 'large', striped, { write: 'all' })
    await machine('a').ok('erasure set striped 4+2 --after 0s')
    await until('the object is a stripe', async () =>
      (await store.stat('striped', 'large')).chunks.every(({ replicas }) => replicas.length === 1),
    )
  })

  it('starts a good release with no failed request and no alert (roll rules 1, 2 and 6)', async () => {
    const receiver = await startReceiver()
    try {
      await store.admin.alerts.add('ops', { url: receiver.origin })
      const tests = receiver.requests.length
      install('1.0.1')
      expect(await machine('a').ok('upgrade')).to.match(/^a +1\.0\.0 +1\.0\.0 1\.0\.1 +ready/m)
      expect((await machine('a').cli('status')).stdout).to.include('release 1.0.1 is installed on a, b, c')
      const { backup, machines } = await roll('', 0)
      all().forEach(expectManyCoreLayout)
      expect(backup?.index).to.be.above(0)
      expect(machines.map(({ result }) => result)).to.eql(['done', 'done', 'done'])
      expect(units.map(({ runs }) => runs.map(({ child }) => child.exitCode))).to.eql(Array(3).fill([75, null]))
      expect(readFileSync(join(machine('b').dir, 'release'), 'utf8')).to.equal('1.0.1\n1.0.0\n')
      expect((await store.buckets.list()).map(({ name }) => name)).to.eql(['plain', 'striped'])
      expect((await machine('a').cli('status')).stdout).not.to.include('is installed')
      expect(receiver.requests).to.have.length(tests)
      await store.admin.alerts.remove('ops')
    } finally {
      receiver.close()
    }
  })

  it('goes back from a release that crashes', async () => {
    install('1.0.2', { prelude: 'exit 1' })
    const { machines } = await roll('', 4)
    expect(machines.map(({ result }) => result)).to.eql(['went-back', 'not-started', 'not-started'])
    expect(await running()).to.eql(['1.0.1', '1.0.1', '1.0.1'])
    expect((await machine('a').cli('status')).stdout).to.include(`has failed on ${machines[0]?.machine}`)
  })

  it('goes back from a release that starts but serves no S3 request', async () => {
    install('1.0.3')
    writeFileSync(join(newest, 'fault.mjs'), deafGateway(machine('a').port + 80))
    // The gateway's workers have an entry point of their own, so the fault goes into the module that both load.
    const program = join(newest, 'dist/src/main/launch/launch.js')
    writeFileSync(program, `import '../../../../fault.mjs'\n${readFileSync(program, 'utf8')}`)
    expect((await roll('--wait 40s', 4)).failure).to.match(/did not serve .*runs 1\.0\.1 again/)
    expect(units.flatMap(({ runs }) => runs.map((run) => run.output())).join()).to.include('an S3 request failed')
  })

  it('finishes the machine in progress after Ctrl-C, and restarts no other', async () => {
    const command = spawnCli(['upgrade', '--roll', '--to', '1.0.0', '--dir', machine('a').dir])
    const name = await until('a machine restarts', () => /machine (\w) restarts/.exec(command.output())?.[1])
    command.child.kill('SIGINT')
    expect((await command.ended).code).to.equal(130)
    await until('it keeps the release', () => machine(name).running.output().includes('release 1.0.0 serves'))
    expect(await running()).to.eql(all().map((one) => (one.name === name ? '1.0.0' : '1.0.1')))
    await machine('a').untilHealthy(3, 6)
    await machine('a').ok('fsck --deep')
  })
})
