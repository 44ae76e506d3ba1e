/**
 * Shares one open volume among all connections to a name, and detaches it after the last one.
 *
 * Invariants: a volume with accepted writes is closed only once they are flushed, it has failed, or the server stops.
 * After writes were lost the volume is refused, because a client that reconnects would take its next flush to cover them.
 * A new volume of the same name has lost nothing. With spools, each attachment is a session. A dead one answers EIO, also
 * after a restart and with a takeover, until its client has disconnected on purpose.
 */

import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import type { AttachMode } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { SpoolFolders } from '../../ports/files.ts'
import { taskOf, type WithTasks } from '../../ports/tasks.ts'
import type { Volume, VolumeEntry, Volumes } from '../../sdk/api/volume-types.ts'
import { beginSession, resumeSession } from '../../sdk/volumes/sessions/begin.ts'
import { VolumeSession } from '../../sdk/volumes/sessions/session.ts'
import { atMost, type ExportFacts, type Exports, type Lease, Turns } from './exports.ts'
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
  /** Without them, a crash loses the writes that were not flushed. */
  readonly spools?: { readonly folders: SpoolFolders; readonly machine: string } | undefined
}

interface Shared {
  readonly volume: Volume
  readonly isReadOnly: boolean
  readonly createdMs: number
  failure: StoreError | undefined
  users: number
  /** It is from an earlier process, and no client has connected since. */
  isResumed: boolean
  /** The last client has disconnected on purpose. */
  isLeft: boolean
  retry: NodeJS.Timeout | undefined
  /** The last logged reason for a failed detach. */
  reported: string | undefined
}

/** Only answered writes count. In write-through mode, a write is answered after it is durable. */
function hasUnflushedWrites({ isDirty, mode }: Volume): boolean {
  return isDirty && mode === 'write-back'
}

export class Attachments implements Exports {
  readonly #settings: AttachSettings
  readonly #limits: NbdLimits
  /** What a new connection joins. */
  readonly #current = new Map<string, Shared>()
  /** Also has volumes that were deleted and created again under their connections. */
  readonly #open = new Set<Shared>()
  /** Dead sessions whose clients may still run. */
  readonly #dead = new Map<string, Shared>()
  /** Attaching and detaching one name never overlap. */
  readonly #turns = new Turns()
  readonly #attachedBefore = new Set<string>()
  /** The volumes that have lost writes. A session keeps its own client away from them. */
  readonly #lost: { readonly name: string; readonly createdMs: number; readonly isSession?: boolean }[] = []
  readonly #closing = new Set<Promise<void>>()
  readonly #givingUp = new AbortController()
  #isStopping = false

  constructor(settings: AttachSettings, limits: NbdLimits) {
    this.#settings = settings
    this.#limits = limits
  }

  resume(): void {
    const { volumes, spools, client, mode } = this.#settings
    for (const name of spools?.folders.names() ?? []) {
      const settings = { client, writesThrough: mode === 'write-through' }
      const session = spools && resumeSession(volumes, name, spools.folders.folder(name), settings)
      if (session === undefined) continue
      this.#share(session, session.identity.createdMs, mode).isResumed = true
    }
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
    return this.#turns.run(name, async () => {
      const earlier = await this.#earlierSession(name)
      if (earlier !== undefined) return this.#lease(earlier)
      const entry = await this.#find(name)
      const shared = await this.#reusable(entry)
      // The volume may have failed while this call waited.
      this.#checkServed(entry)
      return this.#lease(shared ?? (await this.#earlierSession(name)) ?? (await this.#attach(entry)))
    })
  }

  /** Flushes and detaches every volume. Returns the names of those that have lost writes, now or earlier. */
  async stop(): Promise<string[]> {
    this.#isStopping = true
    const { flushMs, cleanMs } = this.#limits
    const names = new Set([...this.#turns.names(), ...[...this.#open].map(({ volume }) => volume.name)])
    const detachAll = async (name: string): Promise<void> => {
      for (const shared of this.#open) if (shared.volume.name === name) await this.#detach(shared)
    }
    const detached = Promise.all([...names].map((name) => this.#turns.run(name, () => detachAll(name))))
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

  #checkServed({ name, createdMs }: VolumeEntry): void {
    if (this.#isStopping) throw new StoreError('SHUTTING_DOWN', 'the NBD gateway is stopping')
    if (!this.#lost.some((lost) => lost.name === name && lost.createdMs === createdMs && !lost.isSession)) return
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

  /** The session that the client may have used before its connection broke. */
  async #earlierSession(name: string): Promise<Shared | undefined> {
    const current = this.#current.get(name)
    if (current?.isResumed) {
      // The lease reports a failure. A resize may have come since the earlier process.
      await current.volume.refresh({ signal: this.#givingUp.signal }).catch(() => undefined)
      return current
    }
    const dead = this.#dead.get(name)
    if (dead === undefined || dead.isResumed) return dead
    // Its client has had an error from this process. Another one may use a new volume of that name.
    if ((await this.#find(name)).createdMs === dead.createdMs) return dead
    this.#forget(dead)
    return undefined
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

  async #attach({ name, readOnly, createdMs, attachment }: VolumeEntry): Promise<Shared> {
    const mode = readOnly ? 'read-only' : this.#settings.mode
    const wanted = this.#settings.takeOver
    const takeOver = (typeof wanted === 'boolean' ? wanted : wanted.includes(name)) && !this.#attachedBefore.has(name)
    const volume = await this.#openVolume(name, mode, takeOver)
    if (takeOver) this.#attachedBefore.add(name)
    // A reconnect has the same handshake as a new client, so only the operator knows which this is.
    if (takeOver && attachment?.mode === 'write-back') {
      const advice = 'if its guest or mount still ran at the takeover, stop it now: it may write wrong data'
      this.#settings.log.warn('volume taken over without its spool', { volume: name, from: attachment.client, advice })
    }
    this.#settings.log.info('volume attached', { volume: name, mode })
    return this.#share(volume, createdMs, mode)
  }

  async #openVolume(name: string, mode: AttachMode, takeOver: boolean): Promise<Volume> {
    const { volumes, client, spools, log } = this.#settings
    // A client that leaves does not cancel this: a cancelled call could leave the volume marked as attached.
    const { signal } = this.#givingUp
    // An earlier volume of this name has the folder until it notices its deletion.
    const earlier = this.#current.get(name)
    if (earlier?.volume instanceof VolumeSession) {
      earlier.volume.giveUp()
      earlier.volume.forget()
      this.#current.delete(name)
    }
    if (spools !== undefined && mode === 'write-back') {
      const settings = { client, machine: spools.machine, replaces: takeOver ? 'any' : 'none', signal } as const
      try {
        return await beginSession(volumes, name, spools.folders.folder(name), { ...settings, isPlain: true })
      } catch (error) {
        if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
        log.warn('volume has no spool', { volume: name, reason: error.message })
      }
    }
    return volumes.open(name, { mode, client, takeOver, signal })
  }

  #share(volume: Volume, createdMs: number, mode: AttachMode): Shared {
    const facts = { volume, createdMs, isReadOnly: mode === 'read-only', isResumed: false, isLeft: false }
    const shared: Shared = { ...facts, failure: undefined, users: 0, retry: undefined, reported: undefined }
    this.#current.set(volume.name, shared)
    this.#open.add(shared)
    volume.failed.then((error) => this.#onFailure(shared, error)).catch(() => undefined)
    return shared
  }

  #forget(shared: Shared): void {
    const { volume } = shared
    if (this.#dead.get(volume.name) !== shared || !(volume instanceof VolumeSession)) return
    this.#dead.delete(volume.name)
    volume.forget()
  }

  #lease(shared: Shared): Lease {
    shared.users++
    clearTimeout(shared.retry)
    shared.isResumed = false
    shared.isLeft = false
    const release = async (isFinal = false): Promise<void> => {
      if (--shared.users > 0) return
      shared.isLeft = isFinal
      if (isFinal) this.#forget(shared)
      await this.#detachIfUnused(shared)
    }
    const { volume, isReadOnly } = shared
    // A connection keeps the size that it was told.
    const attachment = {
      volume,
      isReadOnly,
      size: volume.size,
      lacksSpool: !(volume instanceof VolumeSession),
      get failure() {
        return shared.failure
      },
    }
    return { attachment, release }
  }

  #detachIfUnused(shared: Shared): Promise<void> {
    return this.#turns.run(shared.volume.name, async () => {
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
      // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
      shared.retry = setTimeout(() => void this.#detachIfUnused(shared), this.#limits.detachRetryMs)
      return failure
    }
    log.info('volume detached', { volume: volume.name })
    // A resumed session counts as the first attachment.
    if (this.#settings.takeOver !== false) this.#attachedBefore.add(volume.name)
    this.#close(shared)
    return undefined
  }

  #onFailure(shared: Shared, error: StoreError): void {
    const { name } = shared.volume
    shared.failure = error
    if (!this.#open.has(shared)) return
    const lostWrites = hasUnflushedWrites(shared.volume)
    const isSession = shared.volume instanceof VolumeSession
    if (lostWrites) this.#lost.push({ name, createdMs: shared.createdMs, isSession })
    if (isSession && this.#current.get(name) === shared) {
      this.#dead.set(name, shared)
      if (shared.isLeft) this.#forget(shared)
    }
    const advice = this.#dead.has(name) ? { advice: 'its client gets EIO until it disconnects: restart it' } : {}
    this.#settings.log.error('volume failed', { volume: name, reason: error.message, lostWrites, ...advice })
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
