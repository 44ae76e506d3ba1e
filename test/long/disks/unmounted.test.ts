/**
 * An unmounted disk looks like an empty directory. The node must not adopt it as a new disk unless the operator says
 * so.
 */

import { mkdir, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { StatusNode } from '../../../src/sdk/api/admin-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content } from '../../support/disk/world.ts'
import { until } from '../../support/processes.ts'

describe('real processes: a disk that is not mounted', () => {
  let cluster: TestCluster
  let store: Store
  let puts = 0

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 3, zones: 3 })
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('disks')
    await put(6)
    await cluster.untilFull()
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  async function put(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await store.put('disks', `k${++puts}`, content(puts, 100_000))
  }

  async function nodeOf(id: string): Promise<StatusNode | undefined> {
    return (await cluster.status()).nodes.find((node) => node.id === id)
  }

  /** Starts the node once with `flags`. */
  function startWith(id: string, flags: readonly string[]): void {
    const at = cluster.nodes.findIndex((node) => node.id === id)
    const node = cluster.node(id)
    cluster.nodes[at] = { ...node, args: [...node.args, ...flags] }
    cluster.startNode(id)
  }

  it('is not adopted: on every start, the node says in one line what is missing and what to do', async () => {
    const { directory } = cluster.node('s1')
    await cluster.kill('s1', 'SIGTERM')
    await rename(directory, `${directory}.away`)
    await mkdir(directory)
    for (let time = 0; time < 2; time++) {
      cluster.startNode('s1')
      const { code, stderr } = await cluster.ended('s1')
      expect(code).to.equal(6)
      const last = stderr.trim().split('\n').at(-1)
      expect(last).to.match(/^holdfast: open disk .*s1: it is empty, but disk \d+ of node s1 is missing/)
      expect(last).to.include('--empty-disk accept')
    }
    expect((await nodeOf('s1'))?.disks).to.have.length(1)
    await rm(directory, { recursive: true })
    await rename(`${directory}.away`, directory)
    cluster.startNode('s1')
    await cluster.untilReady('s1')
    await cluster.untilFull()
  })

  it('is skipped by a node with other disks, which keep serving', async () => {
    const { directory } = cluster.node('s2')
    const [first, second] = [join(directory, 'a'), join(directory, 'b')]
    await cluster.kill('s2', 'SIGTERM')
    // Moves the disk into a subdirectory and adds a second disk. No disk is missing yet.
    await rename(directory, `${directory}.away`)
    await mkdir(directory)
    await rename(`${directory}.away`, first)
    startWith('s2', ['--disk', `${first},${second}`])
    await cluster.untilReady('s2')
    await cluster.untilFull()
    await until('both disks hold chunks', async () => {
      await put(2)
      // A node is ready without a disk that is slow to open, so the list can have one disk at first.
      return (await nodeOf('s2'))?.disks.filter((disk) => disk.chunks > 0).length === 2
    })
    await cluster.kill('s2', 'SIGTERM')
    await rename(second, `${second}.away`)
    cluster.startNode('s2')
    await cluster.untilReady('s2')
    const node = await until('it is told', async () => {
      const now = await nodeOf('s2')
      return (now?.faults.length ?? 0) > 0 ? now : undefined
    })
    expect(node.faults[0]?.path).to.equal(second)
    expect(node.faults[0]?.reason).to.match(/^it is empty, but disk \d+ of node s2 is missing/)
    await put(4)
    await cluster.kill('s2', 'SIGTERM')
    await rm(second, { recursive: true })
    await rename(`${second}.away`, second)
    cluster.startNode('s2')
    await cluster.untilReady('s2')
    await cluster.untilFull()
    expect((await nodeOf('s2'))?.faults).to.deep.equal([])
  })

  it('is replaced by an empty one with --empty-disk accept', async () => {
    const { directory } = cluster.node('s3')
    await cluster.kill('s3', 'SIGTERM')
    await rm(directory, { recursive: true })
    startWith('s3', ['--empty-disk', 'accept'])
    await cluster.untilReady('s3')
    await cluster.untilFull()
    expect(await readdir(directory)).to.include('identity')
    expect((await nodeOf('s3'))?.disks).to.have.length(2)
    for (let i = 1; i <= puts; i++) {
      const bytes = await (await store.get('disks', `k${i}`)).bytes()
      expect(Buffer.from(bytes).equals(Buffer.from(content(i, 100_000))), `k${i}`).to.equal(true)
    }
  })
})
