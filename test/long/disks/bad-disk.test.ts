/**
 * Disk faults under a meta node: a corrupt log, a lost tail, a state behind or ahead of the log, and no space. A node
 * that cannot continue says why in one line. The others keep serving, and nothing acknowledged is lost.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import {
  cutTail,
  fillUntil,
  flipByte,
  replaceBy,
  corruptLog,
  type SmallFilesystem,
  smallFilesystem,
} from '../../support/disk/damage.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 1024 * 1024
/** The errors of a node whose log has lost entries. Which one applies depends on what was lost. */
const lost =
  /(entries \d+ to \d+ were (acknowledged|committed) and are gone|the state is at entry \d+ and the log ends at \d+|(raft log|raft-log).*(damaged|corrupt)).*(empty directory|replace it)/i

describe('real processes: damage to the files of a meta node', () => {
  let cluster: TestCluster
  let store: Store
  let puts = 0

  before(async () => {
    cluster = await TestCluster.start({ storage: 0 })
    store = await connect({ meta: cluster.meta })
    await store.buckets.create('damage')
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  /** Puts empty objects. Each is one log entry that contains `text`. */
  async function put(count: number, text: string): Promise<void> {
    for (let i = 0; i < count; i++) await store.put('damage', `k${++puts}`, '', { contentType: `${text}/${puts}` })
  }

  /** Stops a follower gracefully and returns its id. */
  async function stopFollower(): Promise<string> {
    await cluster.untilAgreed()
    const leader = await cluster.leader()
    const id = ['m1', 'm2', 'm3'].find((candidate) => candidate !== leader) as string
    await cluster.kill(id, 'SIGTERM')
    return id
  }

  /** The node exits with a one-line error, and the others keep serving. */
  async function expectRefused(id: string, code: number, why: RegExp): Promise<void> {
    cluster.startNode(id)
    const ended = await cluster.ended(id)
    expect(ended.code, ended.stderr).to.equal(code)
    expect(ended.stderr).to.match(why)
    expect(ended.stderr).not.to.match(/\n\s+at /)
    await put(1, 'while-down')
  }

  /** Starts the node and waits until its state matches the others. */
  async function expectBack(id: string): Promise<void> {
    cluster.startNode(id)
    await cluster.untilReady(id)
    await cluster.untilAgreed()
  }

  /** Damages the log of a stopped node, expects the start to fail, then restores the log and restarts the node. */
  async function refusedWith(id: string, damage: (log: string) => Promise<void>): Promise<void> {
    const log = join(cluster.node(id).directory, 'raft-segments')
    const copy = join(cluster.directory, 'log-copy')
    await replaceBy(log, copy)
    await damage(log)
    await expectRefused(id, 6, lost)
    await replaceBy(copy, log)
    await expectBack(id)
  }

  it('refuses a log with a damaged entry in its middle (scenarios 73, 77)', async () => {
    await put(20, 'before-the-rot')
    await put(1, 'marked-for-rot')
    await put(20, 'after-the-rot')
    await refusedWith(await stopFollower(), async (log) => {
      expect(await flipByte(log, Buffer.from('marked-for-rot'))).to.equal(true)
    })
  })

  it('takes a lost tail of its log from the second copy', async () => {
    await put(30, 'copied')
    const id = await stopFollower()
    await cutTail(join(cluster.node(id).directory, 'raft-segments'), 0.4)
    await expectBack(id)
  })

  it('refuses a log that lost its tail (scenario 76)', async () => {
    await put(30, 'tail')
    await refusedWith(await stopFollower(), async (log) => {
      await rm(join(log, '..', 'raft-tail'))
      await cutTail(log, 0.4)
    })
  })

  it('refuses a log with corruption at the start of an entry', async () => {
    await put(30, 'begin')
    await refusedWith(await stopFollower(), corruptLog)
  })

  it('replays the log onto a state that is behind it', async () => {
    const id = await stopFollower()
    const { directory } = cluster.node(id)
    const old = join(cluster.directory, 'old-state')
    await replaceBy(join(directory, 'state'), old)
    await expectBack(id)
    await put(40, 'newer')
    await cluster.untilAgreed()
    await cluster.kill(id, 'SIGTERM')
    await replaceBy(old, join(directory, 'state'))
    await expectBack(id)
  })

  it('refuses a state that is ahead of its log', async () => {
    const id = await stopFollower()
    const { directory } = cluster.node(id)
    const [log, old, copy] = [
      join(directory, 'raft-segments'),
      join(cluster.directory, 'old-log'),
      join(cluster.directory, 'new-log'),
    ]
    await replaceBy(log, old)
    await expectBack(id)
    await put(40, 'ahead')
    await cluster.untilAgreed()
    await cluster.kill(id, 'SIGTERM')
    await replaceBy(log, copy)
    await replaceBy(old, log)
    // The node would take the missing frames from their copies.
    await rm(join(directory, 'raft-tail'))
    await expectRefused(id, 6, /the state is at entry \d+ and the log ends at \d+.*empty directory/)
    await replaceBy(copy, log)
    await expectBack(id)
  })

  it('has everything at the end', async () => {
    const listed = new Set<string>()
    for await (const entry of store.list('damage')) listed.add(entry.key)
    expect(listed.size).to.equal(puts)
  })
})

const tried = await smallFilesystem(1)
await tried?.remove()

requires({ 'permission to mount': tried !== undefined }).describe(
  'real processes: a full disk under a meta node',
  () => {
    let small: SmallFilesystem

    before(async () => {
      small = (await smallFilesystem(96)) as SmallFilesystem
    })

    after(async () => {
      await small?.remove()
    })

    it('rejects new metadata below the reserve, accepts deletes, and resumes when space is free', async () => {
      const directories = { m1: join(small.directory, 'one') }
      const metaFlags = ['--reserve', '64MiB']
      const cluster = await TestCluster.start({ meta: 1, storage: 0, directories, metaFlags })
      const store = await connect({ meta: cluster.meta, retryMs: 1000 })
      try {
        await store.buckets.create('full')
        await store.put('full', 'first', '')
        const ballast = await fillUntil(small.directory, 32 * MiB)
        const refused = await until('growth is refused', async () => {
          const put = store.put('full', `more-${Math.random()}`, '')
          return await put.then(
            () => undefined,
            (error: unknown) => error,
          )
        })
        expect(isStoreError(refused) && refused.code, String(refused)).to.equal('NO_SPACE')
        await store.delete('full', 'first')
        await rm(ballast)
        await until('growth is taken again', async () => {
          await store.put('full', 'second', '')
          return true
        })
      } finally {
        await store.close()
        await cluster.stop()
        await small.clear()
      }
    })

    it('a node that cannot write exits with one line, the others serve, and it catches up when space is free (scenario 80)', async () => {
      const directories = { m3: join(small.directory, 'three') }
      const metaFlags = ['--reserve', '0']
      const cluster = await TestCluster.start({ storage: 0, directories, metaFlags })
      const store = await connect({ meta: cluster.meta })
      try {
        await store.buckets.create('full')
        const ballast = await fillUntil(small.directory, 0)
        let put = 0
        await until('m3 stops', async () => {
          for (let i = 0; i < 50; i++) await store.put('full', `k${++put}`, '', { metadata: { m: 'x'.repeat(4000) } })
          return cluster.node('m3').running?.child.exitCode !== null
        })
        const ended = await cluster.ended('m3')
        expect(ended.code, ended.stderr).to.be.oneOf([1, 6])
        expect(ended.stderr).to.match(/no space|disk is full|ENOSPC/i)
        expect(ended.stderr).not.to.match(/\n\s+at /)
        await store.put('full', 'without-m3', '')
        await rm(ballast)
        cluster.startNode('m3')
        await cluster.untilReady('m3')
        await cluster.untilAgreed()
      } finally {
        await store.close()
        await cluster.stop()
        await small.clear()
      }
    })
  },
)
