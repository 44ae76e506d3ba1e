/** An object store in memory, on the simulated clock, and the object port of one client with its faults. */

import { pagesMatch } from '../../../src/core/volume/page-check.ts'
import { simHasher } from '../../../src/sim/world/sinks.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { copiesDefault, limits } from '../../../src/model/limits.ts'
import { newestVersion } from '../../../src/model/version.ts'
import { throwIfAborted, withSignal } from '../../../src/sdk/call/scope.ts'
import type {
  CommitOptions,
  DataObject,
  ObjectChange,
  ObjectPort,
  RangeReader,
  SpaceReport,
  StoredRecord,
} from '../../../src/sdk/volumes/object-port.ts'
import type { SimProcess, World } from '../../../src/sim/world/clock.ts'
import type { Seeded } from '../../../src/sim/world/seed.ts'

interface StoredObject extends StoredRecord {
  readonly bytes: Uint8Array
}

type Uploads = ReadonlyMap<string, Uint8Array>

/** As in the cluster, expiring snapshots do not count. */
const sizeOf = (objects: ReadonlyMap<string, StoredObject>): number =>
  [...objects].reduce((sum, [key, { bytes }]) => sum + (key.includes('/@') ? 0 : bytes.length), 0)

export class MemoryStore {
  objects: Map<string, StoredObject> = new Map()
  /** As in the cluster, a commit that does not add bytes is allowed above the quota. */
  quotaBytes: number = Number.POSITIVE_INFINITY
  /** The disks are full, so no data can be uploaded. */
  isFull = false
  /** The table of writer leases is full, except for commits that free space. */
  lacksLeases = false
  /** The size of the disks. Uploads count before their commit, and copies share their bytes. */
  capacityBytes: number = 2 ** 40
  /** What commits that free space may use beyond the capacity. */
  reserveBytes = 0
  /** False for a cluster that is too old for that. */
  reportsSpace = true
  clusterVersion: number = newestVersion
  /** The cluster's period of undo. */
  undoMs = 0
  uploadingBytes = 0
  /** The total size of all uploads. */
  uploadedBytes = 0
  #version = 0

  get usedBytes(): number {
    const distinct = new Set([...this.objects.values()].map(({ bytes }) => bytes))
    return [...distinct].reduce((sum, { length }) => sum + length, 0)
  }

  space(keys: readonly string[], timeMs = 0): SpaceReport {
    const undo = { timeMs, undoMs: this.undoMs }
    const quotaBytes = Math.max(0, this.quotaBytes - this.bytes)
    if (!this.reportsSpace) return { disks: undefined, quotaBytes, shared: [], ...undo }
    const roomBytes = this.isFull ? 0 : Math.max(0, this.capacityBytes - this.usedBytes)
    const all = [...this.objects.values()]
    return {
      disks: { roomBytes: copiesDefault * roomBytes, usedBytes: copiesDefault * this.usedBytes },
      quotaBytes,
      ...undo,
      shared: keys.map((key) => all.filter(({ bytes }) => bytes === this.get(key).bytes).length > 1),
    }
  }

  admit(bytes: number, freesSpace: boolean): void {
    if (bytes > 0 && this.lacksLeases && !freesSpace) throw new StoreError('OVERLOADED', 'too many leases')
    const room = this.capacityBytes + (freesSpace ? this.reserveBytes : 0) - this.usedBytes - this.uploadingBytes
    if (bytes > 0 && (this.isFull || bytes > room)) throw new StoreError('NO_SPACE', 'the disks are full')
    this.uploadingBytes += bytes
    this.uploadedBytes += bytes
  }

  get bytes(): number {
    return sizeOf(this.objects)
  }

  list(prefix: string): DataObject[] {
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort()
    return keys.map((key) => ({ key, size: (this.objects.get(key) as StoredObject).bytes.length }))
  }

  /** Returns a function that restores the present state. */
  backUp(): () => void {
    const saved = new Map(this.objects)
    return () => {
      this.objects = new Map(saved)
    }
  }

  /** Applies all changes or none, and returns their version. */
  apply(changes: readonly ObjectChange[], uploads: Uploads, modifiedMs: number): number {
    if (changes.length > limits.commitObjectsMax) throw new StoreError('INVALID_ARGUMENT', 'too many operations')
    const next = new Map(this.objects)
    const empty = { version: ++this.#version, modifiedMs, text: '', bytes: new Uint8Array(0) }
    for (const change of changes) {
      const { key } = change
      const wanted = 'ifVersion' in change ? change.ifVersion : undefined
      if (wanted !== undefined && wanted !== (next.get(key)?.version ?? 'absent')) {
        throw new StoreError('CONDITION_FAILED', `${key} has another version`)
      }
      if (change.kind === 'record') next.set(key, { ...empty, text: change.text })
      else if (change.kind === 'put') next.set(key, { ...empty, bytes: uploads.get(key) as Uint8Array })
      else if (change.kind === 'copy') next.set(key, { ...this.get(change.from), version: empty.version, modifiedMs })
      else if (!next.delete(key)) throw new StoreError('NOT_FOUND', `${key} does not exist`)
    }
    if (sizeOf(next) > Math.max(this.quotaBytes, this.bytes)) throw new StoreError('QUOTA_EXCEEDED', 'over the quota')
    this.objects = next
    return empty.version
  }

  get(key: string): StoredObject {
    const found = this.objects.get(key)
    if (found === undefined) throw new StoreError('NOT_FOUND', `${key} does not exist`)
    return found
  }
}

/** What happens to a commit. Except with `done`, the client gets a timeout. A `late` commit arrives after that. */
export type Fate = 'done' | 'lost-request' | 'lost-reply' | 'late'
export const lateMs = 300

export type Request = 'record' | 'list' | 'space' | 'open' | 'read' | 'upload' | 'commit'

export class MemoryPort implements ObjectPort {
  /** Called when a commit is sent. If it crashes the process, the commit is still on its way. */
  fate: (changes: readonly ObjectChange[]) => Fate = () => 'done'
  /** The extra time that a request takes to arrive. A commit gives its first key. */
  delayMs: (request: Request, key: string) => number = () => 0
  isDown = false
  /** Changes the bytes of a read that its caller verifies. */
  damage: (bytes: Uint8Array) => void = () => undefined
  /** All reads that were served. `isIntact` is the caller's verdict, if it gave one. */
  readonly reads: { readonly length: number; readonly isIntact: boolean | undefined }[] = []
  readonly #store: MemoryStore
  readonly #world: World
  readonly #host: SimProcess
  readonly #random: Seeded

  constructor(store: MemoryStore, world: World, host: SimProcess, random: Seeded) {
    this.#store = store
    this.#world = world
    this.#host = host
    this.#random = random
  }

  checkVersion(): Promise<void> {
    return Promise.resolve()
  }

  reaches(version: number): Promise<boolean> {
    return Promise.resolve(this.#store.clusterVersion >= version)
  }

  record(key: string, signal: AbortSignal): Promise<StoredRecord | undefined> {
    return this.#call('record', key, signal, () => this.#store.objects.get(key))
  }

  list(prefix: string, signal: AbortSignal): Promise<DataObject[]> {
    return this.#call('list', prefix, signal, () => this.#store.list(prefix))
  }

  names(signal: AbortSignal, prefix = ''): Promise<string[]> {
    const names = (): string[] =>
      this.#store.list(prefix).map(({ key }) => key.slice(0, key.indexOf('/', prefix.length)))
    return this.#call('list', '', signal, () => [...new Set(names())])
  }

  /** A deleted object is unreadable at once, as if the cluster had no grace period. */
  async open(key: string, signal: AbortSignal): Promise<RangeReader> {
    await this.#call('open', key, signal, () => this.#store.get(key))
    return (from, to, check) =>
      this.#call('read', key, signal, () => {
        const stored = this.#store.get(key).bytes.subarray(from, to)
        const sent = stored.slice()
        if (check !== undefined) this.damage(sent)
        const isIntact = check && pagesMatch(simHasher.sumInto, sent, check)
        this.reads.push({ length: to - from, isIntact })
        return isIntact === false ? stored.slice() : sent
      })
  }

  space(keys: readonly string[], signal: AbortSignal): Promise<SpaceReport> {
    return this.#call('space', keys[0] ?? '', signal, () => this.#store.space(keys, Math.floor(this.#world.nowMs)))
  }

  async commit(changes: readonly ObjectChange[], options: CommitOptions): Promise<void> {
    const uploads = new Map<string, Uint8Array>()
    try {
      await this.#commit(changes, options, uploads)
    } finally {
      for (const { length } of uploads.values()) this.#store.uploadingBytes -= length
    }
  }

  async #commit(
    changes: readonly ObjectChange[],
    options: CommitOptions,
    uploads: Map<string, Uint8Array>,
  ): Promise<void> {
    const { signal, guard, freesSpace = false } = options
    for (const change of changes) {
      if (change.kind !== 'put') continue
      const pieces: Uint8Array[] = []
      for await (const piece of change.body()) pieces.push(piece.slice())
      const bytes = concatBytes(pieces)
      if (bytes.length !== change.size) throw new Error(`${change.key} has ${bytes.length} of ${change.size} bytes`)
      await this.#call('upload', change.key, signal, () => {
        this.#store.admit(bytes.length, freesSpace)
        uploads.set(change.key, bytes)
      })
    }
    if (guard === undefined) await this.#send(changes, uploads, signal)
    else await guard((record) => this.#send([...changes, record], uploads, signal))
  }

  async #send(changes: readonly ObjectChange[], uploads: Uploads, signal: AbortSignal): Promise<number> {
    const fate = this.fate(changes)
    const apply = (): number => this.#store.apply(changes, uploads, this.#world.nowMs)
    if (fate === 'late') this.#world.after(this.#random.between(10, lateMs), 'late', undefined, () => attempt(apply))
    return this.#call('commit', changes[0]?.key ?? '', signal, () => {
      if (fate === 'done') return apply()
      if (fate === 'lost-reply') attempt(apply)
      throw new StoreError('TIMEOUT', 'no reply')
    })
  }

  /** The request arrives even if the process has crashed or cancelled. The reply waits while the process is paused. */
  #call<T>(request: Request, key: string, signal: AbortSignal, serve: () => T): Promise<T> {
    const reply = new Promise<T>((resolve, reject) => {
      throwIfAborted(signal)
      this.#world.after(this.#random.between(0.1, 2) + this.delayMs(request, key), request, undefined, () => {
        const { value, error } = attempt(this.isDown ? unavailable : serve)
        if (!this.#host.alive) return
        const deliver = (): void => (error === undefined ? resolve(value as T) : reject(error))
        this.#world.after(this.#random.between(0.1, 2), 'reply', this.#host, deliver)
      })
    })
    return withSignal(reply, signal)
  }
}

function attempt<T>(work: () => T): { value?: T; error?: StoreError } {
  try {
    return { value: work() }
  } catch (error) {
    if (error instanceof StoreError) return { error }
    throw error
  }
}

function unavailable(): never {
  throw new StoreError('UNAVAILABLE', 'no node answers')
}
