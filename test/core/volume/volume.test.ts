/** Compares extents, memory tables and merges with arrays of one entry a byte, and checks the stored formats. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { cover, type ExtentList, overlay, zeros } from '../../../src/core/volume/extents.ts'
import { decodeIndex, encodeIndex, type Layout, LayoutBuilder } from '../../../src/core/volume/format.ts'
import { parseDataKey, volumeKeys } from '../../../src/core/volume/keys.ts'
import { MemoryTable, type TableExtent } from '../../../src/core/volume/memory-table.ts'
import { layerUses, liveExtents, planCleaning } from '../../../src/core/volume/cleaning.ts'
import { mergeLayersMax, planMerge, smallLayerRun } from '../../../src/core/volume/merge-policy.ts'
import { parseFence, parseHead } from '../../../src/core/volume/records.ts'
import { StoreError } from '../../../src/model/errors.ts'

const part = fc.record({ gap: fc.nat(6), length: fc.integer({ min: 1, max: 9 }), isData: fc.boolean() })
type Part = typeof part extends fc.Arbitrary<infer T> ? T : never
const parts = fc.array(part, { maxLength: 8 })
const space = 8 * 15

function build(list: readonly Part[], scale = 1, start = 0): Layout {
  const builder = new LayoutBuilder(list.length)
  let end = start
  for (const { gap, length, isData } of list) {
    builder.add(end + gap * scale, length * scale, isData)
    end += (gap + length) * scale
  }
  return builder.finish()
}

const extentLists = fc.array(
  parts.map((list) => build(list).extents),
  { maxLength: 7 },
)

function rowsOf(list: ExtentList): [start: number, end: number, position: number][] {
  return Array.from({ length: list.count }, (_, i) => [list.startAt(i), list.endAt(i), list.positionAt(i)])
}

type Byte = { readonly source: number; readonly position: number } | undefined

/** Paints the lists over each other, byte by byte. */
function paint(lists: readonly ExtentList[]): Byte[] {
  const bytes = Array.from<Byte>({ length: space })
  for (const [source, list] of lists.entries()) {
    for (const [index, [start, end, first]] of rowsOf(list).entries()) {
      for (let at = start; at < end; at++) {
        bytes[at] = { source: source + list.sourceAt(index), position: first === zeros ? zeros : first + at - start }
      }
    }
  }
  return bytes
}

function expectSorted(rows: readonly (readonly number[])[]): void {
  const bounds = rows.flatMap((row) => row.slice(0, 2))
  expect(bounds).to.deep.equal(bounds.toSorted((a, b) => a - b))
  expect(rows.filter(([start, end]) => start === end)).to.deep.equal([])
}

describe('volume extents', () => {
  it('overlay shows each byte from the newest list that has it', async () => {
    await fc.assert(
      fc.property(extentLists, (lists) => {
        expect(paint([overlay(lists)])).to.deep.equal(paint(lists))
        expectSorted(rowsOf(overlay(lists)))
      }),
    )
  })

  it('cover reports each wanted byte once, as found or as left', async () => {
    await fc.assert(
      fc.property(parts, parts, (stored, asked) => {
        const [list, wanted] = [build(stored).extents, build(asked).extents]
        const seen = Array.from({ length: space }, () => '')
        const mark = (from: number, to: number, text: string): void => {
          for (let at = from; at < to; at++) seen[at] += text
        }
        const gaps = rowsOf(wanted).flatMap(([start, end]) => [start, end])
        const left = cover(list, gaps, (index, from, to) => mark(from, to, `extent ${index}`))
        for (let gap = 0; gap < left.length; gap += 2) mark(left[gap] as number, left[gap + 1] as number, 'left')
        const expected = paint([wanted]).map((isWanted, at) => {
          const index = rowsOf(list).findIndex(([start, end]) => start <= at && at < end)
          if (isWanted === undefined) return ''
          return index < 0 ? 'left' : `extent ${index}`
        })
        expect(seen).to.deep.equal(expected)
      }),
    )
  })
})

describe('a volume memory table', () => {
  /** -1 where it has nothing. */
  function contentOf(extents: readonly TableExtent[]): Int16Array {
    const content = new Int16Array(50).fill(-1)
    for (const { start, end, bytes } of extents) content.set(bytes ?? new Uint8Array(end - start), start)
    return content
  }

  it('holds the last write of each byte, and gives a flush what no completed flush has taken', async () => {
    const write = fc.tuple(fc.nat(30), fc.uint8Array({ minLength: 1, maxLength: 20 }), fc.boolean())
    await fc.assert(
      fc.property(fc.array(fc.oneof(write, write, fc.constantFrom('begin', 'end')), { size: 'medium' }), (steps) => {
        const table = new MemoryTable()
        const all: TableExtent[] = []
        let flush = { count: 0, taken: table.unflushed() }
        let durable = 0
        for (const step of steps) {
          if (step === 'begin') flush = { count: all.length, taken: table.unflushed() }
          else if (step === 'end') {
            flush.taken.markDurable()
            durable = flush.count
          } else {
            const [start, bytes, isTrim] = step
            const extent = { start, end: start + bytes.length, bytes: isTrim ? undefined : bytes, write: 0 }
            table.put(start, extent.end, extent.bytes)
            all.push(extent)
          }
        }
        expect(contentOf(table.extents)).to.deep.equal(contentOf(all))
        expect(contentOf(table.unflushed().extents)).to.deep.equal(contentOf(all.slice(durable)))
        expect(table.dirtyBytes > 0).to.equal(durable < all.length)
        expectSorted(table.extents.map(({ start, end }) => [start, end]))
      }),
    )
  })
})

describe('a volume merge', () => {
  it('keeps visible data, and drops zeros only at the bottom', async () => {
    await fc.assert(
      fc.property(extentLists, fc.boolean(), (lists, includesOldest) => {
        const plan = planMerge(lists, includesOldest)
        const kindOf = (byte: Byte): string | undefined => byte && (byte.position === zeros ? 'zero' : 'data')
        const visible = paint(lists)
        const expected = visible.map(kindOf).map((kind) => (includesOldest && kind === 'zero' ? undefined : kind))
        expect(paint([plan.layout.extents]).map(kindOf)).to.deep.equal(expected)
      }),
    )
  })

  it('of any set of layers changes no byte, and is no larger than measured', async () => {
    await fc.assert(
      fc.property(extentLists, fc.nat(), (lists, mask) => {
        const chosen = [...lists.keys()].filter((index) => (mask >> index) % 2 === 1)
        const live = liveExtents(lists, new MemoryTable())
        const { visible, layout } = planCleaning(live, new Set(chosen), Number.POSITIVE_INFINITY)
        const after = lists.flatMap((list, at) => (at === chosen.at(-1) ? visible : chosen.includes(at) ? [] : list))
        const positionOf = (byte: Byte): number => byte?.position ?? zeros
        expect(paint(after).map(positionOf)).to.deep.equal(paint(lists).map(positionOf))
        const uses = layerUses(live).filter((_, at) => chosen.includes(at))
        expect(layout.size).to.be.at.most(uses.reduce((sum, { liveBytes }) => sum + liveBytes, 0))
      }),
    )
  })

  it('fits in one commit', async () => {
    const sizes = fc.array(fc.constantFrom(0, 10, 100, 1000, 4096, 9999), { maxLength: 150, size: 'max' })
    await fc.assert(
      fc.property(sizes, (list) => {
        const run = smallLayerRun(list, 4096)
        if (run !== undefined) expect(list.slice(run.from, run.to).length).to.be.within(8, mergeLayersMax)
      }),
    )
  })
})

describe('the stored formats of a volume', () => {
  const isCorrupt = (work: () => unknown): void =>
    void expect(work).to.throw(StoreError).with.property('code', 'CORRUPT')

  it('decode an index to what was encoded', async () => {
    await fc.assert(
      fc.property(parts, fc.constantFrom(1, 5000), fc.constantFrom(0, 2 ** 46), (list, scale, start) => {
        const layout = build(list, scale, start)
        const { extents, dataStart } = decodeIndex('key', encodeIndex(layout), layout.size)
        expect([rowsOf(extents), dataStart]).to.deep.equal([rowsOf(layout.extents), layout.dataStart])
      }),
    )
  })

  it('keep the bytes of an index', () => {
    const layout = build([
      { gap: 1, length: 2, isData: true },
      { gap: 0, length: 4, isData: false },
    ])
    const hex = ['484656310000000200000024', '000000000000000100000002', '000000000000000380000004']
    expect(Buffer.from(encodeIndex(layout)).toString('hex')).to.equal(hex.join(''))
  })

  it('refuse an object of another size, and decode a damaged index only to extents within the object', async () => {
    const damage = fc.tuple(fc.nat(), fc.integer({ min: 1, max: 255 }))
    await fc.assert(
      fc.property(fc.array(part, { minLength: 1 }), damage, (list, [place, bits]) => {
        const layout = build(list)
        const bytes = encodeIndex(layout)
        for (const size of [5, layout.size - 1, layout.size + 1]) {
          isCorrupt(() => decodeIndex('key', bytes.subarray(0, size), size))
        }
        bytes[place % bytes.length] = (bytes[place % bytes.length] as number) ^ bits
        let decoded: Layout
        try {
          decoded = decodeIndex('key', bytes, layout.size)
        } catch (error) {
          expect(error).to.have.property('code', 'CORRUPT')
          return
        }
        const rows = rowsOf(decoded.extents)
        expectSorted(rows)
        const dataBytes = rows.reduce((sum, [start, end, position]) => sum + (position === zeros ? 0 : end - start), 0)
        expect(decoded.dataStart + dataBytes).to.equal(layout.size)
      }),
      { numRuns: 300 },
    )
  })

  it('parse the keys that a volume writes, and refuse others', () => {
    for (const region of [undefined, 0, 65_535]) {
      const name = { region, sequence: 2 ** 40 }
      expect(parseDataKey(volumeKeys.data('v@s', name, '0f'))).to.deep.equal(name)
    }
    for (const key of ['v/head', 'v/data/x/1-0f', 'v/data/0/-0f', 'v/data/0/1-0f/x']) isCorrupt(() => parseDataKey(key))
  })

  it('refuse malformed records, and tell them from a newer format', () => {
    for (const text of ['', 'null', '[]', '{}', '{"commits":1,"objects":-1,"bytes":0}']) {
      isCorrupt(() => parseHead('key', text))
      isCorrupt(() => parseFence('key', text))
    }
    expect(() => parseHead('key', '{"format":2}')).to.throw(StoreError, 'newer format')
  })
})
