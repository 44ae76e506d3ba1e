import assert from 'node:assert/strict'
import { onStripes } from '../../../support/stripes.ts'

describe('conversion to stripes', () => {
  it(
    'converts',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 8)
      const stripes = await cluster.convert()
      assert.equal(stripes.length, 2)
      await cluster.setPolicy('off')
      await cluster.until('off', async () => (await cluster.stripes()).length === 0)
    }),
  )
})
