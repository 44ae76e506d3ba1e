/** A migration of encrypted versions, whose ETag proves nothing, with the checksums that their source states. */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { expect } from 'chai'
import { failureOf, onRig } from './rig.ts'

const parts = [Buffer.alloc(600_000, 1), Buffer.alloc(7, 2)]
const whole = Buffer.concat(parts)
const crc = (bytes: Buffer): Buffer => Buffer.from(crc32(bytes).toString(16).padStart(8, '0'), 'hex')
const sha = (bytes: Buffer): Buffer => createHash('sha256').update(bytes).digest()
const composite = (sum: typeof crc): Buffer => sum(Buffer.concat(parts.map(sum)))

const versions = {
  small: [parts[1]!, 'crc32', crc(parts[1]!), ''],
  large: [whole, 'sha256', sha(whole), ''],
  'parts-whole': [parts, 'crc32', crc(whole), ''],
  'parts-composite': [parts, 'sha256', composite(sha), '-2'],
  'parts-unmarked': [parts, 'crc32', composite(crc), ''],
} as const

describe('a migration of versions with checksums', () => {
  it(
    'parks and names each whose bytes contradict its checksum, and copies the others',
    onRig(async (rig) => {
      for (const [kind, [content, algorithm, sum, suffix]] of Object.entries(versions)) {
        for (const [state, stated] of Object.entries({ good: sum, bad: Buffer.from(sum.map((byte) => byte ^ 1)) })) {
          const checksum = { [`x-amz-checksum-${algorithm}`]: stated.toString('base64') + suffix }
          const etag = 'f'.repeat(32) + (Array.isArray(content) ? '-2' : '')
          rig.source.put(`${state}-${kind}`, content, {
            etag,
            headers: { 'x-amz-server-side-encryption': 'AES256', ...checksum },
          })
        }
      }
      expect(await rig.pass()).to.include({ copied: 5, parked: 5 })
      for (const line of (await rig.parked()).split('\n'))
        expect(line).to.match(/^bad-.*contradict its (CRC32|SHA256) checksum/)
      expect(await failureOf(rig.finish())).to.include('--skip-parked')
    }),
  )
})
