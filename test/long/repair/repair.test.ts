/**
 * Repair in a cluster of six storage nodes: a node is killed under load, a node is paused, the meta leader is killed at
 * each stage of a repair, a zone fails, a disk is removed. Each time all replicas are restored and pass `fsck --deep`.
 */

import { rm } from 'node:fs/promises'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'
import { expectWhole } from '../../support/fsck.ts'
import { until } from '../../support/processes.ts'
import { PutGetStream, verifyAll } from '../../support/clients/stream.ts'

const mib = 1 << 20
const objects = 24
const slowRate = 4 * mib
/** A disk is probed every 10 s. The rest is slack for a busy machine. */
const noticedMs = 15_000
const storage = ['s1', 's2', 's3', 's4', 's5', 's6']

describe('real processes: repair', () => {
  let cluster: TestCluster
  let store: Store
  const acknowledged = new Map<string, string>()

  before(async () => {
    cluster = await TestCluster.start({ storage: storage.length, storageFlags: ['--scrub', 'off'] })
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('repair')
    for (let i = 0; i < objects; i++) {
      const bytes = content(i + 1, mib)
      await store.put('repair', `object ${i}`, bytes, { write: 'all' })
      acknowledged.set(`object ${i}`, sha256(bytes))
    }
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  /** Verifies all replicas on disk, and reads every object back byte for byte. */
  async function verify(): Promise<void> {
    await store.admin.repair.set({ rateMax: null })
    await expectWhole(cluster)
    await verifyAll(store, 'repair', acknowledged)
  }

  /** Kills and restarts the leader, one of three meta nodes. */
  async function killLeader(leader: string): Promise<void> {
    await cluster.kill(leader)
    cluster.startNode(leader)
  }

  async function healthOf(node: string): Promise<string | undefined> {
    return (await store.admin.status()).nodes.find(({ id }) => id === node)?.health
  }

  /** Kills the storage node with the most replicas. */
  async function killFullest(): Promise<string> {
    const held = await until('all nodes tell what they hold', async () => {
      return await Promise.all(storage.map(async (id) => ({ id, replicas: await cluster.replicas(id) })))
    })
    const { id } = held.reduce((most, one) => (one.replicas > most.replicas ? one : most))
    await cluster.kill(id)
    return id
  }

  /** Like `killFullest`, but throttles repair so that a test can interrupt it. */
  async function killSlowly(): Promise<string> {
    await store.admin.repair.set({ rateMax: slowRate })
    return await killFullest()
  }

  async function queued(need: string): Promise<number> {
    return (await store.admin.repair.status()).queue[need] ?? 0
  }

  /** The number of repairs that the current leader has completed. */
  async function repaired(): Promise<number> {
    return (await store.admin.repair.status()).repaired
  }

  async function isCopying(): Promise<boolean> {
    return (await store.admin.repair.status()).running > 0
  }

  /** The replica states of every chunk. */
  async function copies(): Promise<string[][]> {
    const all: string[][] = []
    for (const key of acknowledged.keys()) {
      const { chunks } = await store.stat('repair', key)
      all.push(...chunks.map(({ replicas }) => replicas.map(({ state }) => state)))
    }
    return all
  }

  /** True if every chunk has exactly three replicas, counting nodes that are down. */
  async function isExact(): Promise<boolean> {
    return (await copies()).every((states) => states.length === 3 && states.every((state) => state === 'current'))
  }

  /** Restarts a node with its old data, and waits until the surplus replicas are trimmed. */
  async function back(node: string): Promise<void> {
    cluster.startNode(node)
    await until('three copies of everything', isExact)
  }

  async function heldReplicas(): Promise<number> {
    const running = cluster.nodes.filter((node) => node.kind === 'storage' && node.running !== undefined)
    const held = await Promise.all(running.map(async ({ id }) => await cluster.replicas(id)))
    return held.reduce((sum, one) => sum + one, 0)
  }

  it('keeps serving when one of six storage nodes is killed under load', async () => {
    const stream = new PutGetStream(store, 'repair', 'stream', 200_000)
    await until('some puts acknowledged', () => stream.acknowledged >= 10)
    const victim = await killFullest()
    await until('it is down', async () => (await healthOf(victim)) === 'down')
    const before = stream.acknowledged
    await cluster.untilFull()
    await until('puts go on', () => stream.acknowledged >= before + 10)
    const report = await stream.stop()
    expect(report.errors).to.deep.equal([])
    for (const [key, sum] of report.acknowledged) acknowledged.set(key, sum)
    await verify()
    await back(victim)
  })

  it('repairs nothing when a node is paused for five seconds', async () => {
    const before = await repaired()
    process.kill(cluster.pid('s6'), 'SIGSTOP')
    const still = new Promise((resolve) => setTimeout(resolve, 5000))
    await until('it is suspected', async () => (await healthOf('s6')) === 'suspected')
    await still
    process.kill(cluster.pid('s6'), 'SIGCONT')
    await until('s6 is up', async () => (await healthOf('s6')) === 'up')
    expect(await repaired()).to.equal(before)
    await verify()
  })

  it('rebuilds the replicas of a node that is paused for long, and trims the surplus when it resumes', async () => {
    const before = await repaired()
    process.kill(cluster.pid('s6'), 'SIGSTOP')
    try {
      await until('it is down', async () => (await healthOf('s6')) === 'down')
      await until('copies are made', async () => (await repaired()) > before)
      await verify()
    } finally {
      process.kill(cluster.pid('s6'), 'SIGCONT')
    }
    await cluster.untilUp()
    await until('three copies of everything', isExact)
    await verify()
  })

  it('loses nothing if the leader is killed after it has queued repairs', async () => {
    const victim = await killSlowly()
    await until('decided', async () => (await queued('degraded')) > 0)
    await killLeader(await cluster.leader())
    await verify()
    await back(victim)
  })

  it('loses nothing if the leader is killed while copies are in progress', async () => {
    const victim = await killSlowly()
    await until('copying', isCopying)
    await killLeader(await cluster.leader())
    await verify()
    await back(victim)
  })

  it('counts replicas that were copied and verified but never reported to the leader', async () => {
    const earlier = await repaired()
    const victim = await killSlowly()
    await until('the first copies', async () => (await repaired()) > earlier)
    const leader = await cluster.leader()
    const nodes = storage.filter((id) => id !== victim)
    const before = await until('all nodes tell what they hold', heldReplicas)
    const knownBefore = await repaired()
    for (const node of nodes) process.kill(cluster.pid(node), 'SIGSTOP')
    // The nodes receive the copy command when they resume, but the leader never sees its result.
    await until('an order that nobody carries out', isCopying)
    const known = (await repaired()) - knownBefore
    process.kill(cluster.pid(leader), 'SIGSTOP')
    for (const node of nodes) process.kill(cluster.pid(node), 'SIGCONT')
    await until('a copy that no leader knows', async () => (await heldReplicas()) > before + known)
    await killLeader(leader)
    await verify()
    await back(victim)
  })

  it('trims surplus replicas when the leader is killed before it has verified the others', async () => {
    const victim = await killFullest()
    await until('it is down', async () => (await healthOf(victim)) === 'down')
    await cluster.untilFull()
    // The replicas of a paused node cannot be verified, so no trim that relies on them proceeds.
    const reader = victim === 's6' ? 's5' : 's6'
    process.kill(cluster.pid(reader), 'SIGSTOP')
    cluster.startNode(victim)
    await until('too much', async () =>
      (await copies()).some((states) => states.length > 3 && !states.includes('lost')),
    )
    await killLeader(await cluster.leader())
    process.kill(cluster.pid(reader), 'SIGCONT')
    await until('three copies of everything', isExact)
    await verify()
  })

  it('keeps serving without a whole zone, and is fully replicated when the zone returns', async () => {
    const zone = (await store.admin.status()).nodes.filter((node) => node.zone === 'z2').map(({ id }) => id)
    expect(zone).to.have.length(3)
    const stream = new PutGetStream(store, 'repair', 'zone', 200_000)
    await until('some puts acknowledged', () => stream.acknowledged >= 10)
    await Promise.all(zone.map(async (id) => await cluster.kill(id)))
    for (const id of zone) await until(`${id} is down`, async () => (await healthOf(id)) === 'down')
    const before = stream.acknowledged
    await until('puts go on', () => stream.acknowledged >= before + 10)
    const report = await stream.stop()
    expect(report.errors).to.deep.equal([])
    for (const [key, sum] of report.acknowledged) acknowledged.set(key, sum)
    await verifyAll(store, 'repair', acknowledged)
    for (const id of zone) cluster.startNode(id)
    await cluster.untilUp()
    await until('three copies of everything', isExact)
    await verify()
  })

  it('detects by its probe that the directory of a running node was removed, and rebuilds its replicas', async () => {
    expect(await cluster.replicas('s1')).to.be.greaterThan(0)
    const before = await repaired()
    // There is no client I/O, so only the probe can detect it.
    await rm(cluster.node('s1').directory, { recursive: true, maxRetries: 3 })
    await until(
      'the disk is failed',
      async () => (await store.admin.status()).nodes.find(({ id }) => id === 's1')?.disks[0]?.state === 'failed',
      noticedMs,
    )
    await until('copies are made', async () => (await repaired()) > before)
    await verify()
  })
})
