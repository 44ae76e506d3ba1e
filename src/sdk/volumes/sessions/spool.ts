/**
 * The state of a session, and its writes that may not be durable yet. See docs/formats/volume.md.
 *
 * Invariants: the files from `first` up to `next` have the writes in the order in which they were applied. One write of
 * the state drops writes and records the commit that replaces them. Only the last file can end with a torn record.
 */

import { allocateBytes } from '../../../base/bytes.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { SpoolFile, SpoolFolder } from '../../../ports/files.ts'

const stateName = 'state'
/** The state always has this size, so that a full filesystem cannot refuse a change of it. */
const stateBytes = 4096
const spoolFormat = 1
const headerBytes = 20
const kinds = { write: 0x48_46_53_57, trim: 0x48_46_53_54 } as const

export interface SessionIdentity {
  readonly id: string
  readonly machine: string
  /** The `id` and `createdMs` of the volume's head. */
  readonly volumeId: string
  readonly createdMs: number
  readonly size: number
  readonly isReadOnly: boolean
}

export interface Death {
  readonly reason: string
  /** Answered writes may be missing from the volume. */
  readonly hasLoss: boolean
}

interface SessionState extends SessionIdentity {
  readonly format: number
  readonly bootId: string
  /** Counts the processes that have had the folder. */
  readonly owner: number
  /** A volume with this many commits has every answered write that is not in the files. */
  readonly commits: number
  readonly first: number
  /** The dropped bytes at the start of file `first`. */
  readonly skip: number
  readonly next: number
  readonly death: Death | null
}

export interface SpooledChange {
  readonly offset: number
  readonly length: number
  /** Undefined for a trim. */
  readonly bytes: Uint8Array | undefined
}

/** A position between two records. */
export type Cut = Pick<SessionState, 'first' | 'skip'>

export interface SpoolLimits {
  readonly fileBytes: number
  readonly bytes: number
}

function parseState(bytes: Uint8Array | undefined): SessionState | undefined {
  try {
    const state = JSON.parse(new TextDecoder().decode(bytes)) as SessionState
    const counts = [state.size, state.owner, state.commits, state.first, state.skip, state.next]
    return state.format === spoolFormat && counts.every(Number.isSafeInteger) ? state : undefined
  } catch {
    return undefined
  }
}

const recordBytesOf = ({ bytes }: SpooledChange): number => headerBytes + (bytes?.length ?? 0)

function damaged(why: string): StoreError {
  return new StoreError('CORRUPT', `the spool is not whole: ${why}`)
}

export class Spool {
  /** Rises when `write` could not keep a change. */
  misses = 0
  /** What was written since the last `cut`. */
  uncutBytes = 0
  readonly #folder: SpoolFolder
  readonly #limits: SpoolLimits
  /** The size of each file, by its number. */
  readonly #sizes = new Map<number, number>()
  readonly #appended: SpooledChange[] = []
  #state: SessionState
  #bytes = 0
  #file: SpoolFile | undefined
  /** The file that ends with a torn record. Nothing is appended until it is dropped. */
  #torn = -1
  #isClosed = false

  private constructor(folder: SpoolFolder, limits: SpoolLimits, state: SessionState) {
    this.#folder = folder
    this.#limits = limits
    this.#state = state
  }

  static create(folder: SpoolFolder, limits: SpoolLimits, identity: SessionIdentity, commits: number): Spool {
    const start = { format: spoolFormat, bootId: folder.bootId, owner: 1, commits, death: null }
    const spool = new Spool(folder, limits, { ...identity, ...start, first: 0, skip: 0, next: 0 })
    folder.removeAll()
    spool.#save({})
    return spool
  }

  /** Removes a folder from an earlier boot or without a state, because its files prove nothing. */
  static find(folder: SpoolFolder, limits: SpoolLimits): Spool | undefined {
    const state = parseState(folder.read(stateName))
    if (state?.bootId !== folder.bootId) {
      folder.removeAll()
      return undefined
    }
    const spool = new Spool(folder, limits, state)
    spool.#save({ owner: state.owner + 1 })
    for (const name of folder.list()) {
      if (Number(name) < state.first || Number(name) >= state.next) folder.remove(name)
    }
    // `isEmpty` needs this size.
    if (state.skip > 0) spool.#resize(state.first, folder.read(String(state.first))?.length ?? 0)
    return spool
  }

  get state(): SessionIdentity & Pick<SessionState, 'commits' | 'death'> {
    return this.#state
  }

  /** True if a later process has the folder, as after somebody removed this one's socket. This one then leaves it alone. */
  get isTaken(): boolean {
    const stored = parseState(this.#folder.read(stateName))
    return stored !== undefined && (stored.id !== this.#state.id || stored.owner !== this.#state.owner)
  }

  get isEmpty(): boolean {
    const { first, skip, next } = this.#state
    return first === next || (first === next - 1 && skip === this.#sizes.get(first))
  }

  /** An empty spool keeps its last file until a flush finds no new change. */
  get hasFiles(): boolean {
    return this.#state.first < this.#state.next
  }

  /** The files of an earlier process count once they were read. */
  get bytes(): number {
    return Math.max(0, this.#bytes - this.#state.skip)
  }

  /** `bytes` must not change until `write`. */
  append(offset: number, length: number, bytes: Uint8Array | undefined): void {
    this.#appended.push({ offset, length, bytes })
  }

  /**
   * Writes what was appended, so that a burst of requests shares one system call. Never throws. The caller must flush
   * before it answers a change that counts in `misses`.
   */
  write(): void {
    const changes = this.#appended
    while (changes.length > 0) {
      let [count, bytes] = [0, 0]
      do bytes += recordBytesOf(changes[count++] as SpooledChange)
      while (count < changes.length && this.#fitsInFile(bytes + recordBytesOf(changes[count] as SpooledChange)))
      this.#writeRecords(changes.splice(0, count), bytes)
    }
  }

  #writeRecords(changes: readonly SpooledChange[], recordBytes: number): void {
    try {
      const file = this.#fileFor(recordBytes)
      if (file === undefined) return void this.misses++
      const headers = allocateBytes(changes.length * headerBytes)
      const view = new DataView(headers.buffer, headers.byteOffset)
      const parts: Uint8Array[] = []
      for (const [i, { offset, length, bytes }] of changes.entries()) {
        const at = i * headerBytes
        view.setUint32(at, bytes === undefined ? kinds.trim : kinds.write)
        view.setFloat64(at + 4, offset)
        view.setFloat64(at + 12, length)
        parts.push(headers.subarray(at, at + headerBytes))
        if (bytes !== undefined) parts.push(bytes)
      }
      file.append(parts)
      this.#resize(this.#state.next - 1, (this.#sizes.get(this.#state.next - 1) ?? 0) + recordBytes)
      this.uncutBytes += recordBytes
    } catch {
      this.misses++
      if (this.#file !== undefined) this.#torn = this.#state.next - 1
      this.#closeFile()
    }
  }

  /** Call it before a flush, and give the result to `drop` after that flush. */
  cut(): Cut {
    this.write()
    // A busy session keeps its file, because a new one for each flush would slow synchronous writes by a fifth.
    if (this.uncutBytes === 0) this.#closeFile()
    this.uncutBytes = 0
    const { next } = this.#state
    if (this.#file === undefined) return { first: next, skip: 0 }
    return { first: next - 1, skip: this.#sizes.get(next - 1) ?? 0 }
  }

  /** Forgets the changes before `cut`, which the volume has after `commits` commits. */
  drop(cut: Cut | undefined, commits: number): void {
    const { first, skip, commits: known } = this.#state
    const isLater = cut !== undefined && (cut.first > first || (cut.first === first && cut.skip > skip))
    if (this.#isClosed || (!isLater && commits <= known)) return
    this.#save({ ...(isLater && cut), commits: Math.max(known, commits) })
    this.#removeFiles(first, this.#state.first)
  }

  /** In their order. It reads one file at a time, and throws CORRUPT if an answered change may be missing. */
  *changes(): Generator<SpooledChange> {
    const { first, skip, next } = this.#state
    this.#closeFile()
    for (let number = first; number < next; number++) {
      const content = this.#folder.read(String(number))
      if (content === undefined) throw damaged(`its file ${number} is missing`)
      this.#resize(number, content.length)
      const view = new DataView(content.buffer, content.byteOffset, content.length)
      let at = number === first ? skip : 0
      while (at + headerBytes <= content.length) {
        const [kind, offset, length] = [view.getUint32(at), view.getFloat64(at + 4), view.getFloat64(at + 12)]
        const isRange = [offset, length].every((one) => Number.isSafeInteger(one) && one >= 0)
        const isKnown = kind === kinds.write || kind === kinds.trim
        if (!isKnown || !isRange || offset + length > this.#state.size) throw damaged(`its file ${number} is malformed`)
        const end = at + headerBytes + (kind === kinds.write ? length : 0)
        if (end > content.length) break
        yield { offset, length, bytes: kind === kinds.write ? content.subarray(at + headerBytes, end) : undefined }
        at = end
      }
      if (at === content.length) continue
      if (number < next - 1 || at > content.length) throw damaged(`its file ${number} is cut off`)
      // The process ended during this append, so the write was never answered.
      this.#torn = number
    }
  }

  /** Why `changes` would throw. */
  damage(): string | undefined {
    try {
      for (const changes = this.changes(); !changes.next().done;);
      return undefined
    } catch (error) {
      if (isStoreError(error) && error.code === 'CORRUPT') return error.message
      throw error
    }
  }

  grow(size: number): void {
    if (size > this.#state.size) this.#save({ size })
  }

  /** Records that the session must never be resumed, and frees its files. */
  markDead(death: Death): void {
    const { first, next } = this.#state
    this.#closeFile()
    this.#save({ death: { ...death, reason: death.reason.slice(0, 400) }, first: next, skip: 0 })
    this.#removeFiles(first, next)
  }

  /** Leaves the files for the next process. */
  close(): void {
    this.#closeFile()
    this.#isClosed = true
  }

  remove(): void {
    this.close()
    if (this.isTaken) return
    // Without its state, the rest of the folder is ignored.
    this.#folder.remove(stateName)
    this.#folder.removeAll()
  }

  #fitsInFile(recordBytes: number): boolean {
    return (
      this.#file !== undefined && (this.#sizes.get(this.#state.next - 1) ?? 0) + recordBytes <= this.#limits.fileBytes
    )
  }

  #fileFor(recordBytes: number): SpoolFile | undefined {
    const { fileBytes, bytes } = this.#limits
    const { first, next } = this.#state
    if (this.#isClosed || this.#torn >= first || this.#bytes + recordBytes > bytes) return undefined
    if (this.#fitsInFile(recordBytes)) return this.#file
    this.#closeFile()
    if (this.isTaken || !this.#folder.hasRoom(Math.max(fileBytes, recordBytes))) return undefined
    const file = this.#folder.create(String(next))
    try {
      this.#save({ next: next + 1 })
    } catch (error) {
      file.close()
      throw error
    }
    this.#file = file
    return file
  }

  #closeFile(): void {
    const file = this.#file
    this.#file = undefined
    file?.close()
  }

  #resize(number: number, bytes: number): void {
    this.#bytes += bytes - (this.#sizes.get(number) ?? 0)
    if (bytes === 0) this.#sizes.delete(number)
    else this.#sizes.set(number, bytes)
  }

  #removeFiles(from: number, to: number): void {
    for (let number = from; number < to; number++) {
      this.#resize(number, 0)
      this.#folder.remove(String(number))
    }
  }

  #save(change: Partial<SessionState>): void {
    if (this.isTaken) throw new StoreError('FENCED', 'another process has taken the spool')
    const state = { ...this.#state, ...change }
    const bytes = new Uint8Array(stateBytes).fill(0x20)
    new TextEncoder().encodeInto(JSON.stringify(state), bytes)
    this.#folder.overwrite(stateName, bytes)
    this.#state = state
  }
}
