/** The console's page of one object. */

import { expect } from 'chai'
import { type BrowsedStore, lookups } from '../../src/console/browse.ts'
import type { ObjectPage } from '../../src/console/protocol.ts'

describe('console: the chunks of an object', () => {
  it('marks a chunk as repaired only when all its copies exist beside the lost one', async () => {
    const chunks = [2, 3].map((current) => ({
      id: String(current),
      replicas: [{ state: 'lost' }, ...Array.from({ length: current }, () => ({ state: 'current' }))],
    }))
    const store = { stat: async () => ({ chunks }), chunks: { stat: async () => ({ copies: 3 }) } }
    const query = new URLSearchParams({ bucket: 'photos', key: 'cat' })
    const page = (await lookups.get('/api/object')?.(store as unknown as BrowsedStore, query, {})) as ObjectPage
    expect(page.chunks.map(({ repaired }) => repaired)).to.deep.equal([false, true])
  })
})
