/** The byte layout of raft log frames and state, as specified in docs/formats. */

import { expect } from 'chai'
import { fromHex, toHex } from '../../../src/base/bytes.ts'
import { crc32c } from '../../../src/base/crc32c.ts'
import { encode } from '../../../src/base/schema.ts'
import {
  putFrameHeader,
  readFrameHeader,
  sectorBytes,
  stateRecord,
  putSegmentHeader,
  readSegmentHeader,
  segmentBytesOf,
  segmentHeaderBytes,
} from '../../../src/meta/wal/frames.ts'

describe('raft log frames', () => {
  it('have the documented bytes', () => {
    const header = new Uint8Array(segmentHeaderBytes)
    const nonce = fromHex('000102030405060708090a0b0c0d0e0f') as Uint8Array
    putSegmentHeader(header, 7, nonce, 0x123 * sectorBytes)
    const fields = '4846727301000123' + '0000000000000007' + toHex(nonce)
    const sum = crc32c(fromHex(fields) as Uint8Array)
      .toString(16)
      .padStart(8, '0')
    for (const at of [0, sectorBytes]) expect(toHex(header.subarray(at, at + 36))).to.equal(fields + sum)
    const seed = crc32c(fromHex(`0000000000000007${toHex(nonce)}`) as Uint8Array)
    expect(readSegmentHeader(header, 7)).to.equal(seed)
    expect(readSegmentHeader(header, 8)).to.equal(undefined)
    expect(segmentBytesOf(header, 7)).to.equal(0x123 * sectorBytes)
    const out = new Uint8Array(3 * sectorBytes).fill(0xee)
    const frame = {
      kind: 'entries' as const,
      sequence: 9,
      synced: 8,
      previous: 0x11223344,
      hard: { term: 5, vote: 'm1' },
      commit: 257,
      watermark: 258,
      first: 259,
      last: 260,
      count: 2,
      length: 5,
      sum: 0xa1b2c3d4,
    }
    const chain = putFrameHeader(out, sectorBytes, frame, seed, 2 * sectorBytes)
    const bytes =
      '48467266' +
      '01010200' +
      '0000000000000009' +
      '0000000000000008' +
      '11223344' +
      '00002000' +
      '0000000000000005' +
      '0000000000000101' +
      '0000000000000102' +
      '0000000000000103' +
      '0000000000000104' +
      '00000002' +
      '00000005' +
      'a1b2c3d4' +
      '6d31'
    expect(chain).to.equal(crc32c(fromHex(bytes) as Uint8Array, seed))
    expect(toHex(out.subarray(sectorBytes, sectorBytes + 90))).to.equal(bytes + chain.toString(16).padStart(8, '0'))
    // The body is unchanged, the rest of its sector is zeroed, and nothing else is touched.
    expect(toHex(out.subarray(sectorBytes + 90, sectorBytes + 96))).to.equal('eeeeeeeeee00')
    expect(out[2 * sectorBytes - 1]).to.equal(0)
    expect(out[2 * sectorBytes]).to.equal(0xee)
    const read = readFrameHeader(out.subarray(sectorBytes), 0, seed, 2 * sectorBytes)
    expect(read).to.deep.include({ ...frame, body: 90, end: sectorBytes, chain })
  })

  it('a state has the documented bytes', () => {
    const one = { index: 3, term: 2, configIndex: 1, config: { members: [], outgoing: [] } }
    const state = { base: { ...one, chain: 300 }, lastChain: 5, installs: true, install: { ...one, index: 9 } }
    expect(toHex(encode(stateRecord, state))).to.equal('0302ac020100' + '05' + '01' + '09020100')
  })
})
