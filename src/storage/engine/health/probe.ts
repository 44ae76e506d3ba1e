/**
 * The probe of a disk: every so often it writes a few bytes by the direct path, syncs them, reads them back and compares.
 *
 * It finds a disk that is broken while nobody uses it, gives a figure of its speed that compares with its peers', and notices
 * when the directory is no longer the disk's (unmounted, unplugged, replaced), or extents were removed, although open files
 * still work. What fails or hangs in it is judged like any other I/O; here is only what no single I/O shows: bytes that came
 * back wrong, and an identity that is gone. A full filesystem is no finding. A read-only disk is only asked for its identity;
 * the scrub reads it.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { sectorBytes } from '../../../core/chunk/position.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { ExtentFile } from '../../../ports/extents.ts'
import { tendBallast } from '../space/ballast.ts'
import type { ExtentTable } from '../log/extent-table.ts'
import { readIdentity } from '../recovery/identity-file.ts'
import type { OpenDisk } from '../parts.ts'

export interface ProbeParts extends Pick<OpenDisk, 'path' | 'deps' | 'gate' | 'sum' | 'work'> {
  readonly diskId: string
  readonly table: ExtentTable
  readonly everyMs: number
  /** Of the disk; a part of it is the ballast, which is looked after here. */
  readonly reserveBytes: number
  /** Called with each probe of a disk that takes writes: what else has to be looked after on a disk that nobody uses. */
  onRun(): void
}

export class Probe {
  readonly #parts: ProbeParts
  readonly #written: Uint8Array
  readonly #read: Uint8Array
  #timer: Timer | undefined
  #stopped = false

  constructor(parts: ProbeParts) {
    this.#parts = parts
    this.#written = parts.deps.extents.arena(sectorBytes)
    this.#read = parts.deps.extents.arena(sectorBytes)
    this.#arm()
  }

  #arm(): void {
    if (this.#stopped || this.#parts.gate.failure !== undefined) return
    this.#timer = this.#parts.deps.clock.after(this.#parts.everyMs, () => {
      this.#timer = undefined
      this.run()
        .catch((error: unknown) => this.#couldNot(error))
        .finally(() => this.#arm())
    })
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  /** What failed was an I/O, and judged as one. */
  #couldNot(error: unknown): void {
    const { deps, gate, path } = this.#parts
    if (gate.closing || (isStoreError(error) && error.code === 'NO_SPACE')) return
    deps.log.warn('the probe of a disk did not work', { disk: path, reason: String(error) })
  }

  /** One probe; `close` waits for it. */
  async run(): Promise<void> {
    const { deps, gate, work, reserveBytes } = this.#parts
    if (gate.failure !== undefined || gate.closing) return
    await work.run(async () => {
      await this.#checkIdentity()
      if (gate.refusal !== undefined) return
      await this.#checkExtents()
      if (gate.refusal !== undefined) return
      // First: the write of the probe may need the room too.
      await tendBallast(deps.extents, reserveBytes)
      this.#parts.onRun()
      const file = await deps.extents.openProbe?.()
      if (file === undefined) return
      try {
        await this.#writeAndRead(file)
      } finally {
        await file.close()
      }
    })
    gate.look()
  }

  async #checkIdentity(): Promise<void> {
    const { deps, gate, path, sum, diskId } = this.#parts
    let found: string | undefined
    try {
      found = (await readIdentity(deps.files, path, sum))?.diskId
    } catch (error) {
      // Damaged, or not to be read just now: the disk is still there.
      if (isStoreError(error) && error.code === 'CORRUPT') return
      throw error
    }
    if (found === diskId) return
    throw gate.fail('looking for its identity file', `it is ${found === undefined ? 'gone' : "another disk's"}`)
  }

  /**
   * Files that were removed, or replaced by others, while they are open take writes and give them back until the process ends: they
   * would be lost without a word. What was open when its file went can still be copied.
   */
  async #checkExtents(): Promise<void> {
    const { gate, table } = this.#parts
    const [first, ...others] = await table.nameless()
    if (first === undefined) return
    const what = others.length === 0 ? `extent ${first} was` : `extent ${first} and ${others.length} others were`
    gate.refuseWrites(`${what} removed or replaced under the running node: drain it, then start it again`)
  }

  async #writeAndRead(file: ExtentFile): Promise<void> {
    const { deps, gate } = this.#parts
    const words = deps.entropy.bytes(16)
    for (let at = 0; at < sectorBytes; at += words.length) this.#written.set(words, at)
    await file.write(this.#written, 0)
    await file.sync()
    this.#read.fill(0)
    const count = await (file.readDirect?.(this.#read, 0) ?? file.read(this.#read, 0))
    if (count === sectorBytes && equalBytes(this.#read, this.#written)) return
    throw gate.fail('probing', 'what was written and synced a moment ago reads back as something else')
  }
}
