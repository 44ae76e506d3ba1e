/** The drain of a replaced disk begins before its successor is open. */

import { expect } from 'chai'
import { codeOf } from '../../../support/outcomes.ts'
import { onStripes, type StripeCluster } from '../../../support/stripes.ts'

async function drainOnlyDisk(c: StripeCluster): Promise<void> {
  await c.leadership.context.propose({ kind: 'drainDisk', disk: 1, drain: ['full'] })
  await c.sleep(100)
}

describe('a put while the only disk is being replaced', () => {
  const oneDisk = { nodes: 1, zones: 1, scrubs: false }

  it(
    'waits for the successor',
    onStripes(oneDisk, async (c) => {
      await drainOnlyDisk(c)
      const putting = codeOf(c.put('a', 1, { replicas: 1 }))
      await c.sleep(6000)
      c.addNode('z1')
      expect(await putting).to.equal('none')
    }),
  )

  it(
    'does not call the disk full if no successor comes',
    onStripes(oneDisk, async (c) => {
      await drainOnlyDisk(c)
      expect(await codeOf(c.put('a', 1, { replicas: 1 }))).to.equal('NO_PLACEMENT')
    }),
  )
})
