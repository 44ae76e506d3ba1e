/**
 * A volume that outlives its process, and that two machines can share during a migration. See docs/design/volumes.md.
 *
 * Invariants: a change is answered only when it is in the spool or durable. A flush is answered only when the spool has
 * dropped what it covers, because a replay would otherwise put older data over it.
 */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { Mutex } from '../../../base/async/mutex.ts'
import type { Head } from '../../../core/volume/records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { SessionInfo } from '../../../model/gateways/volume-sessions.ts'
import { quote } from '../../../model/names.ts'
import type { AttachMode } from '../../../model/volumes.ts'
import type { CallLimits } from '../../api/call-limits.ts'
import type { Volume, VolumeExtent } from '../../api/volume-types.ts'
import { within, withSignal } from '../../call/scope.ts'
import { attachedError } from '../attach.ts'
import type { EngineEnv } from '../engine/state.ts'
import { changeHead, hasCode, randomToken, type VolumeRecords } from '../heads.ts'
import type { OpenVolume } from '../open-volume.ts'
import { retryOutages } from '../outages.ts'
import { Gate } from './gate.ts'
import { Keeper } from './keeper.ts'
import { isHolder, roleOf, without } from './roles.ts'
import type { Death, SessionIdentity, Spool } from './spool.ts'

/** The session flushes by itself after this share of the spool's limit, so that writers seldom wait. */
const flushShare = 1 / 3

export interface SessionSettings {
  /** Shown as the volume's attachment. */
  readonly client: string
  /** Every change includes a flush. */
  readonly writesThrough?: boolean | undefined
}

export class VolumeSession implements Volume {
  readonly name: string
  readonly mode: AttachMode
  /** Resolves when the session is dead. */
  readonly failed: Promise<StoreError>
  readonly #env: EngineEnv
  readonly #spool: Spool
  readonly #settings: SessionSettings
  readonly #gate: Gate
  readonly #keeper: Keeper
  readonly #detaching = new Mutex()
  readonly #markings = new WeakMap<OpenVolume, Coalescer<void>>()
  #onDeath: (error: StoreError) => void = () => undefined
  #death: Death | undefined
  #isForgotten = false

  /** `volume` is open, and the spool is then empty. */
  constructor(env: EngineEnv, name: string, spool: Spool, settings: SessionSettings, volume: OpenVolume | undefined) {
    this.name = name
    this.mode = spool.state.isReadOnly ? 'read-only' : 'write-back'
    this.#env = env
    this.#spool = spool
    this.#settings = settings
    this.#gate = new Gate(env.clock)
    this.failed = new Promise((resolve) => {
      this.#onDeath = resolve
    })
    this.#keeper = new Keeper({
      env,
      name,
      spool,
      client: settings.client,
      gate: this.#gate,
      flush: (open, signal) => this.#flush(open, { signal }),
      die: (death) => this.#die(death),
    })
    if (volume !== undefined) this.#keeper.serve(volume)
    if (spool.state.death === null) this.#keeper.start()
    else this.#die(spool.state.death)
  }

  get identity(): SessionIdentity {
    return this.#spool.state
  }

  get size(): number {
    return this.#spool.state.size
  }

  get state(): SessionInfo['state'] {
    if (this.#gate.failure !== undefined) return 'dead'
    if (this.#keeper.volume !== undefined) return 'active'
    return this.#keeper.isStandby ? 'standby' : 'resuming'
  }

  /** What every call rejects with, once the session is dead, detached or closed. */
  get failure(): StoreError | undefined {
    return this.#gate.failure
  }

  /** What it waits for. */
  get trouble(): StoreError | undefined {
    return this.#keeper.volume?.trouble ?? this.#keeper.trouble
  }

  get isDirty(): boolean {
    return this.#death?.hasLoss ?? !this.#spool.isEmpty
  }

  get dirtyBytes(): number {
    return this.#keeper.volume?.dirtyBytes ?? this.#spool.bytes
  }

  get spooledBytes(): number {
    return this.#spool.bytes
  }

  refresh(options: CallLimits = {}): Promise<void> {
    return this.#gate.pass(options, async (volume) => {
      await volume.refresh(options)
      this.#spool.grow(volume.size)
    })
  }

  read(offset: number, length: number, options: CallLimits = {}): Promise<Uint8Array> {
    return this.#gate.pass(options, (volume) => volume.read(offset, length, options))
  }

  extents(offset: number, length: number, options: CallLimits = {}): Promise<VolumeExtent[]> {
    return this.#gate.pass(options, (volume) => volume.extents(offset, length, options))
  }

  write(offset: number, bytes: Uint8Array, options: CallLimits = {}): Promise<void> {
    return this.#change(options, (volume) => volume.write(offset, bytes, options))
  }

  trim(offset: number, length: number, options: CallLimits = {}): Promise<void> {
    return this.#change(options, (volume) => volume.trim(offset, length, options))
  }

  flush(options: CallLimits = {}): Promise<void> {
    // A standby flushed before it handed the volume over. QEMU flushes when it exits, which must not move the volume.
    if (this.state === 'standby') return Promise.resolve()
    return this.#gate.pass(options, (volume) => this.#flush(volume, options))
  }

  /**
   * For a new user, who must not write in turns with the other session of a migration. Rejects while there is one, unless
   * `force`. A holder then fences the other. A standby dies, because the holder may have writes that are not flushed.
   */
  async standAlone(force: boolean, signal: AbortSignal): Promise<void> {
    const { id } = this.identity
    const change = (now: VolumeRecords): Partial<Head> | undefined => {
      const { attachment } = now.head
      // An idle session would learn of a takeover only at its next heartbeat. The count of a named one may have grown since this read.
      const role = isHolder(now.head, id) || attachment?.standby?.id === id ? 'holder' : roleOf(now, this.#spool)
      if (typeof role !== 'string') this.#die(role)
      if (attachment?.session === undefined || attachment.standby === undefined) return undefined
      const { standby, ...alone } = attachment
      const isStandby = standby.id === id
      if (!isStandby && attachment.session.id !== id) return undefined
      if (!force) {
        const other = quote((isStandby ? attachment.session : standby).machine)
        const advice = `a migration shares it with ${other}, so detach it there, or take it over (--force)`
        throw attachedError(this.name, attachment, advice)
      }
      if (isStandby) this.giveUp()
      return isStandby ? undefined : { attachment: alone }
    }
    await retryOutages(this.#env, this.name)(() => changeHead(this.#env, this.name, signal, change), signal)
  }

  /** Ends the session after a last flush. Other calls wait meanwhile. If it rejects, the session goes on. */
  detach(options: CallLimits = {}): Promise<void> {
    return within(this.#env.clock, options, `detach volume ${this.name}`, (signal) =>
      this.#detaching.run(async () => {
        if (this.#death === undefined && this.#isForgotten) return
        this.#gate.setPaused(true)
        try {
          await this.#gate.drained(signal)
          const isFlushed = this.#spool.isEmpty && this.#keeper.volume?.isDirty !== true && this.failure === undefined
          if (!isFlushed) await this.#gate.pass({ signal }, (volume) => this.#flush(volume, { signal }), true)
          await this.#release(signal)
        } finally {
          this.#gate.setPaused(false)
        }
      }),
    )
  }

  /** Releases the memory. Without a detach, the session stays in its folder, and the next process resumes it. */
  async close(options: CallLimits = {}): Promise<void> {
    const isDetached = this.#isForgotten && this.#death === undefined
    this.#gate.fail(new StoreError('SHUTTING_DOWN', `the session of volume ${this.name} is closed`))
    const stopped = this.#keeper.stop()
    // After a detach, this frees overwritten space.
    if (isDetached) await this.#keeper.volume?.close(options).catch(() => undefined)
    this.#keeper.volume?.abandon()
    this.#spool.close()
    await stopped
  }

  /** Ends the session without a flush. `leave` then frees the volume. */
  giveUp(): void {
    this.#die({ reason: 'was detached without a last flush', hasLoss: this.isDirty })
  }

  /** Removes a dead session from the head, if that still names it. */
  leave(options: CallLimits = {}): Promise<void> {
    return within(this.#env.clock, options, `detach volume ${this.name}`, (signal) => this.#leave(signal))
  }

  /** Removes the folder of a dead session. Nothing may then use its id again. */
  forget(): void {
    if (!this.#isForgotten) this.#spool.remove()
    this.#isForgotten = true
  }

  async #release(signal: AbortSignal): Promise<void> {
    await this.#keeper.stop()
    if (this.failure !== undefined) throw this.failure
    try {
      await this.#leave(signal)
    } catch (error) {
      // The head may still change, so only a resume can tell whether the session goes on.
      this.#keeper.volume?.abandon()
      if (this.failure === undefined) this.#keeper.start()
      throw error
    }
    if (this.#death !== undefined) throw await this.failed
    this.#gate.fail(new StoreError('CONDITION_FAILED', `volume ${this.name} was detached: attach it again`))
    this.forget()
  }

  async #leave(signal: AbortSignal): Promise<void> {
    const env = this.#env
    let isSent = false
    const leave = (): Promise<unknown> =>
      changeHead(env, this.name, signal, (now) => {
        // A session that has not noticed its replacement yet must not end as if all were well.
        const role = isSent ? 'holder' : roleOf(now, this.#spool)
        if (typeof role !== 'string') this.#die(role)
        if (this.#spool.isTaken) return undefined
        const change = without(now.head, this.identity.id, this.isDirty, randomToken(env))
        isSent ||= change !== undefined
        return change
      })
    const retry = retryOutages(env, this.name, true)
    await retry(leave, signal).catch((error: unknown) => {
      if (!hasCode(error, 'NOT_FOUND')) throw error
    })
  }

  #change(options: CallLimits, apply: (volume: OpenVolume) => Promise<void>): Promise<void> {
    const spool = this.#spool
    return this.#gate.pass(options, async (volume) => {
      if (volume.fence?.attachment?.session?.isClean) await this.#markWriting(volume, options)
      const { misses } = spool
      try {
        await apply(volume)
      } finally {
        spool.write()
      }
      if (spool.misses !== misses || this.#settings.writesThrough) await this.#flush(volume, options)
      // A failure keeps the spool, and the client's next flush reports it.
      else if (spool.uncutBytes >= flushShare * this.#env.tuning.memoryBytes) this.flush().catch(() => undefined)
    })
  }

  /** From now on, the other session of the migration must not take the volume without this one's flush. */
  #markWriting(volume: OpenVolume, options: CallLimits): Promise<void> {
    const mark = (): Promise<void> =>
      volume.changeAttachment(({ session, ...attachment }) =>
        session?.isClean ? { ...attachment, session: { ...session, isClean: false } } : undefined,
      )
    const marking = this.#markings.get(volume) ?? new Coalescer(mark)
    this.#markings.set(volume, marking)
    return within(this.#env.clock, options, `write volume ${this.name}`, (signal) => withSignal(marking.run(), signal))
  }

  async #flush(volume: OpenVolume, options: CallLimits): Promise<void> {
    const cut = this.#spool.cut()
    await volume.flush(options)
    this.#spool.drop(cut, volume.fence?.commits ?? 0)
  }

  #die(death: Death): void {
    if (this.failure !== undefined) return
    this.#death = death
    const error = new StoreError('FENCED', `volume ${this.name} ${death.reason}: this client can no longer use it`)
    this.#gate.fail(error)
    // The keeper may be the caller, so nothing waits for its end.
    this.#keeper.stop().catch(() => undefined)
    this.#keeper.volume?.abandon()
    try {
      this.#spool.markDead(death)
    } catch (cause) {
      // The next process then judges by the head again.
      this.#env.log.warn('volume session could not be marked as dead', { volume: this.name, reason: String(cause) })
    }
    this.#spool.close()
    this.#onDeath(error)
  }
}
