/**
 * Shares one open volume among all connections to a name, and detaches it after the last one.
 *
 * Invariants: a volume with accepted writes is closed only once they are flushed, it has failed, or the server stops.
 * After writes were lost the name is refused, because a client that reconnects would take its next flush to cover them.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { AttachMode } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { Volume, VolumeEntry, Volumes } from '../../sdk/api/volume-types.ts'
import type { NbdLimits } from './limits.ts'

export interface AttachSettings {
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

interface Shared extends Attachment {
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

export function stoppingError(): StoreError {
  return new StoreError('SHUTTING_DOWN', 'the NBD gateway is stopping')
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
  readonly #lost = new Set<string>()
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
      this.#checkServed(name)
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
    await atMost(flushMs, Promise.all([...names].map((name) => this.#inTurn(name, () => detachAll(name)))))
    const left = [...this.#open]
    for (const shared of left) {
      if (hasUnflushedWrites(shared.volume)) this.#lost.add(shared.volume.name)
      this.#settings.log.warn('volume stays marked as attached', { volume: shared.volume.name })
      this.#close(shared)
    }
    await atMost(cleanMs, Promise.all(this.#closing))
    this.#givingUp.abort()
    await Promise.all(this.#closing)
    return [...this.#lost].sort()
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

  #checkServed(name: string): void {
    if (this.#isStopping) throw stoppingError()
    if (!this.#lost.has(name)) return
    const advice = 'restart its user, then restart this gateway'
    throw new StoreError('CONDITION_FAILED', `volume ${name} lost writes that were not flushed: ${advice}`)
  }

  async #find(name: string): Promise<VolumeEntry> {
    this.#checkServed(name)
    if (name === '') throw new StoreError('NOT_FOUND', 'there is no default export: give the name of a volume')
    const entry = await this.#settings.volumes.info(name, { signal: this.#givingUp.signal })
    if (entry.state !== 'ready') throw new StoreError('NOT_FOUND', `volume ${name} is not ready: it is ${entry.state}`)
    return entry
  }

  async #reusable({ name, size, createdMs }: VolumeEntry): Promise<Shared | undefined> {
    const shared = this.#current.get(name)
    if (shared === undefined) return undefined
    if (shared.users === 0) {
      const error = await this.#detach(shared)
      // A detach that failed after its flush leaves a volume that takes no more calls.
      if (error !== undefined && this.#open.has(shared) && !shared.volume.isDirty) throw error
    }
    if (!this.#open.has(shared)) return undefined
    if (shared.createdMs !== createdMs) {
      if (hasUnflushedWrites(shared.volume)) this.#lost.add(name)
      return undefined
    }
    if (shared.size >= size) return shared
    const advice = shared.users > 0 ? 'end its other connections first' : 'try again when its writes are flushed'
    throw new StoreError('CONDITION_FAILED', `volume ${name} was resized and is still open at its old size: ${advice}`)
  }

  async #attach({ name, readOnly, createdMs }: VolumeEntry): Promise<Shared> {
    const { volumes, client, log } = this.#settings
    const mode = readOnly ? 'read-only' : this.#settings.mode
    const wanted = this.#settings.takeOver
    const takeOver = (typeof wanted === 'boolean' ? wanted : wanted.includes(name)) && !this.#attachedBefore.has(name)
    // A client that leaves does not cancel this: a cancelled call could leave the volume marked as attached.
    const volume = await volumes.open(name, { mode, client, takeOver, signal: this.#givingUp.signal })
    if (takeOver) this.#attachedBefore.add(name)
    const facts = { size: volume.size, isReadOnly: mode === 'read-only', createdMs }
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
    return { attachment: shared, release }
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
    try {
      await volume.detach({ signal: this.#givingUp.signal })
    } catch (error) {
      const failure = asStoreError(error, `detach volume ${volume.name}`)
      if (!this.#open.has(shared)) return failure
      if (shared.reported !== failure.code) {
        log.warn('volume could not be detached', { volume: volume.name, reason: failure.message })
      }
      shared.reported = failure.code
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
    if (lostWrites) this.#lost.add(name)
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
