/**
 * Stores a disk's mark (docs/RULES.md, history rules) beside its log, so that no put waits for it.
 *
 * Two files are overwritten in turn, which needs one sync and no free space. Once the mark rests, both get it, so that
 * either may be lost. A failed write is repeated at the next heartbeat, and does not fail the disk.
 */

import { getU32, getU64, putHex, putU32, putU64, toHex } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { DatedMark } from '../../../model/history/mark.ts'
import type { Env } from '../../../ports/env.ts'
import type { Files } from '../../../ports/files.ts'
import { taskOf } from '../../../ports/tasks.ts'
import type { StoredMark } from '../../types.ts'

const names = ['mark-a', 'mark-b'] as const
const magic = 0x48464d4b
const offsets = { sequence: 4, leadership: 12, index: 28, timeMs: 36, checksum: 44, end: 48 } as const
/** Longer than the leader's interval between marks. */
const restMs = 1000

interface Slot {
  readonly name: string
  /** The higher one was written later. 0 for a file that is missing or damaged. */
  sequence: number
  mark: DatedMark | undefined
}

interface MarkFileDeps extends Pick<Env, 'clock' | 'log' | 'tasks'> {
  readonly files: Files
  readonly path: string
  /** False for a disk that has failed or is no longer mounted. */
  mayWrite(): Promise<boolean>
}

export class MarkFile implements StoredMark {
  readonly #deps: MarkFileDeps
  /** The older one first. */
  readonly #slots: Slot[] = []
  #current: DatedMark | undefined
  #changedMs = 0
  #writing: Promise<void> | undefined
  #hasFailed = false
  #isClosed = false

  constructor(deps: MarkFileDeps) {
    this.#deps = deps
  }

  /** Never rejects. */
  async load(): Promise<void> {
    const { files, log, path } = this.#deps
    for (const name of names) {
      const bytes = await files.read(name).catch(() => new Uint8Array(0))
      const found = bytes && decodeSlot(bytes)
      if (bytes !== undefined && found === undefined) log.warn('a mark file is damaged', { disk: path, file: name })
      this.#slots.push({ name, sequence: 0, mark: undefined, ...found })
    }
    this.#slots.sort((a, b) => a.sequence - b.sequence)
    this.#current = this.#slots.at(-1)?.mark
  }

  get current(): DatedMark | undefined {
    return this.#current
  }

  store(mark: DatedMark | undefined): void {
    if (this.#isClosed) return
    if (!isSame(mark, this.#current)) this.#changedMs = this.#deps.clock.monotonicMs()
    this.#current = mark
    if (this.#dueSlot() === undefined) return
    this.#writing ??= this.#writeDue().finally(() => {
      this.#writing = undefined
    })
  }

  /** Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#writing
    await this.#writeDue()
  }

  #dueSlot(): Slot | undefined {
    const [older, newer] = this.#slots
    if (!isSame(newer?.mark, this.#current)) return older
    if (isSame(older?.mark, this.#current)) return undefined
    const rests = this.#isClosed || this.#deps.clock.monotonicMs() - this.#changedMs >= restMs
    return rests || older?.mark?.leadership !== this.#current?.leadership ? older : undefined
  }

  async #writeDue(): Promise<void> {
    const { files, log, path } = this.#deps
    const task = taskOf(this.#deps, 'store the mark', {
      instance: path,
      coveredBy: ['DISK_FAILED', 'DISK_READ_ONLY', 'PUTS_REFUSED'],
    })
    try {
      for (let slot = this.#dueSlot(); slot !== undefined && (await this.#deps.mayWrite()); slot = this.#dueSlot()) {
        const mark = this.#current
        const sequence = (this.#slots.at(-1)?.sequence ?? 0) + 1
        await (mark === undefined ? files.remove(slot.name) : files.overwrite(slot.name, encodeSlot(sequence, mark)))
        Object.assign(slot, { sequence, mark })
        this.#slots.reverse()
        this.#hasFailed = false
        task.succeeded()
      }
    } catch (error) {
      const reason = asStoreError(error, 'store the mark').message
      if (!this.#hasFailed) log.warn('the mark was not stored', { disk: path, reason })
      this.#hasFailed = true
      task.failed(error)
    }
  }
}

/** The mark of a disk that is only read. Undefined if neither file is intact. */
export async function readMark(files: Files): Promise<DatedMark | undefined> {
  const found = await Promise.all(names.map((name) => files.read(name).catch(() => undefined)))
  const slots = found.flatMap((bytes) => (bytes && decodeSlot(bytes)) ?? [])
  return slots.sort((a, b) => b.sequence - a.sequence)[0]?.mark
}

function isSame(a: DatedMark | undefined, b: DatedMark | undefined): boolean {
  return a?.leadership === b?.leadership && a?.index === b?.index
}

function encodeSlot(sequence: number, { leadership, index, timeMs }: DatedMark): Uint8Array {
  const bytes = new Uint8Array(offsets.end)
  putU32(bytes, 0, magic)
  putU64(bytes, offsets.sequence, sequence)
  putHex(bytes, offsets.leadership, leadership)
  putU64(bytes, offsets.index, index)
  putU64(bytes, offsets.timeMs, timeMs)
  putU32(bytes, offsets.checksum, crc32c(bytes.subarray(0, offsets.checksum)))
  return bytes
}

function decodeSlot(bytes: Uint8Array): Omit<Slot, 'name'> | undefined {
  if (bytes.length < offsets.end || getU32(bytes, 0) !== magic) return undefined
  if (getU32(bytes, offsets.checksum) !== crc32c(bytes.subarray(0, offsets.checksum))) return undefined
  const leadership = toHex(bytes.subarray(offsets.leadership, offsets.index))
  const mark = { leadership, index: getU64(bytes, offsets.index), timeMs: getU64(bytes, offsets.timeMs) }
  return { sequence: getU64(bytes, offsets.sequence), mark }
}
