/** The S3 client lists everything once, whichever markers a store encodes, repeats or omits. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { readDocument } from '../../../src/core/s3/client/document.ts'
import { readListing } from '../../../src/core/s3/client/listing.ts'
import { S3Connection } from '../../../src/replication/s3/connection.ts'
import { type ObjectName, S3Reader } from '../../../src/replication/s3/reader.ts'
import { markerDefects, withDefect } from '../../../src/sim/migration/listings.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import { collected, s3Env } from '../../support/peers/client.ts'

const keys = ['100%', 'a b', 'a%20b', 'a%3A1', 'a%3A2', 'a+b', 'a:1', 'c\u0001\r', 'é&<']
const names = (all: readonly ObjectName[]): string[] => all.map(({ key, versionId }) => `${key} ${versionId}`)

function nextOf(root: string, markers: string, key?: string, asked?: Record<string, string>): unknown {
  const name = root === 'ListBucketResult' ? 'Contents' : 'Version'
  const fields = '<VersionId>v+1</VersionId><LastModified>2020-01-01T00:00:00Z</LastModified><Size>0</Size>'
  const entry = key === undefined ? '' : `<${name}><Key>${key}</Key>${fields}</${name}>`
  const xml = `<${root}><EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>${markers}${entry}</${root}>`
  return readListing(readDocument(utf8(xml)), asked).next
}

describe('the pagination of the S3 client', () => {
  for (const [name, defect] of Object.entries(markerDefects)) {
    it(`lists and resumes at a store with ${name}`, async () => {
      const s3 = new MemoryS3(s3Env)
      const bucket = s3.createBucket('b', 'Enabled')
      for (const key of [...keys, ...keys, ...keys]) bucket.put(key, utf8(key))
      const openHttp = withDefect(s3.openHttp, bucket, () => defect)
      const reader = new S3Reader(
        new S3Connection({ ...s3Env, openHttp }, { origin: s3.origin, credentials: s3.credentials }),
      )
      const options = { signal: new AbortController().signal, pageSize: 2 }
      const all = bucket.versions()
      const list = async (after?: string, afterVersionId?: string): Promise<string[]> =>
        names((await collected(reader.versions('b', { ...options, after, afterVersionId }))).flat())
      expect(await list()).to.deep.equal(names(all))
      expect(await list('a%3A1')).to.deep.equal(names(all.slice(12)))
      expect(await list('a%3A1', all[10]?.versionId)).to.deep.equal(names(all.slice(11)))
      expect((await collected(reader.objects('b', options))).flat().map(({ key }) => key)).to.deep.equal(keys)
    })
  }

  it("keeps MinIO's cache id, and replaces a marker that is ambiguous or does not advance", () => {
    const next = (marker: string, id: string, key?: string): unknown => {
      const markers = `<NextKeyMarker>${marker}</NextKeyMarker><NextVersionIdMarker>${id}</NextVersionIdMarker>`
      return Object.values(nextOf('ListVersionsResult', markers, key, { 'key-marker': 'a' }) ?? {})
    }
    expect(next('b+c%5Bminio_cache%3Av2%5D', '', 'b+c')).to.deep.equal(['b c[minio_cache:v2]', 'v+1'])
    expect(next('b', 'v%2B1', 'b')).to.deep.equal(['b', 'v+1'])
    expect(next('c%3A', 'other', 'b')).to.deep.equal(['b', 'v+1'])
    expect(next('a', 'other', 'b')).to.deep.equal(['b', 'v+1'])
    expect(next('c%3A', 'other')).to.deep.equal(['c%3A', 'other'])
    expect(() => next('', '')).to.throw('no entry and no NextKeyMarker')
  })

  it('continues a listing in the format of the first ListObjects', () => {
    expect(nextOf('ListBucketResult', '<Marker/>', 'a%2B')).to.deep.equal({ marker: 'a+' })
  })
})
