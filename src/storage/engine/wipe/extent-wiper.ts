/**
 * Removes the dead bytes of one extent. They are overwritten in place, which needs no free space and moves no live data.
 *
 * A payload is overwritten under the conditions for punching a hole (../space/hole-puncher.ts). If damage hides which
 * bytes are dead, the live chunks are moved and the file is removed instead.
 */

import { brokenAssertionIn } from '../../../base/assert.ts'
import { sectorBytes } from '../../../core/chunk/position.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { isUnreadable } from '../recovery/read-errors.ts'
import { Mover, type MoverParts } from '../space/mover.ts'
import { findDeadRanges, groupsEndOf, type WipeWork } from './dead-ranges.ts'
import { isZero, readSectors, windowBytes, zeroRanges } from './zero-ranges.ts'

export interface WipePass extends WipeWork {
  readonly signal: AbortSignal
  /** Polls for at most `limitMs`, and returns the last result. Throws if the work must stop. */
  until(holds: () => boolean, limitMs: number): Promise<boolean>
}

/** A delete during a scan makes its sum differ from the accounting. After this many, the extent counts as damaged. */
const scansMax = 4
const lookupsMs = 5000
const readersMs = 10 * 60_000
const stepMs = 30_000

function isReadError(error: unknown): boolean {
  return isUnreadable(error) && (isStoreError(error) ? error.code === 'IO' : !brokenAssertionIn(error))
}

export class ExtentWiper {
  readonly #disk: MoverParts
  readonly #pass: WipePass
  readonly #extent: number

  constructor(disk: MoverParts, pass: WipePass, extent: number) {
    this.#disk = disk
    this.#pass = pass
    this.#extent = extent
  }

  /** For a sealed extent that stays, returns its live bytes: it has no dead byte while that figure is unchanged. */
  async run(): Promise<number | undefined> {
    const { table } = this.#disk.parts
    const extent = this.#extent
    const held = await table.hold(extent)
    try {
      const done = held && (await this.#overwrite(held))
      if (done !== undefined) return done.isSealed ? done.liveBytes : undefined
      if (held !== undefined && !table.isRetired(extent)) await this.#empty(held)
    } finally {
      held?.release()
    }
    if (await this.#pass.until(() => !table.has(extent), readersMs)) return undefined
    throw new StoreError('TIMEOUT', `extent ${extent} is empty, but its file has not been removed`)
  }

  get #isSealed(): boolean {
    return this.#disk.parts.checkpointer.position.extent > this.#extent
  }

  /** Undefined if the extent is damaged, or has been retired meanwhile. */
  async #overwrite(held: HeldExtent): Promise<{ liveBytes: number; isSealed: boolean } | undefined> {
    const { ledger, checkpointer, table } = this.#disk.parts
    const retired = new StoreError('NOT_FOUND', `extent ${this.#extent} is retired`)
    // Writers may be waiting for the space of a retired extent.
    const pace = (bytes: number): Promise<void> =>
      table.isRetired(this.#extent) ? Promise.reject(retired) : this.#pass.pace(bytes)
    const work = { buffer: this.#pass.buffer, pace }
    try {
      if (!this.#isSealed && (await this.#hasOldBytesAhead(held))) await this.#seal()
      for (let scan = 0; scan < scansMax; scan++) {
        const [isSealed, liveBytes] = [this.#isSealed, ledger.liveBytes(this.#extent)]
        const until = isSealed ? groupsEndOf(held) : checkpointer.position.offset
        const dead = await findDeadRanges(this.#disk, held, until, work)
        if (dead === undefined) return undefined
        // A lost index record makes a live chunk look dead.
        if (dead.liveBytes !== liveBytes) continue
        if (await zeroRanges(held.file, dead, work, () => this.#awaitUnused())) await this.#sync(held)
        return { liveBytes, isSealed }
      }
    } catch (error) {
      if (error !== retired && (this.#pass.signal.aborted || !isReadError(error))) throw error
    }
    return undefined
  }

  async #sync({ file }: HeldExtent): Promise<void> {
    try {
      await file.sync()
    } catch (error) {
      throw this.#disk.gate.stop('syncing', error)
    }
  }

  /** Only the log may write beyond its end, so it must leave an extent that has old bytes there. */
  async #hasOldBytesAhead(held: HeldExtent): Promise<boolean> {
    const { log, checkpointer } = this.#disk.parts
    const { extent, offset } = checkpointer.position
    if (extent !== this.#extent) return true
    const end = groupsEndOf(held)
    for (let start = offset; start < end; start += windowBytes) {
      const bytes = this.#pass.buffer.subarray(0, Math.min(windowBytes, end - start))
      await this.#pass.pace(bytes.length)
      await readSectors(held.file, bytes, start)
      const { tail } = log
      if (tail?.extent !== extent) return true
      for (let at = Math.max(0, tail.offset - start); at < bytes.length; at += sectorBytes)
        if (!isZero(bytes.subarray(at, at + sectorBytes))) return true
    }
    return false
  }

  async #seal(): Promise<void> {
    const { log } = this.#disk.parts
    if ((log.tail?.extent ?? 0) <= this.#extent) log.requestRoll()
    if (await this.#pass.until(() => this.#isSealed, stepMs)) return
    throw new StoreError('NO_SPACE', 'there is no room for another extent: free some space on its filesystem')
  }

  /** Waits until neither a replay nor a reader can need what the scan has found dead. */
  async #awaitUnused(): Promise<void> {
    const { parts, replicas } = this.#disk
    await parts.checkpointer.covered(this.#pass.signal)
    // A busy disk may always have a lookup, but none from before the scan for this long.
    await this.#pass.until(() => !replicas.hasPendingLookup, lookupsMs)
    const holders = parts.table.watchHolders(this.#extent)
    const isUnread = (): boolean => holders() <= (parts.log.tail?.extent === this.#extent ? 2 : 1)
    if (await this.#pass.until(isUnread, readersMs)) return
    throw new StoreError('TIMEOUT', `a read of extent ${this.#extent} does not end`)
  }

  async #empty(held: HeldExtent): Promise<void> {
    const { ledger, checkpointer } = this.#disk.parts
    const { signal } = this.#pass
    const extent = this.#extent
    if (!this.#isSealed) await this.#seal()
    const errors: unknown[] = []
    const mover = new Mover(this.#disk, {
      signal,
      over: () => signal.aborted,
      allow: (bytes) => this.#pass.pace(bytes).then(() => true),
      moved: () => undefined,
      failed: (error) => void errors.splice(0, 1, error),
    })
    const isWalked = await mover.walk(held)
    if (ledger.liveBytes(extent) > ledger.pinnedBytes(extent)) await mover.search(held)
    if (isWalked && ledger.isEmpty(extent)) return checkpointer.settled(extent)
    // An intact extent gets here too, if deletes disturbed each of its scans. A lack of space is then no damage.
    if (isStoreError(errors[0]) && errors[0].code === 'NO_SPACE') throw errors[0]
    const cause = ledger.pinnedBytes(extent) > 0 ? 'it has a quarantined replica' : 'the index needs a rebuild'
    throw new StoreError('CORRUPT', `extent ${extent} is damaged and cannot be emptied, because ${cause}`)
  }
}
