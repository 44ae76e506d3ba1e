/** Reads the log of a volume back: into the memory tables of a writer, or onto the layers of a reader. */

import { emptyBytes } from '../../../base/bytes.ts'
import { zeros } from '../../../core/volume/extents.ts'
import { decodeIndex } from '../../../core/volume/format.ts'
import { throwIfAborted } from '../../call/scope.ts'
import { hasCode } from '../heads.ts'
import type { Layer } from './layers.ts'
import type { LogRecord, VolumeState } from './state.ts'

const aheadRecords = 32
const aheadBytes = 16 * 1024 * 1024

export async function replayLog(state: VolumeState): Promise<void> {
  const records = [...state.log]
  const reads: Promise<Uint8Array>[] = []
  let started = 0
  let readingBytes = 0
  for (const record of records) {
    for (; started < records.length && reads.length < aheadRecords && readingBytes < aheadBytes; started++) {
      const { key, size } = records[started] as LogRecord
      const read = size === 0 ? Promise.resolve(emptyBytes) : state.reader.read({ key, size, sequence: 0 }, 0, size)
      read.catch(() => undefined) // thrown where it is awaited
      reads.push(read)
      readingBytes += size
    }
    const bytes = await (reads.shift() as Promise<Uint8Array>)
    throwIfAborted(state.signal)
    apply(state, record, bytes)
    readingBytes -= record.size
  }
  for (const region of state.buffered) region.active?.unflushed().markDurable()
}

function apply(state: VolumeState, record: LogRecord, bytes: Uint8Array): void {
  const { extents, dataStart } = decodeIndex(record.key, bytes, record.size)
  for (let index = 0; index < extents.count; index++) {
    state.split(extents.startAt(index), extents.endAt(index), (number, from, to) => {
      const region = state.region(number)
      // A newer layer has this write, and may have later ones that the record would undo.
      if ((region.layers.at(-1)?.sequence ?? 0) > record.sequence) return
      const position = extents.positionAt(index, from)
      const at = dataStart + position
      state.put(region, from, to, position === zeros ? undefined : bytes.subarray(at, at + to - from))
      record.uncovered.add(region)
    })
  }
}

/**
 * Makes each record a layer of the regions that it changes. A reader could never spill a memory table. This way it keeps
 * only indexes, which the cache bounds.
 */
export async function stackLog(state: VolumeState, onLostFlush?: (bytes: number) => void): Promise<void> {
  const located = [...state.log].map(async ({ key, size, sequence }) => {
    const layer: Layer = { key, size, sequence }
    const layout = await state.reader.load(layer).catch((error: unknown) => {
      if (onLostFlush === undefined || !(hasCode(error, 'DATA_LOST') || hasCode(error, 'CORRUPT'))) throw error
      onLostFlush(size)
    })
    const extents = layout?.extents
    const numbers = new Set<number>()
    for (let index = 0; extents !== undefined && index < extents.count; index++) {
      state.split(extents.startAt(index), extents.endAt(index), (number) => numbers.add(number))
    }
    // The volume may fail to open, and then releases only the layers of its regions.
    state.env.cache.retire(layer)
    return { layer: { key, size, sequence, span: layer.span }, numbers }
  })
  for (const { layer, numbers } of await Promise.all(located)) {
    for (const region of [...numbers].map((number) => state.region(number))) {
      if ((region.layers.at(-1)?.sequence ?? 0) < layer.sequence) region.layers = [...region.layers, layer]
    }
  }
  state.log.clear()
}
