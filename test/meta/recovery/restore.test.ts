/** Creating a first meta node from a backup: its initial state, and that a restore is atomic. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { BackupWriter } from '../../../src/core/meta/schema/backup-format.ts'
import { readStripe } from '../../../src/core/meta/stripes/read.ts'
import type { MetaConfig } from '../../../src/config/types.ts'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import { leaseSpan } from '../../../src/model/ids.ts'
import type { Env } from '../../../src/ports/env.ts'
import { Formation } from '../../../src/meta/peers/formation.ts'
import { type LogFormat, logFormats, readIdentity } from '../../../src/meta/common/identity.ts'
import { createMachine, type MetaMachine } from '../../../src/meta/state/machine.ts'
import { bootRaft } from '../../../src/meta/raft/boot.ts'
import { restoreMeta, type RestoreOptions } from '../../../src/meta/recovery/restore.ts'
import { simHasher } from '../../../src/sim/world/sinks.ts'
import { MemoryExtents, MemoryFiles } from '../../support/fakes/memory-extents.ts'
import { MemoryKvFactory } from '../../support/fakes/memory-kv.ts'
import { emptyPut } from '../../core/meta/feed/kit.ts'
import { CodedWorld } from '../control/gc/coded-world.ts'
import { id, MetaKit } from '../kit.ts'

function emptyNode() {
  const extents = new MemoryExtents()
  let drawn = 0
  const entropy = { unit: () => 0.5, bytes: (length: number) => new Uint8Array(length).fill(++drawn) }
  const segmentSizes = { first: 64 * 1024, max: 256 * 1024 }
  return {
    files: new MemoryFiles(),
    kv: new MemoryKvFactory(),
    segments: () => Promise.resolve(extents),
    entropy,
    segmentSizes,
  }
}

async function backupOf(machine: MetaMachine): Promise<Uint8Array[]> {
  const { applied, cluster, pieces } = await machine.image()
  const { index, term, objects, bytes, chunks } = applied
  const { clusterId, incarnation, version } = cluster
  const writer = new BackupWriter((from, into, at) => simHasher.sumInto(from, into, at))
  const of = { clusterId, incarnation, version, index, term, objects, bytes, chunks }
  const parts = [writer.head({ ...of, createdMs: 5, node: 'm2', members: [] })]
  for await (const piece of pieces) parts.push(writer.piece(piece))
  return [...parts, writer.end()]
}

async function* of(parts: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* parts
}

async function* broken(parts: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* parts.slice(0, -1)
  throw new Error('killed')
}

const options: RestoreOptions = { node: 'm1', addresses: ['m1:1'] }

async function codeOf(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    () => 'done',
    (error: unknown) => (isStoreError(error) ? error.code : 'other'),
  )
}

async function restored(stores: ReturnType<typeof emptyNode>): Promise<MetaMachine> {
  const machine = createMachine(stores)
  await machine.open()
  return machine
}

describe('restore', () => {
  let kit: MetaKit
  let backup: Uint8Array[]

  beforeEach(async () => {
    kit = await MetaKit.open(2)
    await kit.log.command({ kind: 'grantLease', ttlMs: 60_000 })
    backup = await backupOf(kit.machine)
  })

  it('keeps policies and stripes, and rebuilds the disk index with the stripe of each member', async () => {
    const coded = await CodedWorld.make('abcabc')
    const stripe = (await coded.settled())[4]
    coded.world.resign()
    const stateOf = async ({ queries, points }: MetaMachine) => {
      const buckets = await queries.erasureBuckets()
      return {
        buckets,
        ids: await queries.bucketStripes(buckets[0]?.bucket ?? 0, 0, 10),
        stripe: readStripe(points.records, stripe),
        onDisk: (await queries.diskChunks(1, 0, 10)).map(({ record }) => record.stripe),
      }
    }
    const stores = emptyNode()
    await restoreMeta(stores, simHasher, of(await backupOf(coded.world.machine)), options)
    const state = await stateOf(await restored(stores))
    expect(state).to.deep.equal(await stateOf(coded.world.machine))
    expect(state).to.deep.include({ ids: [stripe], onDisk: [stripe] })
    await coded.world.stopWithoutErrors()
  })

  it('creates a node with the state of the backup, and skips all ids allocated after it', async () => {
    const stores = emptyNode()
    const report = await restoreMeta(stores, simHasher, of(backup), options)
    expect(report).to.include({ node: 'm1', clusterId: id(0xc1) })
    expect(report.clusterIncarnation).to.be.above(1)
    const machine = await restored(stores)
    const [old, now] = [await kit.machine.queries.cluster(), await machine.queries.cluster()]
    expect(now?.nextChunk).to.be.at.least((old?.nextChunk ?? 0) + 1_000_000 * leaseSpan)
    expect(now?.nextDisk).to.be.above((old?.nextDisk ?? 0) + 100)
    expect((await machine.queries.buckets('', 9)).map(({ name }) => name)).to.deep.equal(
      (await kit.machine.queries.buckets('', 9)).map(({ name }) => name),
    )
    expect((await kit.machine.queries.leases(0, 9)).map(({ record }) => record.open)).to.deep.equal([true])
    expect((await machine.queries.leases(0, 9)).map(({ record }) => record.open)).to.deep.equal([false])
    expect(machine.appliedIndex()).to.be.above(kit.machine.appliedIndex() + 1_000_000_000)
    const identity = await readIdentity(stores.files, 'test')
    const booted = await bootRaft(
      stores,
      { identity, markReady: () => Promise.resolve() },
      machine.durableIndex(),
      1 << 20,
      logFormats.segments as LogFormat,
    )
    expect(booted.start.hardState.term).to.be.above(1)
    expect(booted.start.configs.at(-1)?.config.members.map((member) => member.id)).to.deep.equal(['m1'])
    await booted.store.close()
    await machine.close()
  })

  it('checks the storage nodes of the backup before the node may start, since they may follow other meta nodes', async () => {
    const disks = [{ id: id(0xd9), state: 'ok' as const, capacityBytes: 100, usedBytes: 1 }]
    const node = { node: 'n9', addresses: ['n9:7410'], zone: 'z1', incarnation: id(9), disks }
    await kit.log.command({ kind: 'registerNode', ...node })
    // The address of a removed node may now serve another cluster.
    const removed = { ...node, node: 'n8', addresses: ['n8:7410'], disks: [{ ...disks[0], id: id(0xd8) }] }
    await kit.log.command({ kind: 'registerNode', ...removed } as typeof node & { kind: 'registerNode' })
    await kit.log.command({ kind: 'remove', node: 'n8', disk: 0 })
    backup = await backupOf(kit.machine)
    const stores = emptyNode()
    const asked: string[] = []
    const checkStorage = async (found: readonly string[]): Promise<void> => {
      asked.push(...found)
      throw new StoreError('CONDITION_FAILED', 'the cluster runs')
    }
    expect(await codeOf(restoreMeta(stores, simHasher, of(backup), { ...options, checkStorage }))).to.equal(
      'CONDITION_FAILED',
    )
    expect(asked).to.deep.equal(['n9:7410'])
    expect((await readIdentity(stores.files, 'test'))?.ready).to.equal(false)
  })

  it('picks a new incarnation above what storage nodes have seen, and gives a copy its own cluster id', async () => {
    const [one, two] = [emptyNode(), emptyNode()]
    two.entropy.bytes(1)
    const first = await restoreMeta(one, simHasher, of(backup), options)
    const second = await restoreMeta(two, simHasher, of(backup), options)
    expect(second.clusterIncarnation).to.not.equal(first.clusterIncarnation)
    const third = await restoreMeta(emptyNode(), simHasher, of(backup), { ...options, seen: 500_000 })
    expect(third.clusterIncarnation).to.be.above(500_000)
    const copy = await restoreMeta(emptyNode(), simHasher, of(backup), { ...options, copy: true })
    expect(copy.clusterId).to.not.equal(first.clusterId)
  })

  it('allocates different ids each time, so that a client of the first cluster overwrites no object of the second', async () => {
    const lives = []
    for (const drawn of [5, 6]) {
      const stores = emptyNode()
      for (let i = 0; i < drawn; i++) stores.entropy.bytes(1)
      await restoreMeta(stores, simHasher, of(backup), options)
      const machine = await restored(stores)
      const { nextChunk = 0, nextDisk = 0 } = (await machine.queries.cluster()) ?? {}
      lives.push({ index: machine.appliedIndex(), nextChunk, nextDisk })
      await machine.close()
    }
    const [one, two] = lives as [(typeof lives)[0], (typeof lives)[0]]
    expect(two.index).to.be.above(one.index + 1_000_000_000)
    expect(two.nextChunk).to.be.above(one.nextChunk + 100_000 * leaseSpan)
    expect(two.nextDisk).to.be.above(one.nextDisk + 10)
  })

  it('leaves a directory that no node starts with when interrupted, and starts over when repeated', async () => {
    const stores = emptyNode()
    expect(await codeOf(restoreMeta(stores, simHasher, broken(backup), options))).to.equal('other')
    // The only settings that a node uses before it has read its identity.
    const config = { id: 'm1', witness: false, peers: [], advertise: [], listen: 'm1:1' } as unknown as MetaConfig
    const start = new Formation({} as Env, stores.files, config, 2).load()
    expect(await start.catch((error: Error) => error.message)).to.contain('"holdfast restore" did not finish here')
    await restoreMeta(stores, simHasher, of(backup), options)
    const machine = await restored(stores)
    expect(await machine.queries.bucket('photos')).to.not.equal(undefined)
    await machine.close()
    expect(await codeOf(restoreMeta(stores, simHasher, of(backup), options))).to.equal('CONDITION_FAILED')
  })

  it('keeps the reserved bucket of volumes with its objects', async () => {
    const source = await MetaKit.open(3)
    const operations = [{ ...emptyPut('vm1/head'), bucket: '.volumes' }]
    await source.log.command({ kind: 'commit', commitId: id(0x77), lease: 0, operations })
    const stores = emptyNode()
    await restoreMeta(stores, simHasher, of(await backupOf(source.machine)), options)
    const record = await (await restored(stores)).queries.bucket('.volumes')
    expect(record).to.include({ objects: 1 })
    expect(record).to.deep.equal(await source.machine.queries.bucket('.volumes'))
  })

  it('accepts no input that is damaged, truncated, refused or not a backup', async () => {
    const stores = emptyNode()
    const flipped = backup.map((part, i) =>
      i === 1 ? Uint8Array.from(part, (byte, at) => (at === 9 ? byte ^ 1 : byte)) : part,
    )
    expect(await codeOf(restoreMeta(stores, simHasher, of(flipped), options))).to.equal('CORRUPT')
    expect(await codeOf(restoreMeta(stores, simHasher, of(backup.slice(0, -1)), options))).to.equal('CORRUPT')
    expect((await readIdentity(stores.files, 'test'))?.ready).to.equal(false)
    const fresh = emptyNode()
    expect(await codeOf(restoreMeta(fresh, simHasher, of([utf8('something else')]), options))).to.equal('CORRUPT')
    const check = (): Promise<void> => Promise.reject(new Error('no'))
    expect(await codeOf(restoreMeta(fresh, simHasher, of(backup), { ...options, check }))).to.equal('other')
    expect(await readIdentity(fresh.files, 'test')).to.equal(undefined)
  })
})
