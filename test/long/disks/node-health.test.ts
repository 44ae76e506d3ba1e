/** The health command of a storage node. Its verdict is shown and affects placement, but never costs a replica. */

import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content } from '../../support/content.ts'
import { until } from '../../support/processes.ts'

const command = '[ ! -e "${SICK:-/nowhere/sick}" ] || { echo starting; echo fan 3 stands still; exit 1; }'

describe('real processes: a health command', () => {
  let cluster: TestCluster
  let store: Store
  let puts = 0

  before(async () => {
    const storageFlags = ['--health-command', command, '--health-interval', '1s']
    cluster = await TestCluster.start({ meta: 1, storage: 4, storageFlags })
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('health')
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  /** The nodes that receive replicas of ten new objects. */
  async function holders(): Promise<Set<string>> {
    const nodes = new Set<string>()
    for (let i = 0; i < 10; i++) {
      const key = `k${++puts}`
      await store.put('health', key, content(puts, 100_000), { write: 'all' })
      for (const { replicas } of (await store.stat('health', key)).chunks)
        for (const { node } of replicas) nodes.add(node)
    }
    return nodes
  }

  it('keeps new chunks off a suspect node, shows the reason, and uses the node again when it recovers', async () => {
    const sick = join(cluster.directory, 'sick')
    await cluster.kill('s1', 'SIGTERM')
    cluster.node('s1').env = { SICK: sick }
    cluster.startNode('s1')
    await cluster.untilUp()
    await until('s1 gets new chunks', async () => (await holders()).has('s1'))
    await writeFile(sick, '')
    await until('the finding in status', async () => {
      const { codes } = await cluster.status()
      return codes.some(({ code, summary }) => code === 'NODE_SUSPECT' && summary.includes('s1: fan 3 stands still'))
    })
    // A client caches placements for two seconds. While it avoids a slow node, the suspect one is the last resort.
    await until('only the others get new chunks', async () => {
      for (let round = 0; round < 2; round++) expect([...(await holders())].sort()).to.deep.equal(['s2', 's3', 's4'])
      return true
    })
    const { nodes, chunks } = await cluster.status()
    expect(nodes.find(({ id }) => id === 's1')).to.include({
      health: 'up',
      reason: 'health command: suspect: fan 3 stands still',
    })
    expect(chunks.full).to.equal(chunks.total)
    await rm(sick)
    await until('s1 gets new chunks again', async () => (await holders()).has('s1'))
  })
})
