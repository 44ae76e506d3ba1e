/** Uploads that skipped part numbers, in a store that does not answer GetObjectAttributes. */

import { crc32 } from 'node:zlib'
import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { errorAnswer } from '../../../src/sim/s3/answers.ts'
import { onRig, type Rig } from './rig.ts'

const numbers = [1, 3, 7]
const parts = ['a', 'bb', 'ccc'].map(utf8)
const crc = (bytes: Uint8Array): Buffer => Buffer.from(crc32(bytes).toString(16).padStart(8, '0'), 'hex')
const checksum = `${crc(Buffer.concat(parts.map(crc))).toString('base64')}-3`

function putSparse(rig: Rig, positionOf: (number: number) => number): string {
  rig.s3.profile = (request, { plain }) => {
    const number = Number(request.query.get('partNumber') ?? 0)
    if (number === 0) return plain(request)
    if (!numbers.includes(number)) return errorAnswer(416, 'InvalidPartNumber')
    return plain({ ...request, query: new Map([...request.query, ['partNumber', String(positionOf(number))]]) })
  }
  return rig.source.put('key', parts, { headers: { 'x-amz-checksum-crc32': checksum } }).etag
}

describe('a migration of the parts 1, 3 and 7', () => {
  it(
    'finds parts that the source serves by their numbers',
    onRig(async (rig) => {
      putSparse(rig, (number) => numbers.indexOf(number) + 1)
      rig.fault = ({ query }) =>
        query.has('attributes') ? { kind: 'refuse', status: 500, code: 'InternalError' } : undefined
      expect(await rig.pass()).to.include({ copied: 1, reread: 0 })
      await rig.checkEqual()
    }),
  )

  it(
    'keeps the ETag and checksum, and reads twice, if the source confuses numbers and positions',
    onRig(async (rig) => {
      const etag = putSparse(rig, (number) => Math.min(number, 3))
      expect(await rig.pass()).to.include({ copied: 1, reread: 1 })
      const copy = await rig.store.get(rig.bucket, 'key')
      expect([copy.head.s3Etag, copy.head.checksum?.value, await copy.text()]).to.deep.equal([etag, checksum, 'abbccc'])
    }),
  )
})
