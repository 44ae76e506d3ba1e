/** The combination of CRCs, against the CRCs of the whole bytes. */

import { crc32 } from 'node:zlib'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { crc64 } from 'hash-wasm'
import { crc32c } from '../../../../src/base/crc32c.ts'
import { combineCrcs, type CrcAlgorithm } from '../../../../src/core/s3/multipart/crc-combine.ts'
import { content } from '../../../support/content.ts'

const hex32 = (value: number): Promise<string> => Promise.resolve(value.toString(16).padStart(8, '0'))
const direct: Record<CrcAlgorithm, (bytes: Uint8Array) => Promise<string>> = {
  CRC32: (bytes) => hex32(crc32(bytes)),
  CRC32C: (bytes) => hex32(crc32c(bytes)),
  CRC64NVME: (bytes) => crc64(bytes, '9a6c9329ac4bc9b5'),
}

describe('combined CRCs', () => {
  for (const algorithm of ['CRC32', 'CRC32C', 'CRC64NVME'] as const) {
    it(`equal the ${algorithm} of the concatenation`, async () => {
      const lengths = fc.array(fc.oneof(fc.nat(3), fc.nat(70_000), fc.constant(65_536)), { maxLength: 5 })
      await fc.assert(
        fc.property(lengths, async (list) => {
          const parts = list.map((length, i) => content(i + 1, length))
          const pieces = []
          for (const part of parts)
            pieces.push({ crc: Buffer.from(await direct[algorithm](part), 'hex'), length: part.length })
          const combined = Buffer.from(combineCrcs(algorithm, pieces)).toString('hex')
          expect(combined).to.equal(await direct[algorithm](Buffer.concat(parts)))
        }),
        { numRuns: 40 },
      )
    })
  }
})
