/**
 * Periodically writes a sector with direct I/O, syncs it, reads it back and compares.
 *
 * The probe finds failures of idle disks and gives latencies that are comparable across disks. It also detects what
 * open descriptors hide: an unmounted, unplugged or replaced directory, and removed extents. An error at any step
 * counts against the disk (src/core/health/disk.ts), and so does a probe that is overdue (watchdog.ts). On a read-only disk
 * only the identity is checked; the scrub reads the rest.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { untilNextPeriod } from '../../../base/delay/period.ts'
import { sectorBytes } from '../../../core/chunk/position.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { ExtentFile } from '../../../ports/extents.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import type { Ballast } from '../space/ballast.ts'
import type { ExtentTable } from '../log/extent-table.ts'
import { readIdentity } from '../recovery/identity-file.ts'
import type { OpenDisk } from '../parts.ts'
import { Watchdog } from './watchdog.ts'

/** In an unchanged directory, one in this many probes checks each open extent. Some filesystems keep no directory times. */
const unchangedProbes = 12

export interface ProbeParts extends Pick<OpenDisk, 'path' | 'deps' | 'gate' | 'sum' | 'work'> {
  readonly diskId: string
  readonly table: ExtentTable
  readonly everyMs: number
  readonly ballast: Ballast
  /** Periodic maintenance hook, called with each probe of a writable disk. */
  onRun(): void
}

export class Probe {
  readonly #parts: ProbeParts
  readonly #written: Uint8Array
  readonly #read: Uint8Array
  readonly #task: Task
  readonly #watchdog: Watchdog
  /** The extents that were found removed. Each is written back at most once. */
  readonly #removed = new Set<number>()
  #timer: Timer | undefined
  #stopped = false
  /** The directory's last stamp, and how many probes have found all names in order with it. */
  #names: { readonly stamp: string | undefined; readonly probes: number } | undefined

  constructor(parts: ProbeParts) {
    this.#parts = parts
    this.#task = taskOf(parts.deps, 'probe a disk', {
      instance: parts.path,
      coveredBy: ['DISK_FAILED', 'DISK_SUSPECT', 'DISK_READ_ONLY'],
    })
    this.#written = parts.deps.extents.arena(sectorBytes)
    this.#read = parts.deps.extents.arena(sectorBytes)
    this.#watchdog = new Watchdog(parts.gate, parts.deps.clock)
    // Opening the disk has just written and read it.
    parts.gate.probed()
    this.#arm()
  }

  #arm(): void {
    if (this.#stopped || this.#parts.gate.failure !== undefined) return
    const { clock } = this.#parts.deps
    const delayMs = untilNextPeriod(clock.monotonicMs(), this.#parts.everyMs)
    this.#watchdog.expect(delayMs)
    this.#timer = clock.after(delayMs, () => {
      this.#timer = undefined
      this.run()
        .catch((error: unknown) => this.#logFailure(error))
        .finally(() => this.#arm())
    })
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#watchdog.stop()
    this.#task.close()
  }

  #logFailure(error: unknown): void {
    const { deps, gate, path } = this.#parts
    if (gate.closing || (isStoreError(error) && error.code === 'NO_SPACE')) return
    deps.log.warn('the probe of a disk did not work', { disk: path, reason: String(error) })
  }

  /** One probe; `close` waits for it. */
  async run(): Promise<void> {
    const { gate, work } = this.#parts
    if (gate.failure !== undefined || gate.closing) return
    try {
      await work.run(() => this.#runSteps())
      gate.probed()
      this.#task.succeeded()
    } catch (error) {
      this.#task.failed(error)
      if (!gate.closing) gate.probed(error)
      throw error
    }
  }

  async #runSteps(): Promise<void> {
    const { deps, gate, ballast } = this.#parts
    await this.#step(this.#checkIdentity())
    if (gate.failure !== undefined) return
    // Also on a read-only disk, which an operator restarts to use it again.
    await this.#step(this.#checkExtents())
    if (gate.refusal !== undefined) return
    // First, because the probe's write may need the space.
    await this.#step(ballast.maintain())
    this.#parts.onRun()
    if (deps.extents.openProbe === undefined) return
    const file = await this.#step(deps.extents.openProbe())
    try {
      await this.#step(this.#writeAndRead(file))
    } finally {
      await file.close()
    }
  }

  #step<T>(work: Promise<T>): Promise<T> {
    return work.finally(() => this.#watchdog.progressed())
  }

  async #checkIdentity(): Promise<void> {
    const { deps, gate, path, sum, diskId } = this.#parts
    let found: string | undefined
    try {
      found = (await readIdentity(deps.files, path, sum))?.diskId
    } catch (error) {
      // A damaged identity file shows that the disk is still mounted.
      if (isStoreError(error) && error.code === 'CORRUPT') return
      throw error
    }
    if (found === diskId) return
    throw gate.fail('looking for its identity file', `it is ${found === undefined ? 'gone' : "another disk's"}`)
  }

  /**
   * An open file that was removed or replaced keeps working until the process ends, and is then silently lost. The disk
   * turns read-only, so that the file no longer changes and can be written back.
   */
  async #checkExtents(): Promise<void> {
    const { gate } = this.#parts
    const unlinked = (await this.#unlinked()).filter((sequence) => !this.#removed.has(sequence))
    for (const sequence of unlinked) this.#removed.add(sequence)
    const [first, ...others] = unlinked
    if (first === undefined) return
    const what = others.length === 0 ? `extent ${first} was` : `extent ${first} and ${others.length} others were`
    const advice = 'a restart loses that data, so first drain the node or download the objects'
    const reason = `${what} removed or replaced while the node was running: ${advice}`
    const heldOthers = gate.holdsRemovedFiles
    gate.holdsRemovedFiles = true
    gate.refuseWrites(reason)
    gate.updateReason(reason)
    // A copy takes long, and failing the disk would lose the data. The monitor still finds a hang.
    this.#watchdog.stop()
    let written = 0
    for (const sequence of unlinked) if (await this.#writeBack(sequence)) written++
    if (heldOthers || written < unlinked.length) return
    gate.holdsRemovedFiles = false
    gate.updateReason(`${what} removed by another program, and written back`)
  }

  /** A disk with data has hundreds of open extents, and checking each would be most of an idle node's work. */
  async #unlinked(): Promise<number[]> {
    const { deps, table } = this.#parts
    const stamp = deps.extents.namesStamp && (await this.#step(deps.extents.namesStamp()))
    const probes = stamp !== undefined && stamp === this.#names?.stamp ? this.#names.probes : 0
    // A new stamp is checked twice, because two changes in quick succession may get the same time.
    const isDue = probes === 0 || probes % unchangedProbes === 1
    const unlinked = isDue ? await table.unlinked(() => this.#watchdog.progressed()) : []
    this.#names = { stamp, probes: probes + 1 }
    return unlinked
  }

  async #writeBack(sequence: number): Promise<boolean> {
    const held = this.#parts.table.tryHold(sequence)
    try {
      if (held?.file.writeBack === undefined) return false
      await held.file.writeBack()
      return true
    } catch (error) {
      this.#logFailure(error)
      return false
    } finally {
      held?.release()
    }
  }

  async #writeAndRead(file: ExtentFile): Promise<void> {
    const { deps, gate } = this.#parts
    const words = deps.entropy.bytes(16)
    for (let at = 0; at < sectorBytes; at += words.length) this.#written.set(words, at)
    await this.#step(file.write(this.#written, 0))
    await file.sync()
    this.#read.fill(0)
    const count = await (file.readDirect?.(this.#read, 0) ?? file.read(this.#read, 0))
    if (count === sectorBytes && equalBytes(this.#read, this.#written)) return
    throw gate.fail('probing', 'data that was just written and synced reads back differently')
  }
}
