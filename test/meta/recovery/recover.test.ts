/** Recovery from one survivor, and what keeps the old cluster's members out of the new one. */

import { expect } from 'chai'
import { type Command, encodeCommand, type Reply } from '../../../src/core/meta/schema/commands.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { userMetadataOf } from '../../../src/core/meta/schema/records.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import type { Files } from '../../../src/ports/files.ts'
import type { ExtentFile, ExtentFiles } from '../../../src/ports/extents.ts'
import type { NodeStores } from '../../../src/meta/wal/backend.ts'
import { createMachine, type MetaMachine } from '../../../src/meta/state/machine.ts'
import {
  inspectMeta,
  repairMeta,
  type Presence,
  recoverMeta,
  type SurvivorReport,
} from '../../../src/meta/recovery/recover.ts'
import { simClock } from '../../../src/sim/world/clock.ts'
import { emptyPut } from '../../core/meta/feed/kit.ts'
import { Cluster, hexId, type Host } from '../raft-cluster.ts'

/** Three members with the real state machine, which a recovery replays into. Each proposal is a bucket name. */
class MetaCluster extends Cluster {
  readonly #states = new Map<Host, MetaMachine>()
  readonly #proposed: string[] = []

  constructor(seed = 1) {
    super(['m1', 'm2', 'm3'], {}, seed)
    for (const host of this.hosts) {
      const state = async (stores: NodeStores): Promise<MetaMachine> => {
        // The state on disk lags a little, as on every node.
        const machine = createMachine(stores, simClock(this.world, host.process))
        await machine.open()
        this.#states.set(host, machine)
        return machine
      }
      host.options = { state }
    }
  }

  /** Starts all members, founds the cluster, waits until that is durable, and returns the leader. */
  async found(version = 2): Promise<Host> {
    await this.startAll()
    const leader = await this.untilLeader()
    await this.carryOut(leader, { kind: 'found', nowMs: 1, clusterId: hexId(0xc1), version })
    await this.run(1000)
    return leader
  }

  bucket(name: string): Uint8Array {
    this.#proposed.push(name)
    return encodeCommand({ kind: 'createBucket', nowMs: 1, name, commitId: hexId(this.#proposed.length) })
  }

  async carryOut(host: Host, command: Command): Promise<Reply> {
    return await run(this, host.running.propose(encodeCommand(command)))
  }

  override async propose(host: Host, name: string): Promise<void> {
    await run(this, host.running.propose(this.bucket(name)))
  }

  /** The proposed buckets that the host has. */
  bucketsOf(host: Host): string[] {
    return this.#proposed.filter((name) => this.#states.get(host)?.peek(keys.bucket(name)) !== undefined)
  }

  digestOf(host: Host): number | undefined {
    return this.#states.get(host)?.digest()
  }
}

let drawn = 0x1000

function putOwner(ifMatch: string): Command {
  const nothing = { size: 0, etag: new Uint8Array(8), chunks: [], stagedPages: 0, contentType: '' }
  const put = { ...nothing, copies: 3, concern: 'quorum', metadata: userMetadataOf([]) } as const
  const operation = {
    kind: 'put',
    bucket: 'locks',
    key: 'owner',
    ...put,
    condition: { ifAbsent: false, ifMatch },
  } as const
  return { kind: 'commit', nowMs: 1, commitId: hexId(++drawn), lease: 0, operations: [operation] }
}

/** The ids that a new object, disk and writer get. */
async function givenOut(cluster: MetaCluster, host: Host): Promise<Record<'version' | 'disk' | 'lease', number>> {
  const disk = { id: hexId(++drawn), state: 'ok', capacityBytes: 1, usedBytes: 0 } as const
  const node = { node: `n${drawn}`, addresses: ['n:1'], zone: 'z', incarnation: hexId(drawn), disks: [disk] }
  const replies = [
    await cluster.carryOut(host, putOwner('')),
    await cluster.carryOut(host, { kind: 'registerNode', nowMs: 1, ...node }),
    await cluster.carryOut(host, { kind: 'grantLease', nowMs: 1, ttlMs: 1 }),
  ]
  const [put, registered, lease] = replies as [
    Extract<Reply, { kind: 'committed' }>,
    Extract<Reply, { kind: 'registered' }>,
    Extract<Reply, { kind: 'lease' }>,
  ]
  return { version: put.objects[0]?.version ?? 0, disk: registered.disks[0]?.number ?? 0, lease: lease.id }
}

const ten = Array.from({ length: 10 }, (_, i) => `bucket${i}`)

/** Three members that have written something; the survivor is a follower that has it all. */
async function stopped(seed = 1): Promise<{ cluster: MetaCluster; survivor: Host; lost: Host[] }> {
  const cluster = new MetaCluster(seed)
  const leader = await cluster.found()
  for (const name of ten) await cluster.propose(leader, name)
  const survivor = cluster.hosts.find((host) => host !== leader)
  if (survivor === undefined) throw new Error('no follower')
  await cluster.until('it has all', () => cluster.bucketsOf(survivor).length === 10)
  for (const host of cluster.hosts) cluster.crash(host)
  survivor.process.alive = true
  return { cluster, survivor, lost: cluster.hosts.filter((host) => host !== survivor) }
}

async function run<T>(cluster: Cluster, promise: Promise<T>): Promise<T> {
  const outcome = await cluster.outcome(promise)
  if ('error' in outcome) throw outcome.error
  return outcome.value
}

async function codeOf(cluster: Cluster, promise: Promise<unknown>): Promise<string> {
  const outcome = await cluster.outcome(promise)
  if (!('error' in outcome) || !isStoreError(outcome.error)) throw new Error('not refused')
  return outcome.error.code
}

function recover(cluster: Cluster, host: Host): Promise<SurvivorReport> {
  return run(cluster, recoverMeta(host.stores()))
}

describe('raft recovery', () => {
  it('scenario 92: one survivor becomes a cluster of its own and keeps everything it had', async () => {
    const { cluster, survivor } = await stopped()
    const before = await run(cluster, inspectMeta(survivor.stores()))
    const report = await recover(cluster, survivor)
    const { id } = survivor.process
    expect(report).to.include({ node: id, role: 'voter', lastIndex: before.lastIndex })
    expect(report.clusterIncarnation).to.be.above(1)
    expect(report.term).to.be.above(before.term)
    expect([...report.membersLost, id].sort()).to.deep.equal(['m1', 'm2', 'm3'])
    cluster.crash(survivor)
    await cluster.start(survivor)
    const leader = await cluster.untilLeader()
    expect(leader).to.equal(survivor)
    expect(survivor.running.clusterIncarnation()).to.equal(report.clusterIncarnation)
    expect(cluster.bucketsOf(survivor)).to.deep.equal(ten)
    await cluster.propose(survivor, 'after')
    expect(survivor.running.status().peers.map((peer) => peer.id)).to.deep.equal([id])
  })

  it('keeps the reserved bucket of volumes with its objects', async () => {
    const cluster = new MetaCluster()
    const leader = await cluster.found(3)
    const create = (key: string): Promise<Reply> => {
      const operations = [{ ...emptyPut(key, { ifAbsent: true, ifMatch: '' }), bucket: '.volumes' }]
      return cluster.carryOut(leader, { kind: 'commit', nowMs: 1, commitId: hexId(++drawn), lease: 0, operations })
    }
    expect(await create('vm1/head')).to.include({ ok: true })
    for (const host of cluster.hosts) cluster.crash(host)
    leader.process.alive = true
    await recover(cluster, leader)
    cluster.crash(leader)
    await cluster.start(leader)
    await cluster.untilLeader()
    expect(await create('vm1/head')).to.include({ code: 'CONDITION_FAILED' })
    expect(await create('vm2/head')).to.include({ ok: true })
  })

  it('refuses a node that runs, an empty directory, another node, and changes nothing when it inspects', async () => {
    const { cluster, survivor } = await stopped()
    const { stores } = { stores: survivor.stores() }
    expect(await codeOf(cluster, recoverMeta(stores, { expect: 'm9' }))).to.equal('CONDITION_FAILED')
    await run(cluster, inspectMeta(stores))
    expect((await run(cluster, inspectMeta(stores))).clusterIncarnation).to.equal(1)
    cluster.crash(survivor)
    await cluster.start(survivor)
    await cluster.run(100)
    expect(await codeOf(cluster, recoverMeta(survivor.stores()))).to.equal('LOCKED')
    const fresh = cluster.join('m9')
    expect(await codeOf(cluster, recoverMeta(fresh.stores()))).to.equal('CONDITION_FAILED')
  })

  it('is refused while another member runs, whose cluster would lose its storage nodes', async () => {
    const { cluster, survivor, lost } = await stopped()
    const [other] = lost
    if (other === undefined) throw new Error('no other member')
    const presenceAt = async (address: string): Promise<Presence | undefined> =>
      address === other.address && other.process.alive ? 'runs' : undefined
    await cluster.start(other)
    expect(await codeOf(cluster, recoverMeta(survivor.stores(), { presenceAt }))).to.equal('CONDITION_FAILED')
    expect(await codeOf(cluster, repairMeta(survivor.stores(), { presenceAt }, false))).to.equal('CONDITION_FAILED')
    cluster.crash(other)
    const report = await run(cluster, recoverMeta(survivor.stores(), { presenceAt }))
    expect(report.membersLost).to.have.length(2)
  })

  it('scenario 91: members of the old incarnation are refused, change nothing and stop', async () => {
    const { cluster, survivor, lost } = await stopped()
    await recover(cluster, survivor)
    cluster.crash(survivor)
    await cluster.start(survivor)
    await cluster.untilLeader()
    await cluster.propose(survivor, 'new')
    const { term } = survivor.running.status()
    // Start only one. Together they would form the old cluster, which is indistinguishable from the right one.
    const [old] = lost
    if (old === undefined) throw new Error('nobody lost')
    await cluster.start(old)
    await cluster.until('it stops', () => old.fatal !== undefined)
    expect(old.fatal?.message).to.contain('recovered without it')
    expect(survivor.running.status().term).to.equal(term)
    expect(cluster.bucketsOf(old)).to.not.include('new')
  })

  it('an old member joins the recovered cluster with an empty directory', async () => {
    const { cluster, survivor, lost } = await stopped()
    const { clusterIncarnation } = await recover(cluster, survivor)
    cluster.crash(survivor)
    await cluster.start(survivor)
    await cluster.untilLeader()
    const [old] = lost
    if (old === undefined) throw new Error('nobody lost')
    cluster.wipe(old)
    await cluster.start(old)
    await cluster.run(1500)
    const added = await cluster.outcome(survivor.running.addMember(old.process.id, old.address), 90_000)
    expect(added).to.deep.equal({ value: true })
    expect(old.running.clusterIncarnation()).to.equal(clusterIncarnation)
    await cluster.propose(survivor, 'both')
    await cluster.until('it has all', () => cluster.bucketsOf(old).includes('both'))
    expect(cluster.digestOf(old)).to.equal(cluster.digestOf(survivor))
    cluster.crash(old)
    await cluster.start(old)
    await cluster.propose(survivor, 'again')
    await cluster.until('it follows after a crash', () => cluster.bucketsOf(old).includes('again'))
  })

  it('reuses no version, disk number or chunk id that the lost members allocated', async () => {
    const cluster = new MetaCluster()
    const leader = await cluster.found()
    await cluster.propose(leader, 'locks')
    const survivor = cluster.hosts.find((host) => host !== leader) as Host
    await cluster.until('it has the bucket', () => cluster.bucketsOf(survivor).length === 1)
    cluster.crash(survivor)
    const lost = await givenOut(cluster, leader)
    for (const host of cluster.hosts) cluster.crash(host)
    survivor.process.alive = true
    await recover(cluster, survivor)
    cluster.crash(survivor)
    await cluster.start(survivor)
    await cluster.untilLeader()
    for (let i = 0; i < 5; i++) {
      const now = await givenOut(cluster, survivor)
      for (const what of ['version', 'disk', 'lease'] as const) expect(now[what], what).to.be.above(lost[what] + 50)
    }
    // A client that saw a lost version must not overwrite a newer one.
    const late = await cluster.carryOut(survivor, putOwner(`v${lost.version}`))
    expect(late).to.include({ ok: false, code: 'CONDITION_FAILED' })
  })

  it('reuses no id of another recovery from the same state, whose cluster was lost too', async () => {
    const { cluster, survivor, lost } = await stopped()
    const lives = []
    for (const host of [survivor, lost[0] as Host]) {
      host.process.alive = true
      await recover(cluster, host)
      cluster.crash(host)
      await cluster.start(host)
      await cluster.untilLeader()
      await cluster.propose(host, 'locks')
      const [seen] = lives
      lives.push(await givenOut(cluster, host))
      // A client that saw an object in the first incarnation must not overwrite another client's put in the second.
      const late = await cluster.carryOut(host, putOwner(`v${(seen ?? lives[0])?.version}`))
      expect(late.ok).to.equal(seen === undefined)
      cluster.crash(host)
    }
    const [one, two] = lives as [Record<string, number>, Record<string, number>]
    for (const what of ['version', 'disk', 'lease']) expect(one[what], what).to.not.equal(two[what])
  })

  it('two survivors that are both recovered are two incarnations', async () => {
    const { cluster, survivor, lost } = await stopped()
    const [other] = lost
    if (other === undefined) throw new Error('nobody lost')
    const first = await recover(cluster, survivor)
    other.process.alive = true
    const second = await recover(cluster, other)
    expect(second.clusterIncarnation).to.not.equal(first.clusterIncarnation)
  })

  it('keeps log entries beyond the known commit index', async () => {
    const cluster = new MetaCluster()
    const leader = await cluster.found()
    await cluster.propose(leader, 'both')
    cluster.isolate(leader)
    leader.running.propose(cluster.bucket('alone')).catch(() => undefined)
    await cluster.run(20)
    for (const host of cluster.hosts) cluster.crash(host)
    leader.process.alive = true
    const report = await recover(cluster, leader)
    expect(report.lastIndex).to.be.above(report.committedIndex)
    cluster.crash(leader)
    cluster.net.heal()
    await cluster.start(leader)
    await cluster.untilLeader()
    expect(cluster.bucketsOf(leader)).to.deep.equal(['both', 'alone'])
  })

  it('after a crash at any of its writes, the node refuses to start until a repeated recovery completes', async () => {
    for (let step = 1; ; step++) {
      const { cluster, survivor } = await stopped(step)
      const broken = failingAt(survivor.stores(), step)
      const first = await cluster.outcome(recoverMeta(broken.stores))
      cluster.crash(survivor)
      if ('error' in first) {
        await cluster.start(survivor)
        await cluster
          .until(
            'it starts or refuses',
            () => {
              return survivor.startError !== undefined || survivor.replicator?.status().leader !== undefined || false
            },
            3000,
          )
          .catch(() => undefined)
        const refused = isStoreError(survivor.startError) ? survivor.startError.code : 'started'
        expect(['CONDITION_FAILED', 'started'], `write ${step}`).to.include(refused)
        const incarnation = survivor.running.clusterIncarnation()
        cluster.crash(survivor)
        survivor.process.alive = true
        const again = await recover(cluster, survivor)
        if (refused === 'started') expect(again.clusterIncarnation, `write ${step}`).to.be.above(incarnation)
        cluster.crash(survivor)
      }
      await cluster.start(survivor)
      await cluster.untilLeader()
      expect(cluster.bucketsOf(survivor), `write ${step}`).to.deep.equal(ten)
      await cluster.propose(survivor, 'after')
      if (!('error' in first)) {
        expect(step).to.be.above(5)
        return
      }
    }
  })
})

/** Stores whose write number `at` (counted over files and log) fails; it may or may not have happened. */
function failingAt(stores: NodeStores, at: number): { stores: NodeStores } {
  let writes = 0
  const pass = async (work: () => Promise<void>): Promise<void> => {
    writes++
    if (writes > at) throw new Error('gone')
    if (writes === at && at % 2 === 0) throw new Error('gone before')
    await work()
    if (writes === at) throw new Error('gone after')
  }
  const files: Files = {
    ...stores.files,
    write: (name, bytes) => pass(() => stores.files.write(name, bytes)),
    overwrite: (name, bytes) => pass(() => stores.files.overwrite(name, bytes)),
  }
  const failing = (file: ExtentFile): ExtentFile => {
    return { ...file, write: (bytes, offset) => pass(() => file.write(bytes, offset)) }
  }
  const segments = async (): Promise<ExtentFiles> => {
    const extents = await stores.segments()
    return { ...extents, open: async (number, durable) => failing(await extents.open(number, durable)) }
  }
  return { stores: { ...stores, files, segments } }
}
