/** The replica limit on real nodes and clients in virtual time. src/sim/growth adds load and faults. */

import { expect } from 'chai'
import { limits } from '../../../../src/model/limits.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { chunkBytes, SecureCluster } from '../../../storage/access/kit.ts'
import { content, sha256 } from '../../../support/content.ts'
import { codeOf, failureOf } from '../../../support/outcomes.ts'

const body = content(1, 1000)

describe('replicas that grow', () => {
  let cluster: SecureCluster
  let store: Store

  async function start(disks: number): Promise<void> {
    cluster = new SecureCluster('required')
    store = await cluster.start(0)
    await cluster.run(store.admin.defaults.set({ replicas: 'grow' }))
    await join(disks)
  }

  async function join(disks: number): Promise<void> {
    for (let i = 0; i < disks; i++) cluster.addStorage()
    await cluster.pass(3000)
  }

  const limit = async (): Promise<number> => (await cluster.run(store.admin.defaults.get())).currentReplicas

  async function status(): Promise<{ verdict: string; canLose: number; findings: string }> {
    const { verdict, canLose, codes, notices } = await cluster.run(store.admin.status())
    return { verdict, canLose, findings: [...codes, ...notices].map(({ summary }) => summary).join('\n') }
  }

  /** The chunk's target, and the disks that hold it. */
  async function replicasOf(id: string): Promise<[number, number]> {
    const { copies } = await cluster.run(store.chunks.stat(id))
    const holders = cluster.storages.filter(({ disks }) => disks[0]?.intact(Number.parseInt(id, 16)))
    return [copies, holders.length]
  }

  async function lose(at: number): Promise<void> {
    cluster.storages[at]?.crash()
    await cluster.pass(4000)
    await cluster.run(store.admin.nodes.remove(`s${at + 1}`, { force: true }))
    await cluster.pass(4000)
  }

  it('keep one copy on one disk, say so, and rise to what each writer requested', async () => {
    await start(1)
    const ids: string[] = []
    for (const replicas of [1, 2, 3]) ids.push(await cluster.run(store.chunks.put(body, { replicas, write: 'all' })))
    expect(await codeOf(cluster.run(store.chunks.put(body, { replicas: 4 })))).to.equal('NO_PLACEMENT')
    const steps = [
      { targets: [1, 1, 1], notice: /^the cluster keeps one copy .* add a disk or a machine$/ },
      { targets: [1, 2, 2], notice: /^the cluster keeps two copies .* add a third disk or machine$/m },
      { targets: [1, 2, 3], notice: /^(?!.*keeps)/s },
    ]
    for (const { targets, notice } of steps) {
      for (const [at, id] of ids.entries()) expect(await replicasOf(id)).to.deep.equal([targets[at], targets[at]])
      expect(await status()).to.include({ verdict: 'healthy', canLose: 0 })
      expect((await status()).findings).to.match(notice)
      expect(await cluster.run(store.admin.fsck({ deep: true }))).to.include({ verdict: 'whole' })
      await join(1)
    }
  })

  it('take every kind of write on one disk', async () => {
    await start(1)
    await cluster.run(store.put('photos', 'a', body))
    await cluster.run(store.copy({ bucket: 'photos', key: 'a' }, { bucket: 'photos', key: 'b' }))
    await cluster.run(store.volumes.create('disk', { size: 1024 * 1024 }))
    const volume = await cluster.run(store.volumes.open('disk'))
    await cluster.run(volume.write(0, content(2, 4096)))
    await cluster.run(volume.close())
    await join(2)
    expect(await status()).to.include({ verdict: 'healthy', canLose: 2 })
  })

  it('commit a large upload whose first page was staged under a lower limit', async () => {
    await start(1)
    const bytes = content(3, (limits.pageChunksMax + 8) * chunkBytes)
    async function* interrupted(): AsyncGenerator<Uint8Array> {
      yield bytes.subarray(0, -chunkBytes)
      await cluster.sleep(2000)
      await store.admin.repair.pause({ forMs: 60_000, all: true, force: true })
      cluster.addStorage()
      await cluster.sleep(2000)
      yield bytes.subarray(-chunkBytes)
    }
    expect(await cluster.run(store.put('photos', 'large', interrupted()))).to.include({ durable: 2 })
    const object = await cluster.run(store.get('photos', 'large'))
    expect(sha256(await cluster.run(object.bytes()))).to.equal(sha256(bytes))
  })

  it('do not count a disk that cannot take a chunk', async () => {
    await start(1)
    const [device] = cluster.addStorage().devices
    if (device === undefined) throw new Error('the node has no disk')
    device.othersBytes = device.capacityBytes - 4 * 1024 * 1024
    await cluster.pass(3000)
    expect((await cluster.run(store.admin.status())).nodes).to.have.length(2)
    expect(await cluster.run(store.put('photos', 'a', body))).to.include({ durable: 1 })
    expect(await limit()).to.equal(1)
    device.othersBytes = 0
    await cluster.pass(20_000)
    expect(await limit()).to.equal(2)
  })

  it('never fall by themselves, and fall for new data when the operator says so', async () => {
    await start(2)
    const old = await cluster.run(store.chunks.put(body))
    cluster.storages[1]?.crash()
    await cluster.pass(4000)
    await cluster.run(store.admin.defaults.set({ lowerReplicas: true }))
    expect(await limit(), 'a disk that is only down').to.equal(2)
    await lose(1)
    cluster.metas[0]?.crash()
    cluster.metas[0]?.start()
    await cluster.pass(4000)
    await cluster.run(store.admin.defaults.set({ replicas: 'grow' }))
    expect(await limit()).to.equal(2)
    expect(await codeOf(cluster.run(store.put('photos', 'a', body)))).to.equal('NO_PLACEMENT')
    expect((await status()).findings).to.include('"holdfast defaults set --lower-replicas"')

    await cluster.run(store.admin.defaults.set({ lowerReplicas: true }))
    const added = await cluster.run(store.chunks.put(body))
    expect([await replicasOf(old), await replicasOf(added)].map(([target]) => target)).to.deep.equal([2, 1])
    await join(1)
    expect(await status()).to.include({ verdict: 'healthy', canLose: 1 })
  })

  it('take puts on the two machines that remain of three', async () => {
    await start(3)
    await cluster.run(store.put('photos', 'a', body))
    await lose(0)
    expect(await cluster.run(store.put('photos', 'b', body))).to.include({ durable: 2 })
    expect(await limit()).to.equal(3)
    await join(1)
    expect(await status()).to.include({ verdict: 'healthy', canLose: 2 })
  })

  it('start from all disks of an existing cluster, also those that are down', async () => {
    cluster = new SecureCluster('required')
    store = await cluster.start(3)
    expect(await cluster.run(store.admin.defaults.get())).to.deep.equal({
      replicas: 'fixed',
      currentReplicas: 3,
      objectOwnership: null,
      encryption: false,
      minioCompatible: false,
      virtualHost: false,
      kmsKeys: [],
      undeclaredKmsKeys: [],
      undoMs: 0,
      erasure: null,
    })
    const lowered = await failureOf(cluster.run(store.admin.defaults.set({ lowerReplicas: true })))
    expect(lowered.code).to.equal('CONDITION_FAILED')
    for (const storage of cluster.storages.slice(1)) storage.crash()
    await cluster.pass(4000)
    expect(await cluster.run(store.admin.defaults.set({ replicas: 'grow' }))).to.include({ currentReplicas: 3 })
  })

  it('give stored data its full target when they become fixed', async () => {
    await start(1)
    const id = await cluster.run(store.chunks.put(body))
    await cluster.run(store.admin.defaults.set({ replicas: 'fixed' }))
    await cluster.pass(1000)
    expect(await replicasOf(id)).to.deep.equal([3, 1])
  })

  it('refuse a change that makes no sense', async () => {
    await start(1)
    for (const change of [null, { replicas: 2 }, { objectOwnership: 'none' }, { replica: 'fixed' }]) {
      expect(await codeOf(cluster.run(store.admin.defaults.set(change as object)))).to.equal('INVALID_ARGUMENT')
    }
  })
})
