/** The leader reports and repairs by the placement counts what it would by a scan. */

import { expect } from 'chai'
import { onStripes } from '../../../support/stripes.ts'
import { chunksOf, healthy, machinesOf } from '../repair/spread/steps.ts'
import { crash, pause } from '../repair/stripes/steps.ts'
import { counted, expectRight, putSmall, restartMeta } from './kit.ts'

describe('summaries: the leader', () => {
  it(
    'reports the chunks of a node that is down without listing them, and repairs them once a target exists',
    onStripes(counted('abc', 2000), async (c) => {
      await putSmall(c, 'a', 12)
      await crash(c, 's3')
      const [chunk = 0] = await chunksOf(c)
      expect(c.leadership.repair.placeOf(chunk)?.at).to.equal('waiting')
      await restartMeta(c)
      await c.until('no target', () => c.leadership.repair.hasNoTarget(chunk))
      expect(c.leadership.repair.queue.size).to.equal(0)
      // A chunk that is also queued counts once.
      c.leadership.repair.changed(chunk)
      await c.sleep(100)
      expect(c.leadership.repair.queue.size).to.equal(1)
      expect((await c.store.admin.status()).chunks).to.include({ total: 12, degraded: 12, lost: 0 })
      c.addNode('z1', 'd')
      await c.until('repaired', () => c.leadership.repair.short === 0)
      for (const one of await chunksOf(c)) expect(machinesOf(c, one)).to.equal('abd')
      c.node('s3').start()
      await c.until('trimmed', async () => (await chunksOf(c)).every((one) => c.holders(one).length === 3))
      await expectRight(c)
    }),
  )

  it(
    'starts the repair when its delay and a pause have ended',
    onStripes(counted('abcd', 1000), async (c) => {
      await putSmall(c, 'a', 12)
      await pause(c)
      await crash(c, 's3')
      await c.sleep(2000)
      const { repair } = c.leadership
      expect([repair.queue.size, repair.short > 0]).to.deep.equal([0, true])
      await c.store.admin.repair.resume()
      await c.until('repaired', () => repair.short === 0)
      for (const one of await chunksOf(c)) expect(machinesOf(c, one)).to.equal('abd')
    }),
  )

  it(
    'goes on by scans while the counts are built again',
    onStripes(counted('abc'), async (c) => {
      await putSmall(c, 'a', 12)
      await crash(c, 's3')
      const { context, repair, summaries } = c.leadership
      const propose = context.propose.bind(context)
      context.propose = async (command) => {
        if (command.kind === 'buildSummaries') await c.sleep(3000)
        return propose(command)
      }
      await summaries.rebuild('a test')
      await c.sleep(1000)
      expect([repair.queue.size, repair.short]).to.deep.equal([12, 12])
      expect((await c.store.admin.status()).work?.[0]).to.include({ work: 'chunk count', total: 12 })
      await c.until('built', () => summaries.areUsed)
      c.node('s3').start()
      await healthy(c)
      await expectRight(c)
    }),
  )

  it(
    'ends the scan for lost chunks when their node is back',
    onStripes(counted('abc'), async (c) => {
      await putSmall(c, 'a', 12)
      const { queries } = c.leadership.context
      const scanDisk = queries.scanDisk.bind(queries)
      let entries = 0
      queries.scanDisk = async function* (...range) {
        for await (const entry of scanDisk(...range)) {
          if (entries++ === 0) await c.sleep(10_000)
          yield entry
        }
      }
      await crash(c, 's1', 's2', 's3')
      await c.until('a scan has begun', () => entries > 0)
      for (const node of c.storages) node.start()
      await c.sleep(10_000)
      await healthy(c)
      expect(entries).to.be.below(12)
    }),
  )

  it(
    'finds the impact of a node as a scan does, and checks a removal against the records',
    onStripes(counted('abc'), async (c) => {
      await c.put('coded', 8)
      await c.convert('4+2')
      await putSmall(c, 'a', 6)
      await c.put('two', 0.1, { replicas: 2 })
      await healthy(c)
      const { nodeAdmin, topology, summaries } = c.leadership
      const nodes = [...topology.nodes.values()].filter(({ id }) => id === 's1')
      for (const down of [[], ['s2']]) {
        await crash(c, ...down)
        const { chunks, members, lost, lastCopy } = await nodeAdmin.impact(nodes, 'remove')
        expect(members).to.equal(4)
        expect(await nodeAdmin.impact(nodes, 'show')).to.include({ chunks, members, lost, lastCopy })
      }
      await expectRight(c)
      summaries.counts = async () => ({ chunks: [], replicas: [], stripes: [] })
      expect(await nodeAdmin.impact(nodes, 'show')).to.include({ lost: 0 })
      expect((await nodeAdmin.impact(nodes, 'remove')).lost).to.be.at.least(4)
    }),
  )
})
