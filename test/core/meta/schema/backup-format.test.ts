/** The backup format: the fixed bytes of version 1, and rejection of incomplete or damaged backups. */

import { expect } from 'chai'
import { fromHex, toHex, utf8 } from '../../../../src/base/bytes.ts'
import {
  type BackupHead,
  type BackupPart,
  BackupReader,
  BackupWriter,
} from '../../../../src/core/meta/schema/backup-format.ts'
import { createXxHasher } from '../../../../src/drivers/system/hasher.ts'
import { isStoreError } from '../../../../src/model/errors.ts'

const hasher = await createXxHasher()
const sum = (bytes: Uint8Array, into: Uint8Array, at: number): void => hasher.sumInto(bytes, into, at)

const head: BackupHead = {
  clusterId: '000102030405060708090a0b0c0d0e0f',
  incarnation: 1,
  version: 2,
  index: 300,
  term: 4,
  createdMs: 1_700_000_000_000,
  node: 'm2',
  objects: 5,
  bytes: 6000,
  chunks: 7,
  members: [{ id: 'm1', addresses: ['a:1', 'b:2'] }],
}

/** The magic, then three lines per frame: kind and length, body, checksum. */
const golden = `
  48464241434b5550
  0000000030
  01000102030405060708090a0b0c0d0e0f0102ac020480d095ffbc31026d3205f02e0701026d310203613a3103623a32
  3aaac592249ef9d2
  0100000003
  616263
  0af2a776d93d595b
  0200000002
  0103
  9d6d08339d2f3a6d
`

const compact = (text: string): string => text.replaceAll(/\s/g, '')

function small(pieces: readonly Uint8Array[] = [utf8('abc'), utf8('')]): Uint8Array {
  const writer = new BackupWriter(sum)
  return Buffer.concat([writer.head(head), ...pieces.map((piece) => writer.piece(piece)), writer.end()])
}

/** Reads in portions of `step` bytes. */
function read(bytes: Uint8Array, step = bytes.length): BackupPart[] {
  const reader = new BackupReader(sum)
  const parts: BackupPart[] = []
  for (let at = 0; at < bytes.length; at += step) parts.push(...reader.push(bytes.subarray(at, at + step)))
  reader.finish()
  return parts
}

function codeOf(bytes: Uint8Array, step?: number): string {
  try {
    read(bytes, step)
    return 'whole'
  } catch (error) {
    return isStoreError(error) ? error.code : `${String(error)}`
  }
}

describe('backup format', () => {
  it('keeps the bytes of version 1', () => {
    expect(toHex(small([utf8('abc')]))).to.equal(compact(golden))
    const parts = read(fromHex(compact(golden)) as Uint8Array)
    expect(parts[0]).to.deep.equal({ kind: 'head', head })
    expect(parts.slice(1)).to.deep.equal([
      { kind: 'piece', piece: utf8('abc') },
      { kind: 'end', end: { pieces: 1, bytes: 3 } },
    ])
  })

  it('reads the same in portions of any size', () => {
    const bytes = small([new Uint8Array(300).fill(7), utf8('x')])
    for (const step of [1, 7, 64, 299]) expect(read(bytes, step)).to.deep.equal(read(bytes))
  })

  it('detects any truncation and any trailing byte', () => {
    const bytes = small()
    for (let length = 0; length < bytes.length; length++) {
      expect(codeOf(bytes.subarray(0, length)), `cut to ${length}`).to.equal('CORRUPT')
    }
    for (const extra of [1, 20, 200]) {
      expect(codeOf(Buffer.concat([bytes, new Uint8Array(extra)])), `${extra} more`).to.equal('CORRUPT')
      expect(codeOf(Buffer.concat([bytes, new Uint8Array(extra)]), 1), `${extra} more, one by one`).to.equal('CORRUPT')
    }
  })

  it('notices every flipped bit', () => {
    const bytes = small()
    for (let at = 0; at < bytes.length; at++) {
      for (let bit = 0; bit < 8; bit++) {
        const flipped = Uint8Array.from(bytes)
        flipped[at] = (flipped[at] as number) ^ (1 << bit)
        expect(codeOf(flipped), `bit ${bit} of byte ${at}`).to.equal('CORRUPT')
      }
    }
  })

  it('detects frames that are missing, duplicated, or from another backup', () => {
    const writer = new BackupWriter(sum)
    const [first, one, two, end] = [writer.head(head), writer.piece(utf8('1')), writer.piece(utf8('2')), writer.end()]
    expect(codeOf(Buffer.concat([first, one, two, end]))).to.equal('whole')
    for (const order of [
      [first, one, end],
      [first, two, one, end],
      [first, one, one, two, end],
      [one, two, end],
    ]) {
      expect(codeOf(Buffer.concat(order))).to.equal('CORRUPT')
    }
    const other = new BackupWriter(sum)
    const foreign = [other.head({ ...head, index: 301 }), other.piece(utf8('1'))]
    expect(codeOf(Buffer.concat([...foreign, two, end]))).to.equal('CORRUPT')
  })

  it('distinguishes a newer format from corruption', () => {
    const bytes = small([])
    const bodyAt = 13
    const length = Buffer.from(bytes).readUInt32BE(9)
    bytes[bodyAt] = 2
    sum(bytes.subarray(0, bodyAt + length), bytes, bodyAt + length)
    expect(codeOf(bytes)).to.equal('INCOMPATIBLE_VERSION')
  })
})
