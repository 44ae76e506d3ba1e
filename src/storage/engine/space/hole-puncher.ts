/**
 * Gives the payloads of dead large chunks back to the filesystem where they lie: the space comes back, and nothing that is of
 * use has to be moved for it. Heads of groups stay, so the log can be read as before.
 *
 * A payload goes under the conditions under which an extent is recycled (docs/RULES.md, rule 5), and one more:
 * - the index holds nothing and keeps no quarantine at its place, and a checkpoint made after that was seen is durable;
 * - nobody holds the extent, nor is about to with a place that it looked up before;
 * - what the index has in the extent adds up to its books: an index that lost a record to damage has a chunk that is of use
 *   look dead. Then nothing is given back, and the extent is the mover's.
 * Bounded: one extent at a time, `batchRanges` of it with one call, paced like moves.
 */

import type { FoundGroup } from '../../../core/chunk/group.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { FileRange } from '../../../ports/extents.ts'
import { ExtentWalk, walkBufferBytes } from '../log/extent-walk.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import type { MoverParts, MoverPass } from './mover.ts'

/** Less is not worth a call of the system's tool, and is moved. */
const punchBytesDefault = 256 * 1024
const batchRanges = 64
/** What a call for one range counts as in bytes read or written. */
const rangeCostBytes = 1024 * 1024
/** Records looked up in one extent: one with more of them has little that is large. */
const recordsMax = 65_536
/** About what reading one record of the index costs. */
const recordBytes = 256
/** How often and how long it waits for readers of the extent. */
const waits = 50
const waitMs = 20

/** What an extent holds, by its own heads and the index. */
interface Findings {
  /** Bytes that the index has in it. */
  readonly liveBytes: number
  readonly dead: readonly FileRange[]
}

export class Puncher {
  readonly #disk: MoverParts
  readonly #pass: MoverPass
  readonly #leastBytes: number
  #able: boolean
  #buffer: Uint8Array | undefined

  constructor(disk: MoverParts, pass: MoverPass, leastBytes: number = punchBytesDefault) {
    this.#disk = disk
    this.#pass = pass
    this.#leastBytes = leastBytes
    this.#able = disk.parts.table.canPunch
  }

  /** False once the filesystem has said that it has no such thing. */
  get able(): boolean {
    return this.#able
  }

  /**
   * Gives back what is dead and large in the extent, which the caller holds. Resolves to the bytes that came back; `later`:
   * somebody deletes from it or reads it just now.
   */
  async punch(held: HeldExtent): Promise<number | 'later'> {
    const { ledger, checkpointer } = this.#disk.parts
    const extent = held.sequence
    const booked = ledger.liveBytes(extent)
    const pinned = ledger.pinnedBytes(extent)
    if (!this.#able) return 0
    const found = await this.#look(held)
    if (found === undefined || found.dead.length === 0) return 0
    if (!(await checkpointer.covered(this.#pass.signal))) return 'later'
    if (ledger.liveBytes(extent) !== booked || ledger.pinnedBytes(extent) !== pinned) return 'later'
    if (found.liveBytes !== booked) return 0
    return (await this.#isLeft(extent)) ? this.#giveBack(extent, found.dead) : 'later'
  }

  /** Undefined when it cannot be told what is dead. */
  async #look(held: HeldExtent): Promise<Findings | undefined> {
    this.#buffer ??= this.#disk.deps.extents.arena(walkBufferBytes)
    const walk = new ExtentWalk(held, this.#disk.sum, this.#buffer, true)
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

  /** Waits a moment for those who may still read what was deleted. Whoever comes later finds only what is of use. */
  async #isLeft(extent: number): Promise<boolean> {
    const { deps, parts, replicas } = this.#disk
    for (let i = 0; i < waits && !this.#pass.over(); i++) {
      if (parts.table.isAlone(extent) && !replicas.isLooking) return true
      await new Promise<void>((resolve) => deps.clock.after(waitMs, resolve))
    }
    return false
  }

  async #giveBack(extent: number, dead: readonly FileRange[]): Promise<number> {
    const { deps, parts, path } = this.#disk
    const holes = async (): Promise<number> => (await deps.extents.holesOf?.(extent)) ?? 0
    const before = await holes()
    for (let at = 0; at < dead.length; at += batchRanges) {
      const batch = dead.slice(at, at + batchRanges)
      if (!(await this.#pass.allow(batch.length * rangeCostBytes))) break
      try {
        if (await parts.table.punch(extent, batch)) continue
      } catch (error) {
        // The space has to come back all the same: by moves, when nothing did in this way.
        this.#pass.failed(error)
        break
      }
      this.#able = false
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
