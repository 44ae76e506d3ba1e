/**
 * Reclaims the payloads of dead large chunks by punching holes, without moving live data. Group heads stay, so the log
 * remains readable. Handles one extent at a time, under compaction's rate limit.
 *
 * A payload is punched under the conditions for recycling (docs/RULES.md, rule 5), plus the last one here:
 * - The index has no chunk or quarantine at its location, and a later checkpoint is durable.
 * - No reader holds the extent or is about to, after an earlier lookup.
 * - The index entries in the extent add up to its accounted live bytes. A lost index record makes a live chunk look
 *   dead; such an extent is left to the mover.
 */

import type { FoundGroup } from '../../../core/chunk/group.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { FileRange } from '../../../ports/extents.ts'
import { ExtentScanner, scanBufferBytes } from '../log/extent-walk.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import type { MoverParts, MoverPass } from './mover.ts'

/** Smaller payloads are not worth a call of the system tool. */
const punchBytesDefault = 256 * 1024
const batchRanges = 64
/** Cost of punching one range, for the rate limit. */
const rangeCostBytes = 256 * 1024
/** Lookup limit per extent. An extent with more records has few large ones. */
const recordsMax = 65_536
/** Approximate cost of one index lookup. */
const recordBytes = 256
/** How often and how long it waits for readers of the extent. */
const waits = 50
const waitMs = 20

interface Findings {
  /** Bytes that the index has in it. */
  readonly liveBytes: number
  readonly dead: readonly FileRange[]
}

export class HolePuncher {
  readonly #disk: MoverParts
  readonly #pass: MoverPass
  readonly #leastBytes: number
  #supported: boolean
  #buffer: Uint8Array | undefined

  constructor(disk: MoverParts, pass: MoverPass, leastBytes: number = punchBytesDefault) {
    this.#disk = disk
    this.#pass = pass
    this.#leastBytes = leastBytes
    this.#supported = disk.parts.table.canPunch
  }

  /** False once the filesystem has reported that it cannot punch holes. */
  get supported(): boolean {
    return this.#supported
  }

  /** Punches the dead large payloads of a held extent. Returns the bytes freed, or `later` if the extent is busy. */
  async punch(held: HeldExtent): Promise<number | 'later'> {
    const { ledger, checkpointer } = this.#disk.parts
    const extent = held.sequence
    const booked = ledger.liveBytes(extent)
    const pinned = ledger.pinnedBytes(extent)
    if (!this.#supported) return 0
    const found = await this.#scan(held)
    if (found === undefined || found.dead.length === 0) return 0
    if (!(await checkpointer.covered(this.#pass.signal))) return 'later'
    if (ledger.pinnedBytes(extent) !== pinned) return 'later'
    // A sealed extent only loses live bytes, so deletes after a scan that found them all do not matter.
    if (found.liveBytes !== booked) return ledger.liveBytes(extent) === booked ? 0 : 'later'
    return (await this.#awaitReaders(extent)) ? this.#punchRanges(extent, found.dead) : 'later'
  }

  /** Undefined if the dead payloads cannot be determined. */
  async #scan(held: HeldExtent): Promise<Findings | undefined> {
    this.#buffer ??= this.#disk.deps.extents.arena(scanBufferBytes)
    const walk = new ExtentScanner(held, this.#disk.sum, this.#buffer, 'direct')
    const dead: FileRange[] = []
    let liveBytes = 0
    let records = 0
    for await (const group of walk.groups(firstGroupOffset, held.file.size - sectorBytes)) {
      if (!(await this.#pass.allow(sectorBytes))) return undefined
      const { contents, whole } = await walk.contents(group)
      if (!whole) return undefined
      for (const { record, location } of contents) {
        if (record.kind !== 'put') continue
        if (++records > recordsMax || !(await this.#pass.allow(recordBytes))) return undefined
        const state = await this.#stateOf(record.id, held.sequence, location.payload)
        if (state === 'unknown') return undefined
        if (state === 'live') liveBytes += location.span
        else if (group.payloadBytes >= this.#leastBytes) dead.push(payloadOf(group, location.payload))
      }
    }
    return { liveBytes, dead }
  }

  async #stateOf(id: ChunkId, extent: number, payload: number): Promise<'live' | 'dead' | 'unknown'> {
    const { index } = this.#disk.parts
    const known = await index.get(id, true)
    if (known.kind === 'damaged') return 'unknown'
    if (known.kind === 'held') {
      const { location } = known.record
      if (location.extent === extent && location.payload === payload) return 'live'
    }
    return (await index.isQuarantined(id, extent, payload)) ? 'live' : 'dead'
  }

  /** Waits briefly for readers that may still use deleted chunks. Later readers find only live ones. */
  async #awaitReaders(extent: number): Promise<boolean> {
    const { deps, parts, replicas } = this.#disk
    for (let i = 0; i < waits && !this.#pass.over(); i++) {
      if (parts.table.hasSingleHolder(extent) && !replicas.hasPendingLookup) return true
      await new Promise<void>((resolve) => deps.clock.after(waitMs, resolve))
    }
    return false
  }

  async #punchRanges(extent: number, dead: readonly FileRange[]): Promise<number> {
    const { deps, parts, path } = this.#disk
    const holes = async (): Promise<number> => (await deps.extents.holesOf?.(extent)) ?? 0
    const before = await holes()
    for (let at = 0; at < dead.length; at += batchRanges) {
      const batch = dead.slice(at, at + batchRanges)
      if (!(await this.#pass.allow(batch.length * rangeCostBytes))) break
      try {
        if (await parts.table.punch(extent, batch)) continue
      } catch (error) {
        // If nothing was punched, the caller reclaims the space by moves.
        this.#pass.failed(error)
        break
      }
      this.#supported = false
      deps.log.info('the filesystem takes no parts of files back: chunks are moved instead', { disk: path })
      break
    }
    const bytes = Math.max(0, (await holes()) - before)
    parts.ledger.ranking.punch(extent, bytes)
    deps.metrics.count('holdfast_disk_punched_bytes_total', bytes)
    return bytes
  }
}

function payloadOf(group: FoundGroup, offset: number): FileRange {
  return { offset, length: group.payloadBytes }
}
