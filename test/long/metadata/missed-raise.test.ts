/**
 * Meta nodes miss a cluster version upgrade and restart with the 0.1 binary, which cannot read it. They stay out of the
 * cluster, and the status says what to do (docs/RULES.md, rule 15).
 */

import { expect } from 'chai'
import { newestVersion } from '../../../src/model/version.ts'
import { TestCluster } from '../../support/cluster.ts'
import { cliPath, until } from '../../support/processes.ts'
import { release010 } from '../../support/released.ts'

describe('real processes: the 0.1 binary after a missed cluster version upgrade', () => {
  let cluster: TestCluster
  let oldCli: string

  before(async () => {
    oldCli = (await release010()).cli
    cluster = await TestCluster.start({ meta: 5, storage: 0, build: oldCli })
    for (const { id } of cluster.nodes) {
      await cluster.kill(id, 'SIGTERM')
      start(id, cliPath)
      await cluster.untilReady(id)
    }
    for (const id of ['m4', 'm5']) await cluster.kill(id)
    await cluster.ok(['upgrade', '--yes'])
  })

  after(async () => {
    await cluster?.stop()
  })

  function start(id: string, build: string): void {
    cluster.node(id).build = build
    cluster.startNode(id)
  }

  async function untilTold(id: string): Promise<void> {
    await until('status says what to do', async () => {
      const { codes } = await cluster.status()
      const summary = codes.find(({ code }) => code === 'META_DOWN')?.summary ?? ''
      if (summary.includes(`the binary on ${id} is too old for version ${newestVersion}: upgrade it`)) return true
      throw new Error(summary)
    })
  }

  async function upgrade(id: string): Promise<void> {
    start(id, cliPath)
    await cluster.untilReady(id)
    await until(`${id} answers`, async () => {
      const { meta } = await cluster.status()
      return meta.find((node) => node.id === id)?.reachable
    })
  }

  it('exits when the upgrade is the next entry that it receives', async () => {
    start('m4', oldCli)
    const ended = await cluster.ended('m4')
    expect(ended.stderr).to.match(/unknown tag: 23/)
    await untilTold('m4')
    await upgrade('m4')
  })

  it('is rejected, and logs why, if the membership has changed since', async () => {
    await cluster.ok(['meta', 'remove', 'm1', '--yes'])
    await cluster.ended('m1')
    start('m5', oldCli)
    await until('m5 says why', () => {
      const output = cluster.node('m5').running?.output() ?? ''
      if (/raft peer refused this node.*but m5 supports only version 1: upgrade it/.test(output)) return true
      throw new Error(output)
    })
    await untilTold('m5')
    await cluster.kill('m5')
    await upgrade('m5')
    await cluster.untilAgreed()
  })
})
