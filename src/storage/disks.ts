/**
 * The disks of one node, with the number and generation that meta granted each, and the time of last contact with meta.
 *
 * Invariants:
 * - An acknowledgement carries only a granted number and generation.
 * - Without a grant, or after `metaSilenceMs` without contact, nothing new is stored: the disk may have been fenced.
 *   Reads continue, because chunks are immutable.
 * - A failed disk stays failed until the process ends.
 * - Read limits are per disk, so a hung disk cannot block the others.
 */

import { allowanceMs } from '../base/delay/observed-delay.ts'
import { Semaphore } from '../base/async/semaphore.ts'
import type { DriveReport } from '../model/drives/drive.ts'
import { asStoreError, isStoreError, StoreError } from '../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId, type Generation } from '../model/ids.ts'
import type { DiskState } from '../model/states.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { PeerAddresses } from './copy/peer-addresses.ts'
import { Limit, overloaded, ArenaStallDetector } from './rpc/limits.ts'
import { LeasedIds } from './rpc/leased-ids.ts'
import type { ChunkReader, DiskEngine } from './types.ts'

/** Pieces read from one disk at once, for all streams. */
const readsMax = 16
/** Short reads have their own limit, so they never wait behind long reads that are waiting for send budget. */
const shortReadsMax = 32
/** Concurrent lookups per disk. Generous, because lookups on a hung disk outlive their clients. */
const lookupsMax = 8192

/** Why a node is not ready that has nothing else wrong. */
export const noDiskReason = 'all disks have failed'

export interface DiskSlot {
  readonly engine: DiskEngine
  /** Given by meta; undefined before the first registration of this process. */
  number: DiskNumber | undefined
  generation: Generation
  failed: boolean
  /** How far a leader has compared the disk with the metadata. The next one continues there. */
  checked?: { readonly checkedGeneration: Generation; readonly checkedUntil: ChunkId }
  /** Why meta refused it as a new disk. A refused disk is not reported as one of the node's disks. */
  refused: string | undefined
  readonly reads: Semaphore
  readonly shortReads: Semaphore
  readonly lookups: Limit
  /** Deletes in progress, from any leader. These chunks are not copied here until the delete ends. */
  readonly deleting: Set<ReadonlySet<ChunkId>>
  /** Detects a stuck arena. */
  readonly room: ArenaStallDetector
}

/** A directory of the configuration that could not be opened and whose disk is not known. */
export interface DiskFault {
  readonly path: string
  /** One line. */
  readonly reason: string
}

export interface Host {
  /** Id of the running kernel. */
  readonly id: string
  readonly name?: string
  /** Filesystem ids by disk path. A disk that opens late is added then. */
  readonly filesystems: ReadonlyMap<string, string>
  /** Answers from memory. Undefined until the drive has been looked up. */
  readonly driveOf?: (disk: Pick<DiskEngine, 'id' | 'path'>) => DriveReport | undefined
}

export interface OpenedDisks {
  /** One per directory whose disk is identified, even if it did not open. */
  readonly engines: readonly DiskEngine[]
  /** The directories whose disk is not known. */
  readonly faults: readonly DiskFault[]
}

export interface OpenRead {
  readonly reader: ChunkReader
  readonly slot: DiskSlot
}

export interface DiskGrant {
  readonly id: string
  readonly number: DiskNumber
  readonly generation: Generation
}

export class Disks {
  /** Number of directories still being opened. Their content is unknown. */
  opening = 0
  /** Those of them that hold a disk. The others wait for one to be mounted. */
  slowOpening = 0
  readonly #slots: DiskSlot[] = []
  readonly #clock: Clock
  readonly #log: Log
  readonly #metaSilenceMs: number
  readonly #onChange: () => void
  readonly ids: LeasedIds
  readonly peers: PeerAddresses
  #contactMs: number | undefined
  #stopping = false

  constructor(engines: readonly DiskEngine[], clock: Clock, log: Log, metaSilenceMs: number, onChange: () => void) {
    this.#clock = clock
    this.#log = log
    this.#metaSilenceMs = metaSilenceMs
    this.#onChange = onChange
    this.ids = new LeasedIds(clock, onChange)
    this.peers = new PeerAddresses(clock, onChange)
    for (const engine of engines) this.add(engine)
  }

  get slots(): readonly DiskSlot[] {
    return this.#slots
  }

  /** Appends a disk. Order matters: meta identifies disks by position until the node registers again. */
  add(engine: DiskEngine): DiskSlot {
    const slot: DiskSlot = {
      engine,
      number: undefined,
      generation: 0,
      failed: false,
      refused: undefined,
      reads: new Semaphore(readsMax),
      shortReads: new Semaphore(shortReadsMax),
      lookups: new Limit(lookupsMax),
      deleting: new Set(),
      room: new ArenaStallDetector(),
    }
    this.#slots.push(slot)
    engine.onFailed((reason) => {
      slot.failed = true
      this.#log.error('disk failed', { disk: engine.id, path: engine.path, reason: reason.message })
      this.#onChange()
    })
    engine.onHealth(this.#onChange)
    return slot
  }

  /** The disks reported to meta, in report order. */
  get reported(): readonly DiskSlot[] {
    return this.slots.filter((slot) => slot.refused === undefined)
  }

  /** Closes a disk that meta refused and stops using its directory. */
  refuse(slot: DiskSlot, reason: string): void {
    slot.refused = reason
    slot.failed = true
    slot.engine.close().catch(() => undefined)
  }

  /** Takes over the grants of a registration. Disks that were not granted keep what they had. */
  grant(grants: readonly DiskGrant[]): void {
    for (const { id, number, generation } of grants) {
      const slot = this.slots.find((candidate) => candidate.engine.id === id)
      if (slot === undefined) continue
      slot.number = number
      slot.generation = generation
    }
  }

  /** Records that meta answered a message sent at monotonic time `sentMs`. */
  contact(sentMs: number): void {
    if (this.#contactMs === undefined || sentMs > this.#contactMs) this.#contactMs = sentMs
  }

  /** No more writes from now on. */
  stop(): void {
    this.#stopping = true
    this.ids.stop()
  }

  /** True if meta answered recently. This is no lease: the generation in each acknowledgement fences the disk. */
  hasRecentContact(): boolean {
    const limitMs = this.#metaSilenceMs + allowanceMs(this.#clock)
    return this.#contactMs !== undefined && this.#clock.monotonicMs() - this.#contactMs <= limitMs
  }

  /** Throws unless new chunks may be stored now. */
  checkWritable(): void {
    if (this.#stopping) throw new StoreError('SHUTTING_DOWN', 'store a chunk: this node is stopping; use another one')
    this.checkContact()
  }

  /** Throws UNAVAILABLE unless meta answered recently. */
  checkContact(): void {
    if (this.#contactMs === undefined) {
      throw new StoreError('UNAVAILABLE', 'store a chunk: this node is not registered yet; use another one', {
        outcome: 'definite',
      })
    }
    if (!this.hasRecentContact()) {
      throw new StoreError('UNAVAILABLE', 'store a chunk: this node has lost contact with meta; use another one', {
        outcome: 'definite',
      })
    }
  }

  stateOf(slot: DiskSlot): DiskState {
    return slot.failed ? 'failed' : slot.engine.status().state
  }

  get allFailed(): boolean {
    return this.slots.every((slot) => slot.failed)
  }

  /**
   * The error to exit with, if a hung disk may be blocking others. If the indexes share LevelDB's background thread,
   * a disk that hangs it makes the others fail one by one. A new process continues without that disk.
   */
  get blockedError(): StoreError | undefined {
    const hanging = this.#slots.filter(({ engine }) => engine.hungIn !== undefined)
    if (hanging.length < 2 || !hanging.some(({ engine }) => engine.hungIn === 'index')) return undefined
    const paths = hanging.map(({ engine }) => engine.path).join(', ')
    return new StoreError(
      'DISK_FAILED',
      `disks ${paths} are not responding, and one may be blocking the others: restart the node`,
    )
  }

  find(number: DiskNumber): DiskSlot | undefined {
    return this.slots.find((slot) => slot.number === number)
  }

  /** True while a disk may still get a number. */
  get #expectsDisk(): boolean {
    return this.opening > 0 || this.slots.some(({ number, failed }) => number === undefined && !failed)
  }

  /**
   * The disk for a new chunk. Number 0 picks the one with most free space, and a suspect one only as a last resort.
   * A client takes NOT_FOUND for a wrong address and gives up, so a disk that may still open is UNAVAILABLE.
   */
  forPut(number: DiskNumber): DiskSlot {
    if (number !== 0) {
      const slot = this.find(number)
      if (slot === undefined && this.#expectsDisk) {
        throw new StoreError('UNAVAILABLE', 'store a chunk: a disk of this node is still being opened', {
          outcome: 'definite',
        })
      }
      if (slot === undefined) throw new StoreError('NOT_FOUND', `store a chunk: this node has no disk ${number}`)
      if (slot.failed) throw new StoreError('DISK_FAILED', `store a chunk: disk ${number} is out of service`)
      return slot
    }
    let best: DiskSlot | undefined
    let bestFree = Number.NEGATIVE_INFINITY
    for (const slot of this.slots) {
      const { state, capacityBytes, usedBytes } = slot.engine.status()
      if (slot.number === undefined || slot.failed || state === 'failed' || state === 'read-only') continue
      const freeBytes = capacityBytes - usedBytes - (state === 'suspect' ? Number.MAX_SAFE_INTEGER : 0)
      if (freeBytes <= bestFree) continue
      best = slot
      bestFree = freeBytes
    }
    if (best === undefined) throw new StoreError('DISK_FAILED', 'store a chunk: this node has no writable disk')
    return best
  }

  /**
   * Opens a chunk on disk `number` (0: any). All candidates are asked in parallel, so a hung disk blocks nobody. A disk
   * with no number yet is a candidate: after a power cut, readers arrive before a leader exists, and NOT_FOUND from
   * every node would mean data loss. For the same reason, the error is UNAVAILABLE if the chunk may be on a disk that
   * is still opening. `damaged`: see DiskEngine.openRead.
   */
  async openRead(number: DiskNumber, id: ChunkId, offset: number, length: number, damaged = false): Promise<OpenRead> {
    if (id === 0) throw new StoreError('INVALID_ARGUMENT', 'read a chunk: 0 is not a chunk id')
    const mayBe = (slot: DiskSlot): boolean => number === 0 || (slot.number ?? number) === number
    const slots = this.slots.filter((slot) => !slot.failed && mayBe(slot))
    let opened: OpenRead | undefined
    let reason: StoreError | undefined
    const open = async (slot: DiskSlot): Promise<void> => {
      const hasTurn = slot.lookups.take(1)
      try {
        if (!hasTurn) throw overloaded(`read chunk ${formatChunkId(id)}: a disk does not answer`)
        const reader = await slot.engine.openRead(id, offset, length, damaged)
        if (opened === undefined) opened = { reader, slot }
        else reader.close()
      } catch (error) {
        if (!isStoreError(error) || error.code !== 'NOT_FOUND')
          reason = asStoreError(error, `read chunk ${formatChunkId(id)}`)
        if (slots.length > 1) throw error
      } finally {
        if (hasTurn) slot.lookups.giveBack(1)
      }
    }
    await (slots.length === 1 ? open(slots[0] as DiskSlot) : Promise.any(slots.map(open)).catch(() => undefined))
    if (opened !== undefined) return opened
    if (reason !== undefined) throw reason
    if (this.opening > 0 && this.find(number) === undefined) {
      throw new StoreError('UNAVAILABLE', `read chunk ${formatChunkId(id)}: a disk of this node is still being opened`)
    }
    throw new StoreError('NOT_FOUND', `read chunk ${formatChunkId(id)}: this node does not hold it`)
  }
}
