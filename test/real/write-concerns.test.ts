/** Write concerns: `durable` is the number of disks that really hold the data when the put returns. */

import { expect } from 'chai'
import { connect } from '../../src/main/index.ts'
import { isStoreError, type StoreError } from '../../src/model/errors.ts'
import type { PutOptions, PutResult, Store } from '../../src/sdk/api/types.ts'
import { TestCluster } from '../support/cluster.ts'
import { content } from '../support/content.ts'

const nodes = ['s1', 's2', 's3']

describe('real processes: write concerns', () => {
  const bytes = content(3, 300_000)
  let cluster: TestCluster
  let store: Store

  before(async () => {
    // Repair is delayed, so that only the put creates replicas.
    const metaFlags = ['--repair-wait-degraded', '10m', '--repair-wait-at-risk', '10m']
    cluster = await TestCluster.start({ meta: 1, storage: 3, zones: 3, metaFlags })
    store = await connect({ meta: [...cluster.meta], retryMs: 8_000 })
    await store.buckets.create('concerns')
  })

  after(async () => {
    for (const id of nodes) if (cluster.node(id).running !== undefined) process.kill(cluster.pid(id), 'SIGCONT')
    await store?.close()
    await cluster?.stop()
  })

  /** Puts while the nodes `stopped` are paused, so that only the others can acknowledge. */
  async function putWithout(stopped: readonly string[], key: string, options: PutOptions): Promise<PutResult> {
    for (const id of stopped) process.kill(cluster.pid(id), 'SIGSTOP')
    return await store.put('concerns', key, bytes, options)
  }

  async function reads(key: string): Promise<boolean> {
    const object = await store.get('concerns', key)
    return Buffer.compare(await object.bytes(), bytes) === 0
  }

  async function failureOf(work: Promise<unknown>): Promise<StoreError> {
    const failure: unknown = await work.then(
      () => undefined,
      (error: unknown) => error,
    )
    if (!isStoreError(failure)) throw new Error(`no StoreError: ${String(failure)}`)
    return failure
  }

  async function allBack(): Promise<void> {
    for (const id of nodes) {
      if (cluster.node(id).running === undefined) cluster.startNode(id)
      else process.kill(cluster.pid(id), 'SIGCONT')
    }
    await cluster.untilUp()
  }

  it('all: three disks have it, and any two of them may be lost', async () => {
    expect((await store.put('concerns', 'all', bytes, { write: 'all' })).durable).to.equal(3)
    await Promise.all(['s1', 's2'].map((id) => cluster.kill(id)))
    expect(await reads('all')).to.equal(true)
    await allBack()
  })

  it('all: fails definitely and shows nothing when a disk is missing and there is no other', async () => {
    const failure = await failureOf(putWithout(['s3'], 'too-few', { write: 'all' }))
    expect(failure.code).to.equal('NO_PLACEMENT')
    expect(failure.outcome).to.equal('definite')
    expect((await failureOf(store.stat('concerns', 'too-few'))).code).to.equal('NOT_FOUND')
    await allBack()
  })

  it('quorum: two disks have it, and either of them may be lost', async () => {
    expect((await putWithout(['s3'], 'quorum', { write: 'quorum' })).durable).to.equal(2)
    await cluster.kill('s3') // it never had a chance to follow
    for (const lost of ['s1', 's2']) {
      await cluster.kill(lost)
      expect(await reads('quorum'), `without ${lost}`).to.equal(true)
      cluster.startNode(lost)
      await cluster.untilUp()
    }
    await allBack()
  })

  it('one: one disk has it; without that disk there is a clear error, and with it every byte', async () => {
    expect((await putWithout(['s2', 's3'], 'one', { write: 'one' })).durable).to.equal(1)
    await Promise.all(nodes.map((id) => cluster.kill(id)))
    cluster.startNode('s2')
    cluster.startNode('s3')
    await cluster.untilUp()
    const read = store.get('concerns', 'one', { timeoutMs: 3_000 }).then(async (object) => await object.bytes())
    expect((await failureOf(read)).code).to.be.oneOf(['UNAVAILABLE', 'DATA_LOST', 'TIMEOUT'])
    cluster.startNode('s1')
    await cluster.untilUp()
    expect(await reads('one')).to.equal(true)
  })
})
