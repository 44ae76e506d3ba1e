/** When a source's own count speaks against its listings. */

import { expect } from 'chai'
import {
  type BucketCount,
  type Circumstances,
  EvidenceCollector,
  recentDeletes,
  totalOf,
} from '../../../src/core/migration/evidence.ts'
import { addTally, emptyTally } from '../../../src/model/replication/migration.ts'

/** For a listing of one version, written at the time 100. */
function verdictOf(count: BucketCount, given: Partial<Circumstances> = {}): string | undefined {
  const collector = new EvidenceCollector()
  const remote = { versionId: 'null', etag: '' }
  const entry = { key: 'a', versionId: 'null', isDeleteMarker: false, size: 0, s3Etag: '', modifiedMs: 100, remote }
  const tally = addTally(emptyTally, collector.add(entry))
  const circumstances = { isStopped: false, before: count, deletes: 0, ...given }
  return collector.judge(tally, { count, isMinio: false, hasLatePrefixes: false }, circumstances).count?.verdict
}

describe("the count of a migration's source", () => {
  it('excuses an exact count only while the source is written to', () => {
    const count = { unit: 'versions', counted: 3 } as const
    const before = { ...count, counted: 4 }
    expect(verdictOf(count, { deletes: 9 })).to.equal('higher')
    expect(verdictOf(count, { before })).to.equal('outdated')
    expect(verdictOf(count, { before, isStopped: true })).to.equal('higher')
  })

  it('excuses a lagging count after a later write, and at the finish only by the deletes that were seen', () => {
    const count = { unit: 'keys', counted: 3, scannedMs: 50 } as const
    expect(verdictOf({ ...count, counted: 0 })).to.equal('lower')
    expect(verdictOf({ ...count, scannedMs: 200 })).to.equal('higher')
    expect(verdictOf(count)).to.equal('outdated')
    expect(verdictOf(count, { isStopped: true, deletes: 1 })).to.equal('higher')
    expect(verdictOf(count, { isStopped: true, deletes: 2 })).to.equal('outdated')
  })

  it('forgets a delete within two hours', () => {
    const seen = recentDeletes(undefined, { endedMs: 0, tally: { ...emptyTally, removed: 5 } })
    const after = (hours: number): number =>
      totalOf(recentDeletes(seen, { endedMs: hours * 3_600_000, tally: emptyTally }))
    expect([0, 1, 2].map(after)).to.deep.equal([5, 5, 0])
  })
})
