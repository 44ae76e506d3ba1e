/** The console's page of one object. */

import { expect } from 'chai'
import { showObject } from '../../src/console/routes/browse.ts'
import { Input } from '../../src/console/routes/input.ts'
import type { Store } from '../../src/sdk/api/types.ts'

describe('console: the chunks of an object', () => {
  it('marks a chunk as repaired only when all its copies exist beside the lost one', async () => {
    const chunks = [2, 3].map((current) => ({
      id: String(current),
      replicas: [{ state: 'lost' }, ...Array.from({ length: current }, () => ({ state: 'current' }))],
    }))
    const store = { stat: async () => ({ chunks }), chunks: { why: async () => ({ copies: 3 }) } }
    const query = new URLSearchParams({ bucket: 'photos', key: 'cat' })
    const page = await showObject(store as unknown as Store, new Input(query), {}, { may: () => true })
    expect(page.chunks.map(({ repaired }) => repaired)).to.deep.equal([false, true])
  })
})
