/** The merge of two listings, against a comparison of two maps. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import type { ReplicaVersion } from '../../../src/model/replication/pairing.ts'
import { compareSites, isSameContent } from '../../../src/replication/copy/compare.ts'
import type { Comparison, Site } from '../../../src/replication/copy/types.ts'
import type { Replica } from '../../../src/sdk/api/replication/replica-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'

const options = { prefix: '', signal: new AbortController().signal }
// UTF-16 orders the last two the other way round.
const keys = ['a', 'a/b', 'é', '\uffee', '😀']

function version(key: string, sequence: number, more: Partial<ReplicaVersion> = {}): ReplicaVersion {
  const versionId = sequence.toString(16).padStart(16, '0')
  const content = { isDeleteMarker: false, size: 1, etag: 'e', s3Etag: 's', isEncrypted: false }
  return { key, versionId, sequence, updated: 0, modifiedMs: 1, ...content, ...more }
}

function siteOf(list: () => Iterable<ReplicaVersion>): Site {
  const replica: Pick<Replica, 'version' | 'versions'> = {
    async *versions() {
      yield* list()
    },
    version: async (_, name) => [...list()].find((one) => one.key === name.key && one.versionId === name.versionId),
  }
  return { bucket: 'bucket', store: { replica } as Store }
}

const history = fc.record({
  sequences: fc.subarray([6, 5, 4, 3, 2, 1]),
  nullSequence: fc.integer({ min: 0, max: 6 }),
  updatedSequence: fc.integer({ min: 0, max: 6 }),
})
const listing = fc.array(history, { minLength: keys.length, maxLength: keys.length }).map((histories) =>
  histories.flatMap(({ sequences, nullSequence, updatedSequence }, at) =>
    sequences.map((sequence) =>
      version(keys[at] ?? '', sequence, {
        ...(sequence === nullSequence && { versionId: 'null' }),
        updated: sequence === updatedSequence ? 9 : 0,
      }),
    ),
  ),
)

const nameOf = ({ key, versionId }: ReplicaVersion): string => `${key} ${versionId}`

function kindOf(source: ReplicaVersion | undefined, destination: ReplicaVersion | undefined): Comparison['kind'] {
  if (source === undefined) return 'extra'
  if (destination === undefined) return 'missing'
  if (source.sequence !== destination.sequence) return 'content'
  return source.updated === destination.updated ? 'equal' : 'attributes'
}

describe('compareSites', () => {
  it('compares each version id once, by key bytes and then by falling sequence', async () =>
    await fc.assert(
      fc.property(listing, listing, async (from, to) => {
        const found: Comparison[] = []
        const [a, b] = [siteOf(() => from), siteOf(() => to)]
        for await (const comparison of compareSites(a, b, options)) found.push(comparison)
        const expected = [...new Set([...from, ...to].map(nameOf))].map((name) => {
          const [source, destination] = [from, to].map((side) => side.find((one) => nameOf(one) === name))
          return { kind: kindOf(source, destination), ...(source && { source }), ...(destination && { destination }) }
        })
        expect(found).to.have.deep.members(expected)
        const places = found.map(({ source, destination }) => {
          const sequence = Math.max(source?.sequence ?? 0, destination?.sequence ?? 0)
          return 10 * keys.indexOf((source ?? destination).key) - sequence
        })
        expect(places).to.deep.equal(places.toSorted((one, other) => one - other))
      }),
      { numRuns: 200 },
    ))

  it('reads only one entry ahead in a key with many versions, and closes both listings when it is left', async () => {
    let [read, closed] = [0, 0]
    const site = siteOf(function* () {
      try {
        for (let sequence = 1_000_000; sequence > 0; sequence--) {
          read++
          yield version('hot', sequence)
        }
      } finally {
        closed++
      }
    })
    let compared = 0
    for await (const _ of compareSites(site, site, options)) if (++compared === 10) break
    expect({ read, closed }).to.deep.equal({ read: 22, closed: 2 })
  })

  it('compares the native etag only where a copy keeps it', () => {
    const same = (one: Partial<ReplicaVersion>, other: Partial<ReplicaVersion>): boolean =>
      isSameContent(version('a', 1, one), version('a', 1, other))
    expect(same({}, { etag: 'other' })).to.equal(false)
    expect(same({}, { etag: 'other', isEncrypted: true })).to.equal(true)
    expect(same({ parts: 2 }, { etag: 'other', parts: 2 })).to.equal(true)
    for (const other of [{ parts: 3 }, { size: 2 }, { s3Etag: 'other' }, { isDeleteMarker: true }]) {
      expect(same({ parts: 2 }, { parts: 2, ...other }), JSON.stringify(other)).to.equal(false)
    }
  })
})
