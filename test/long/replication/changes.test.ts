/** The change feed on a real cluster: leader changes, a closed pipe, and a restored backup. The tests run in order. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { feedDefault } from '../../../src/model/replication/changes.ts'
import type { Change } from '../../../src/sdk/api/replication/change-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { runCli, spawnCli, until } from '../../support/processes.ts'

const bucket = 'watched'

describe('long: the change feed', () => {
  let cluster: TestCluster
  let store: Store

  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 1 })
    store = await cluster.connect()
    await store.buckets.create(bucket, { config: { feed: feedDefault } })
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  it('gives a watcher each change once and in order while leaders are killed and stopped', async () => {
    const stop = new AbortController()
    const seen: Change[] = []
    const written: string[] = []
    const { cursor } = await store.changes(bucket)
    const watching = codeOf(
      (async () => {
        for await (const change of store.watch(bucket, { after: cursor, signal: stop.signal })) seen.push(change)
      })(),
    )
    const write = async (): Promise<void> => {
      for (let i = 0; i < 30; i++) {
        const key = `k${written.length}`
        await store.put(bucket, key, '')
        written.push(key)
      }
    }
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      const leader = await cluster.leader()
      const before = await store.changes(bucket)
      await Promise.all([write(), cluster.kill(leader, signal)])
      await write()
      await until('the watcher catches up', () => seen.length >= written.length || undefined)
      const later = await store.changes(bucket, { after: before.cursor })
      expect(later.changes[0]!.timeMs).to.be.at.least(before.completeToMs)
      cluster.startNode(leader)
      await cluster.untilReady(leader)
    }
    stop.abort()
    expect(await watching).to.equal('CANCELLED')
    expect(seen.map(({ key }) => key)).to.deep.equal(written)
    await cluster.untilAgreed()
  })

  it('ends `holdfast watch` without a message when its pipe closes, and on SIGINT', async () => {
    const start = () => spawnCli(['watch', bucket, '--after', 'start', '--json', '--meta', cluster.meta.join(',')])
    const [piped, interrupted] = [start(), start()]
    const hasOutput = ({ child }: typeof piped) => new Promise((resolve) => child.stdout!.once('data', resolve))
    await Promise.all([hasOutput(piped), hasOutput(interrupted)])
    piped.child.stdout!.destroy()
    interrupted.child.kill('SIGINT')
    await store.put(bucket, 'after-the-pipe', '')
    expect(await piped.ended).to.include({ code: 141, stderr: '' })
    expect(await interrupted.ended).to.include({ code: 130, stderr: '' })
  })

  it('keeps the changes in a restored backup, and refuses the cursors from before', async () => {
    const before = await store.changes(bucket, { after: 'start' })
    const file = join(cluster.directory, 'meta.hfb')
    await cluster.ok(['backup', file])
    await store.close()
    await Promise.all(['m1', 'm2', 'm3'].map((id) => cluster.kill(id)))
    const { directory, listen } = cluster.node('m1')
    await rm(directory, { recursive: true })
    const restored = await runCli(['restore', file, '--data', directory, '--id', 'm1', '--listen', listen])
    expect(restored.code, restored.stderr).to.equal(0)
    cluster.startNode('m1')
    await cluster.untilReady('m1')
    await cluster.untilUp()
    store = await cluster.connect()
    const { code, details } = await failureOf(store.changes(bucket, { after: before.cursor }))
    expect([code, details.reason]).to.deep.equal(['CHANGED', 'cursor-foreign'])
    const { changes } = await store.changes(bucket, { after: 'start' })
    const withoutCursor = (change: Change): Change => ({ ...change, cursor: '' })
    expect(changes.map(withoutCursor)).to.deep.equal(before.changes.map(withoutCursor))
    await cluster.ok(['fsck'])
  })
})
