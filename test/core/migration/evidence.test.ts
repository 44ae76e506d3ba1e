/** When a source's own count speaks against its listings. */

import { expect } from 'chai'
import { type BucketCount, type Circumstances, EvidenceCollector } from '../../../src/core/migration/evidence.ts'
import { addTally, emptyTally } from '../../../src/model/replication/migration.ts'

/** For a listing of one version. */
function verdictOf(count: BucketCount, given: Partial<Circumstances> = {}): string | undefined {
  const collector = new EvidenceCollector()
  const remote = { versionId: 'null', etag: '' }
  const entry = { key: 'a', versionId: 'null', isDeleteMarker: false, size: 0, s3Etag: '', modifiedMs: 100, remote }
  const tally = addTally(emptyTally, collector.add(entry))
  const circumstances = { isStopped: false, before: count, ...given }
  return collector.judge(tally, { count, isMinio: false, hasLatePrefixes: false }, circumstances).count?.verdict
}

describe("the count of a migration's source", () => {
  it('excuses an exact count only while the source is written to', () => {
    const count = { unit: 'versions', counted: 3 } as const
    const before = { ...count, counted: 4 }
    expect(verdictOf(count)).to.equal('higher')
    expect(verdictOf(count, { before })).to.equal('outdated')
    expect(verdictOf(count, { before, isStopped: true })).to.equal('higher')
  })

  it('fails nothing by a count that lags', () => {
    const count = { unit: 'keys', counted: 3, lags: true } as const
    expect(verdictOf({ ...count, counted: 0 })).to.equal('lower')
    expect(verdictOf(count, { isStopped: true })).to.equal('outdated')
  })
})
