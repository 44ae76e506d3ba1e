/**
 * Shares one open volume among all connections to a name, and detaches it after the last one.
 *
 * Invariants: a volume with accepted writes is closed only once they are flushed, it has failed, or the server stops.
 * After writes were lost the volume is refused, because a client that reconnects would take its next flush to cover them.
 * A new volume of the same name has lost nothing.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { AttachMode } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { Sample } from '../../ports/metrics.ts'
import { taskOf, type WithTasks } from '../../ports/tasks.ts'
import type { Volume, VolumeEntry, Volumes } from '../../sdk/api/volume-types.ts'
import type { NbdLimits } from './limits.ts'

export interface AttachSettings extends WithTasks {
  readonly volumes: Volumes
  readonly log: Log
  /** Shown as the volume's attachment. */
  readonly client: string
  /** Snapshots are read-only in every mode. */
  readonly mode: AttachMode
  /** All volumes, or the named ones. Only a first attachment takes over. Otherwise two gateways would take a volume from each other in turns. */
  readonly takeOver: boolean | readonly string[]
}

export interface ExportFacts {
  readonly size: number
  readonly isReadOnly: boolean
}

export interface Attachment extends ExportFacts {
  readonly volume: Volume
  /** Why the volume is unusable. */
  readonly failure: StoreError | undefined
}

export interface Lease {
  readonly attachment: Attachment
  /** Call it once, after the connection's last request has settled. After the last one, it waits for the detach. */
  release(): Promise<void>
}

interface Shared extends Omit<Attachment, 'size'> {
  readonly createdMs: number
  failure: StoreError | undefined
  users: number
  retry: NodeJS.Timeout | undefined
  /** The last logged reason for a failed detach. */
  reported: string | undefined
}

/** Only answered writes count. In write-through mode, a write is answered after it is durable. */
function hasUnflushedWrites({ isDirty, mode }: Volume): boolean {
  return isDirty && mode === 'write-back'
}

/** Waits for `work`, but at most `ms`. */
export async function atMost(ms: number, work: Promise<unknown>): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  await Promise.race([work, new Promise((resolve) => (timer = setTimeout(resolve, ms)))])
  clearTimeout(timer)
}

export class Attachments {
  readonly #settings: AttachSettings
  readonly #limits: NbdLimits
  /** What a new connection joins. */
  readonly #current = new Map<string, Shared>()
  /** Also has volumes that were deleted and created again under their connections. */
  readonly #open = new Set<Shared>()
  readonly #turns = new Map<string, { readonly mutex: Mutex; callers: number }>()
  readonly #attachedBefore = new Set<string>()
  /** The volumes that have lost writes. */
  readonly #lost: Pick<VolumeEntry, 'name' | 'createdMs'>[] = []
  readonly #closing = new Set<Promise<void>>()
  readonly #givingUp = new AbortController()
  #isStopping = false

  constructor(settings: AttachSettings, limits: NbdLimits) {
    this.#settings = settings
    this.#limits = limits
  }

  async names(): Promise<string[]> {
    const entries = await this.#settings.volumes.list({ signal: this.#givingUp.signal })
    return entries.filter(({ state }) => state === 'ready').map(({ name }) => name)
  }

  samples(): Sample[] {
    return [
      { name: 'holdfast_nbd_volumes', value: this.#open.size },
      { name: 'holdfast_nbd_volumes_with_lost_writes', value: this.#lost.length },
      { name: 'holdfast_nbd_unflushed_bytes', value: this.#dirtyBytes() },
    ]
  }

  #dirtyBytes(): number {
    return [...this.#open].reduce((sum, { volume }) => sum + volume.dirtyBytes, 0)
  }

  /** Does not attach the volume. */
  async describe(name: string): Promise<ExportFacts> {
    const { size, readOnly } = await this.#find(name)
    return { size, isReadOnly: readOnly || this.#settings.mode === 'read-only' }
  }

  acquire(name: string): Promise<Lease> {
    return this.#inTurn(name, async () => {
      const entry = await this.#find(name)
      const shared = await this.#reusable(entry)
      // The volume may have failed while this call waited.
      this.#checkServed(entry)
      return this.#lease(shared ?? (await this.#attach(entry)))
    })
  }

  /** Flushes and detaches every volume. Returns the names of those that have lost writes, now or earlier. */
  async stop(): Promise<string[]> {
    this.#isStopping = true
    const { flushMs, cleanMs } = this.#limits
    const names = new Set([...this.#turns.keys(), ...[...this.#open].map(({ volume }) => volume.name)])
    const detachAll = async (name: string): Promise<void> => {
      for (const shared of this.#open) if (shared.volume.name === name) await this.#detach(shared)
    }
    const detached = Promise.all([...names].map((name) => this.#inTurn(name, () => detachAll(name))))
    // A cluster that is short of space takes writes slowly.
    for (let before = Number.POSITIVE_INFINITY; this.#dirtyBytes() < before; await atMost(flushMs, detached))
      before = this.#dirtyBytes()
    const left = [...this.#open]
    for (const shared of left) {
      if (hasUnflushedWrites(shared.volume)) this.#lost.push({ name: shared.volume.name, createdMs: shared.createdMs })
      this.#settings.log.warn('volume stays marked as attached', { volume: shared.volume.name })
      this.#close(shared)
    }
    await atMost(cleanMs, Promise.all(this.#closing))
    this.#givingUp.abort()
    await Promise.all(this.#closing)
    return [...new Set(this.#lost.map(({ name }) => name))].sort()
  }

  /** Attaching and detaching one name never overlap. */
  async #inTurn<T>(name: string, work: () => Promise<T>): Promise<T> {
    const turn = this.#turns.get(name) ?? { mutex: new Mutex(), callers: 0 }
    this.#turns.set(name, turn)
    turn.callers++
    try {
      return await turn.mutex.run(work)
    } finally {
      if (--turn.callers === 0) this.#turns.delete(name)
    }
  }

  #checkServed({ name, createdMs }: VolumeEntry): void {
    if (this.#isStopping) throw new StoreError('SHUTTING_DOWN', 'the NBD gateway is stopping')
    if (!this.#lost.some((lost) => lost.name === name && lost.createdMs === createdMs)) return
    const advice = 'restart its user, then restart this gateway'
    throw new StoreError('CONDITION_FAILED', `volume ${name} lost writes that were not flushed: ${advice}`)
  }

  async #find(name: string): Promise<VolumeEntry> {
    if (name === '') throw new StoreError('NOT_FOUND', 'there is no default export: give the name of a volume')
    const entry = await this.#settings.volumes.info(name, { signal: this.#givingUp.signal })
    if (entry.state !== 'ready') throw new StoreError('NOT_FOUND', `volume ${name} is not ready: it is ${entry.state}`)
    this.#checkServed(entry)
    return entry
  }

  async #reusable({ name, size, createdMs }: VolumeEntry): Promise<Shared | undefined> {
    const shared = this.#current.get(name)
    // An earlier volume of this name fails by itself when it notices its deletion.
    if (shared?.createdMs !== createdMs) return undefined
    if (shared.users === 0) {
      const error = await this.#detach(shared)
      // A detach that failed after its flush leaves a volume that takes no more calls.
      if (error !== undefined && this.#open.has(shared) && !shared.volume.isDirty) throw error
    }
    if (!this.#open.has(shared)) return undefined
    if (shared.volume.size < size) await shared.volume.refresh({ signal: this.#givingUp.signal })
    return shared
  }

  async #attach({ name, readOnly, createdMs }: VolumeEntry): Promise<Shared> {
    const { volumes, client, log } = this.#settings
    const mode = readOnly ? 'read-only' : this.#settings.mode
    const wanted = this.#settings.takeOver
    const takeOver = (typeof wanted === 'boolean' ? wanted : wanted.includes(name)) && !this.#attachedBefore.has(name)
    // A client that leaves does not cancel this: a cancelled call could leave the volume marked as attached.
    const volume = await volumes.open(name, { mode, client, takeOver, signal: this.#givingUp.signal })
    if (takeOver) this.#attachedBefore.add(name)
    const facts = { isReadOnly: mode === 'read-only', createdMs }
    const shared: Shared = { ...facts, volume, failure: undefined, users: 0, retry: undefined, reported: undefined }
    this.#current.set(name, shared)
    this.#open.add(shared)
    volume.failed.then((error) => this.#onFailure(shared, error)).catch(() => undefined)
    log.info('volume attached', { volume: name, mode })
    return shared
  }

  #lease(shared: Shared): Lease {
    shared.users++
    clearTimeout(shared.retry)
    const release = async (): Promise<void> => {
      if (--shared.users === 0) await this.#detachIfUnused(shared)
    }
    const { volume, isReadOnly } = shared
    // A connection keeps the size that it was told.
    const attachment = {
      volume,
      isReadOnly,
      size: volume.size,
      get failure() {
        return shared.failure
      },
    }
    return { attachment, release }
  }

  #detachIfUnused(shared: Shared): Promise<void> {
    return this.#inTurn(shared.volume.name, async () => {
      if (shared.users === 0) await this.#detach(shared)
    })
  }

  /** Returns the error if it fails, and then tries again later. */
  async #detach(shared: Shared): Promise<StoreError | undefined> {
    const { log } = this.#settings
    const { volume } = shared
    if (!this.#open.has(shared)) return undefined
    clearTimeout(shared.retry)
    const task = taskOf(this.#settings, 'detach volumes')
    try {
      await volume.detach({ signal: this.#givingUp.signal })
      task.succeeded()
    } catch (error) {
      const failure = asStoreError(error, `detach volume ${volume.name}`)
      if (!this.#open.has(shared)) return failure
      if (shared.reported !== failure.code) {
        log.warn('volume could not be detached', { volume: volume.name, reason: failure.message })
      }
      shared.reported = failure.code
      task.failed(failure)
      shared.retry = setTimeout(() => void this.#detachIfUnused(shared), this.#limits.detachRetryMs)
      return failure
    }
    log.info('volume detached', { volume: volume.name })
    this.#close(shared)
    return undefined
  }

  #onFailure(shared: Shared, error: StoreError): void {
    const { name } = shared.volume
    shared.failure = error
    if (!this.#open.has(shared)) return
    const lostWrites = hasUnflushedWrites(shared.volume)
    if (lostWrites) this.#lost.push({ name, createdMs: shared.createdMs })
    this.#settings.log.error('volume failed', { volume: name, reason: error.message, lostWrites })
    this.#close(shared)
  }

  /** Closing frees overwritten space and may take seconds, so only a stop waits for it. */
  #close(shared: Shared): void {
    const { volume } = shared
    if (!this.#open.delete(shared)) return
    clearTimeout(shared.retry)
    if (this.#current.get(volume.name) === shared) this.#current.delete(volume.name)
    const closing: Promise<void> = volume
      .close({ signal: this.#givingUp.signal })
      .catch(() => undefined)
      .finally(() => this.#closing.delete(closing))
    this.#closing.add(closing)
  }
}
