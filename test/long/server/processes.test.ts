/** A server with four gateway workers and four storage processes. The tests of a suite share one cluster and run in order. */

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { connect } from 'node:tls'
import { expect } from 'chai'
import { cliPath, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { sendRaw } from '../../support/s3/requests.ts'
import { swapDrive, untilDisks } from '../../support/server/disks.ts'
import {
  childrenOf,
  contentOf,
  expectStored,
  isAlive,
  type TestMachine,
  testMachines,
} from '../../support/server/machines.ts'
import { succeeds, untilStored } from '../../support/server/restore.ts'

const fourEach = ['--gateway-workers', '4', '--storage-processes', '4']

function nodesOf({ file }: TestMachine): Record<string, string> {
  return Object.fromEntries(
    file.storage.flatMap(({ id, address, disks }) => disks.map((path) => [path, `${id} ${address}`])),
  )
}

async function put(machine: TestMachine, keys: string[], count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    const key = `key-${keys.length}`
    const { status, text } = await machine.s3('PUT', `/photos/${key}`, contentOf(key))
    expect(status, text).to.equal(200)
    keys.push(key)
  }
}

describe('real processes: a server with four processes of each kind', () => {
  const machine = testMachines()
  const keys: string[] = []
  let a: TestMachine
  let disks: string[]

  const caOf = (): string => readFileSync(a.file.security!.ca, 'utf8')

  async function workersWithPuts(origin = `http://${a.host}:${a.port + 1080}`): Promise<string[]> {
    const { text } = await sendRaw(origin, { path: '/metrics' }, caOf())
    return text.match(/(?<=^holdfast_s3_requests_total\{worker=")\d(?=",operation="PutObject",status="200")/gm) ?? []
  }

  before(async () => {
    a = machine('a')
    disks = ['1', '2', '3', '4'].map((name) => machine.path(name))
    await a.start(['--init', ...fourEach, '--certificate-lifetime', '60s', '--disk', ...disks])
    await a.untilHealthy(1, 4)
    await a.s3('PUT', '/photos')
  })

  it('says what it runs, and gives every process S3 traffic', async () => {
    expect(a.running.output()).to.include('4 workers: set by --gateway-workers')
    expect(a.running.output()).to.include(`4 processes on ports ${a.port + 10} to ${a.port + 13}: set by`)
    expect(new Set([...a.file.storage.map(({ pid }) => pid), ...childrenOf(a.file.s3!.pid)]).size).to.equal(8)
    await put(a, keys, 40)
    await expectStored(a, 'photos', keys)
    expect(await workersWithPuts()).to.eql(['1', '2', '3', '4'])
    expect(await workersWithPuts(a.file.s3!.endpoint)).to.eql(['1', '2', '3', '4'])
    await until('every node has chunks', async () =>
      (await untilDisks(a, disks)).every(({ usage }) => usage!.chunks > 0),
    )
    for (const offset of [1010, 1011, 1012, 1013, 1080])
      expect((await sendRaw(`http://${a.host}:${a.port + offset}`, { path: '/readyz' })).status).to.equal(200)
  })

  it('replaces a worker and a storage process that crash, and leaves the others running', async () => {
    const pids = (): number[] => [...a.file.storage.map(({ pid }) => pid), ...childrenOf(a.file.s3!.pid)]
    const before = pids()
    const killed = [before[2]!, before[5]!]
    for (const pid of killed) process.kill(pid, 'SIGKILL')
    await until('both are back', () => pids().filter((pid) => isAlive(pid) && !killed.includes(pid)).length === 8)
    await until('the new worker serves', async () => {
      await put(a, keys, 1)
      return (await workersWithPuts()).length === 4
    })
    expect(before.filter((pid) => !pids().includes(pid))).to.eql(killed)
    await a.untilHealthy(1, 4)
  })

  it('spreads added disks, replaces one, and returns a removed one to its own node', async () => {
    const added = [machine.path('5'), machine.path('6')]
    for (const path of added) {
      mkdirSync(path)
      await a.ok(`disk add a:${path} --shared-filesystem`)
    }
    expect(a.file.storage.map((node) => node.disks.length)).to.eql([2, 2, 1, 1])
    const before = nodesOf(a)
    const successor = machine.path('7')
    mkdirSync(successor)
    await a.ok(`disk replace a:${disks[3]} --with ${successor} --shared-filesystem`)
    expect(nodesOf(a)[successor]).to.equal(before[disks[3]!])
    disks = [...disks.slice(0, 3), successor]
    for (const path of added) await a.ok(`disk remove a:${path}`)
    await untilDisks(a, disks)
    await a.ok(`disk add a:${added[1]}`)
    disks.push(added[1]!)
    expect(nodesOf(a)[added[1]!]).to.equal(before[added[1]!])
    await expectStored(a, 'photos', keys)
  })

  it('renews the certificate of every process', async () => {
    const startOf = async (offset: number): Promise<number> => {
      const socket = connect({ host: a.host, port: a.port + offset, ca: caOf() })
      await once(socket, 'secureConnect')
      const { validFrom } = new X509Certificate(socket.getPeerCertificate().raw)
      socket.destroy()
      return Date.parse(validFrom)
    }
    const starts = (): Promise<number[]> => Promise.all([1010, 1011, 1012, 1013, 80, 80, 80, 80].map(startOf))
    const before = Math.max(...(await starts()))
    await until('all have a newer certificate', async () => Math.min(...(await starts())) > before)
  })

  it('keeps each disk with its node when the cores and the order change', async () => {
    const before = nodesOf(a)
    const workers = childrenOf(a.file.s3!.pid)
    await a.kill()
    await until('no worker is left', () => !workers.some(isAlive))
    await a.start(['--init', '--disk', ...disks.toReversed()])
    expect(a.running.output()).to.include('1 worker: ').and.include('not 1, because a disk stays with its storage node')
    expect(nodesOf(a)).to.eql(before)
    await untilStored(a, keys)
  })

  it('keeps a node whose only disk is unmounted during the restore of a lost data directory', async () => {
    const before = nodesOf(a)
    const [key, away] = [machine.path('master.key'), machine.path('away')]
    await a.ok(`master-key export ${key}`)
    await a.stop()
    rmSync(a.dir, { recursive: true })
    swapDrive(disks[0]!, away)
    await succeeds(a.spawn(['--restore', '--master-key-file', key, '--disk', ...disks.toReversed()]).ended)
    renameSync(away, disks[0]!)
    await a.start(['--disk', ...disks])
    expect(nodesOf(a)).to.eql(before)
    await untilStored(a, keys)
  })
})

describe('real processes: larger machines in a cluster of release 0.4', () => {
  const machine = testMachines()
  const keys: string[] = []
  const disksOf = (name: string): string[] => ['--disk', ...[1, 2, 3].map((at) => machine.path(`${name}${at}`))]

  it('keep one storage process, and get several only after the upgrade', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    a.build = (await release040()).cli
    await a.start(['--init', ...disksOf('a')])
    await a.s3('PUT', '/photos')
    await put(a, keys, 5)
    await a.stop()
    a.build = cliPath
    await a.start(['--gateway-workers', '2', '--storage-processes', '3', ...disksOf('a')])
    await b.start([...a.joinFlags(), '--storage-processes', '3', ...disksOf('b')])
    expect(b.running.output()).to.include('the cluster is not upgraded')
    await a.untilHealthy(2)
    await a.ok('upgrade --yes')
    const taken = createServer().listen(c.port + 12, c.host)
    const flags = [...a.joinFlags(), ...disksOf('c'), '--storage-processes']
    expect(await c.refusal([...flags, '3']).finally(() => taken.close())).to.include(`port ${c.port + 12}`)
    await c.start([...flags, '3'])
    expect([a, b, c].map(({ file }) => file.storage.length)).to.eql([1, 1, 3])
    await a.untilHealthy(3, 5)
    await put(c, keys, 10)
  })

  it('go into maintenance and leave with all their nodes', async () => {
    const a = machine('a')
    const modes = (): Promise<string[]> =>
      a.withStore(async ({ admin }) =>
        (await admin.status()).nodes.filter((node) => node.machine === 'c').map(({ mode }) => mode),
      )
    await a.untilHealthy(3, 5)
    await a.ok('machine maintain c')
    expect(await modes()).to.eql(['maintenance', 'maintenance', 'maintenance'])
    await a.ok('machine activate c')
    await a.ok('machine remove c --yes')
    expect((await modes()).filter((mode) => mode !== 'decommissioned')).to.eql([])
    await expectStored(a, 'photos', keys)
  })
})

describe('real processes: a server with fewer storage processes than replicas', () => {
  const machine = testMachines()

  it('stores three replicas, and also runs with --single', async () => {
    const a = machine('a')
    const keys: string[] = []
    const disks = ['1', '2', '3'].map((name) => machine.path(name))
    await a.start(['--init', '--storage-processes', '2', '--disk', ...disks])
    await a.s3('PUT', '/photos')
    await put(a, keys, 5)
    await until('each disk has all chunks', async () =>
      (await untilDisks(a, disks)).every(({ usage }) => usage!.chunks === 5),
    )
    await a.untilHealthy(1, 2)
    await a.stop()
    await a.start(['--init', '--single', '--disk', ...disks], { HOLDFAST_CORES: '16' })
    expect(a.running.output()).to.match(/process on port \d+: set by --single|not 1, because a disk stays/)
    for (const { pid } of [...a.file.storage, a.file.s3!]) expect(pid).to.equal(a.running.pid)
    await a.untilHealthy(1, 2)
    await expectStored(a, 'photos', keys)
  })
})
