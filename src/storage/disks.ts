/**
 * The disks of one node and what meta has said of them: number, generation, and when meta last answered.
 *
 * Invariants: an acknowledgement carries the number and generation that were granted, never made up ones; without a grant
 * or without meta contact for `metaSilenceMs` nothing new is stored (it may have been fenced meanwhile), while reads of
 * immutable chunks go on; a failed disk never comes back within the life of the process. What waits for one disk holds
 * nothing that another one needs: reads are bounded for each.
 */

import { Semaphore } from '../base/async/semaphore.ts'
import { asStoreError, isStoreError, StoreError } from '../model/errors.ts'
import { type ChunkId, type DiskNumber, formatChunkId, type Generation } from '../model/ids.ts'
import type { DiskState } from '../model/states.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { Bound, overloaded, RoomWatch } from './rpc/limits.ts'
import { GivenIds } from './rpc/leased-ids.ts'
import type { ChunkReader, DiskEngine } from './types.ts'

/** Pieces read from one disk at once, for all streams. */
const readsMax = 16
/** The same for short reads, which so never wait for those that hold their turn while there is no room to send. */
const shortReadsMax = 32
/** Chunks looked up on one disk at once. More than clients can wait for: those of a disk that hangs stay when nobody does. */
const lookupsMax = 8192

/** One disk of this node. */
export interface DiskSlot {
  readonly engine: DiskEngine
  /** Given by meta; undefined before the first registration of this process. */
  number: DiskNumber | undefined
  generation: Generation
  failed: boolean
  /** Set when meta does not take it as a new disk: why. It is none of the node's then. */
  refused: string | undefined
  readonly reads: Semaphore
  readonly shortReads: Semaphore
  readonly lookups: Bound
  /** What is being deleted, by whatever leader's order: no copy of it counts before that has ended. */
  readonly deleting: Set<ReadonlySet<ChunkId>>
  /** Whether puts get room in its arena. */
  readonly room: RoomWatch
}

/** A directory of the configuration that could not be opened and whose disk is not known. */
export interface DiskFault {
  readonly path: string
  /** One line. */
  readonly reason: string
}

/** The machine that the node runs on. */
export interface Machine {
  readonly id: string
  /** Filesystem ids by disk path. A disk that opens late is added then. */
  readonly filesystems: ReadonlyMap<string, string>
}

/** What came of opening directories. */
export interface OpenedDisks {
  /** One for each directory whose disk is known, those that did not open too. */
  readonly engines: readonly DiskEngine[]
  /** The directories whose disk is not known. */
  readonly faults: readonly DiskFault[]
}

/** A chunk on its way out, and the disk that it comes from. */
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
  /** Directories that are still being opened: what they hold is not known. */
  opening = 0
  readonly #slots: DiskSlot[] = []
  readonly #clock: Clock
  readonly #log: Log
  readonly #metaSilenceMs: number
  readonly #onChange: () => void
  readonly ids: GivenIds
  #contactMs: number | undefined
  #stopping = false

  constructor(engines: readonly DiskEngine[], clock: Clock, log: Log, metaSilenceMs: number, onChange: () => void) {
    this.#clock = clock
    this.#log = log
    this.#metaSilenceMs = metaSilenceMs
    this.#onChange = onChange
    this.ids = new GivenIds(clock, onChange)
    for (const engine of engines) this.add(engine)
  }

  get slots(): readonly DiskSlot[] {
    return this.#slots
  }

  /** One more disk, behind the others: meta knows them by their order until it registers the node again. */
  add(engine: DiskEngine): DiskSlot {
    const slot: DiskSlot = {
      engine,
      number: undefined,
      generation: 0,
      failed: false,
      refused: undefined,
      reads: new Semaphore(readsMax),
      shortReads: new Semaphore(shortReadsMax),
      lookups: new Bound(lookupsMax),
      deleting: new Set(),
      room: new RoomWatch(),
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

  /** Those that meta is told of, in the order of every report. */
  get told(): readonly DiskSlot[] {
    return this.slots.filter((slot) => slot.refused === undefined)
  }

  /** Leaves a disk alone from now on: its directory is to be what it was before. */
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

  /** Meta answered something that was sent at `sentMs` of the monotonic clock. */
  contact(sentMs: number): void {
    if (this.#contactMs === undefined || sentMs > this.#contactMs) this.#contactMs = sentMs
  }

  /** No more writes from now on. */
  stop(): void {
    this.#stopping = true
    this.ids.stop()
  }

  /** True while writes are taken. */
  fresh(): boolean {
    return this.#contactMs !== undefined && this.#clock.monotonicMs() - this.#contactMs <= this.#metaSilenceMs
  }

  /** Throws unless new chunks may be stored now. */
  checkWritable(): void {
    if (this.#stopping) throw new StoreError('SHUTTING_DOWN', 'store a chunk: this node is stopping; use another one')
    this.checkContact()
  }

  /** Throws UNAVAILABLE unless meta has been heard of lately. */
  checkContact(): void {
    if (this.#contactMs === undefined) {
      throw new StoreError('UNAVAILABLE', 'store a chunk: this node is not registered yet; use another one', {
        outcome: 'definite',
      })
    }
    if (!this.fresh()) {
      throw new StoreError('UNAVAILABLE', 'store a chunk: this node has lost contact with meta; use another one', {
        outcome: 'definite',
      })
    }
  }

  /** State of a disk for reports. */
  stateOf(slot: DiskSlot): DiskState {
    return slot.failed ? 'failed' : slot.engine.status().state
  }

  /** True when no disk is left that serves anything. */
  get allFailed(): boolean {
    return this.slots.every((slot) => slot.failed)
  }

  /**
   * Why the process is to end, if so: LevelDB has one thread for the background work of all indexes, so a disk that hangs in it holds up
   * those of the others, which would fail one after the other. A new process goes on without that disk.
   */
  get heldUp(): StoreError | undefined {
    const hanging = this.#slots.filter(({ engine }) => engine.hungIn !== undefined)
    if (hanging.length < 2 || !hanging.some(({ engine }) => engine.hungIn === 'index')) return undefined
    const paths = hanging.map(({ engine }) => engine.path).join(', ')
    return new StoreError(
      'DISK_FAILED',
      `disks ${paths} do not answer, and one may hold up the rest: start the node again`,
    )
  }

  /** The disk with this number, or undefined. */
  find(number: DiskNumber): DiskSlot | undefined {
    return this.slots.find((slot) => slot.number === number)
  }

  /** The disk a new chunk goes to; 0: the one with most room, one that is suspect only when there is no other. */
  forPut(number: DiskNumber): DiskSlot {
    if (number !== 0) {
      const slot = this.find(number)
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
    if (best === undefined) throw new StoreError('DISK_FAILED', 'store a chunk: no disk of this node takes chunks')
    return best
  }

  /**
   * Opens a chunk on disk `number` (0: whichever has it). All that may have it are asked at once, so that one that hangs
   * keeps nobody from the others. NOT_FOUND when none has. Until meta has said which number a disk has, it may be that one:
   * after a power cut readers are there before a leader is, and "not held" from every node would mean that data is lost. For
   * the same reason it is UNAVAILABLE that may be on a disk which is not open yet. `damaged`: as of the engine.
   */
  async openRead(number: DiskNumber, id: ChunkId, offset: number, length: number, damaged = false): Promise<OpenRead> {
    if (id === 0) throw new StoreError('INVALID_ARGUMENT', 'read a chunk: 0 is not a chunk id')
    const mayBe = (slot: DiskSlot): boolean => number === 0 || (slot.number ?? number) === number
    const slots = this.slots.filter((slot) => !slot.failed && mayBe(slot))
    let opened: OpenRead | undefined
    let reason: StoreError | undefined
    const opening = slots.map(async (slot) => {
      try {
        if (!slot.lookups.take(1)) throw overloaded(`read chunk ${formatChunkId(id)}: a disk does not answer`)
        const reader = await slot.engine.openRead(id, offset, length, damaged).finally(() => slot.lookups.giveBack(1))
        if (opened === undefined) opened = { reader, slot }
        else reader.close()
      } catch (error) {
        if (!isStoreError(error) || error.code !== 'NOT_FOUND')
          reason = asStoreError(error, `read chunk ${formatChunkId(id)}`)
        throw error
      }
    })
    await Promise.any(opening).catch(() => undefined)
    if (opened !== undefined) return opened
    if (reason !== undefined) throw reason
    if (this.opening > 0 && this.find(number) === undefined) {
      throw new StoreError('UNAVAILABLE', `read chunk ${formatChunkId(id)}: a disk of this node is still being opened`)
    }
    throw new StoreError('NOT_FOUND', `read chunk ${formatChunkId(id)}: this node does not hold it`)
  }
}
