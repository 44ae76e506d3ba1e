/**
 * Keeps the volume of a session open: resumes it after any failure, and moves it between the two sessions of a migration.
 * Only the stored records and the spool decide that a session is dead. Every other failure is a wait.
 *
 * Invariant: a volume is served only after the spool was replayed into it, and is handed over only with an empty spool.
 */

import { Backoff } from '../../../base/backoff.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import { Scope, sleep, throwIfAborted, withSignal } from '../../call/scope.ts'
import { attachAs, load } from '../attach.ts'
import type { EngineEnv } from '../engine/state.ts'
import { changeHead, findRecords, randomToken, type VolumeRecords } from '../heads.ts'
import type { OpenVolume } from '../open-volume.ts'
import type { Gate } from './gate.ts'
import { roleOf, swapped } from './roles.ts'
import { holderSign, watchSilence } from './silence.ts'
import type { Death, Spool } from './spool.ts'

const idleMs = 500
/** The time between reads of the head during a migration. */
const migrationMs = 100
const beatMs = 3_000
const warnEveryMs = 30_000

export interface KeeperParts {
  readonly env: EngineEnv
  readonly name: string
  readonly client: string
  readonly spool: Spool
  readonly gate: Gate
  /** Flushes `volume`, and empties the spool. */
  flush(volume: OpenVolume, signal: AbortSignal): Promise<void>
  die(death: Death): void
}

export class Keeper {
  /** Open and replayed. */
  volume: OpenVolume | undefined
  isStandby = false
  /** What the last try failed with. */
  trouble: StoreError | undefined
  readonly #parts: KeeperParts
  #scope: Scope | undefined
  #loop: Promise<void> = Promise.resolve()
  #beatMs = Number.NEGATIVE_INFINITY
  #warnedMs = Number.NEGATIVE_INFINITY
  /** Watches a holder that does not answer this standby. */
  #watch: Scope | undefined

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  serve(volume: OpenVolume): void {
    const { spool, gate } = this.#parts
    if (volume.hasEnded) return
    volume.onChange = (start, end, bytes) => spool.append(start, end - start, bytes)
    this.volume = volume
    gate.open(volume)
    volume.onEnd(() => {
      if (this.volume !== volume) return
      this.volume = undefined
      gate.shut()
    })
  }

  start(): void {
    const { env, name } = this.#parts
    const task = taskOf(env, 'keep the session of a volume', { instance: name })
    this.#scope = new Scope(env.clock, {}, `volume ${name}`)
    this.#loop = this.#run(task, this.#scope.signal).catch(() => task.close())
  }

  /** The volume stays open. */
  stop(): Promise<void> {
    const reason = new StoreError('CANCELLED', `the session of volume ${this.#parts.name} has stopped`)
    this.#scope?.abort(reason)
    this.#watch?.abort(reason)
    return this.#loop
  }

  async #run(task: Task, signal: AbortSignal): Promise<void> {
    const { env, name, gate } = this.#parts
    let backoff: Backoff | undefined
    for (;;) {
      try {
        await (this.volume === undefined ? this.#seek(signal) : this.#hold(this.volume, signal))
        task.succeeded()
        this.trouble = undefined
        backoff = undefined
      } catch (error) {
        throwIfAborted(signal)
        const failure = asStoreError(error, `resume volume ${name}`)
        task.failed(failure)
        this.trouble = failure
        // Waiting cannot help these calls. A repair can help later ones.
        if (failure.code === 'CORRUPT' || failure.code === 'DATA_LOST') gate.refuseWaiting(failure)
        if (env.clock.monotonicMs() - this.#warnedMs >= warnEveryMs) {
          this.#warnedMs = env.clock.monotonicMs()
          env.log.warn('volume waits for the cluster', { volume: name, reason: failure.message })
        }
        backoff ??= new Backoff({ firstMs: 100, maxMs: 2_000 })
        await sleep(env.clock, backoff.next(env.entropy.unit()), signal)
      }
      throwIfAborted(signal)
    }
  }

  async #seek(signal: AbortSignal): Promise<void> {
    const { env, name, spool, gate, die } = this.#parts
    await gate.drained(signal)
    const records = await findRecords(env, name, signal)
    throwIfAborted(signal)
    const role = roleOf(records, spool)
    if (typeof role !== 'string') return die(role)
    this.isStandby = role === 'standby'
    await (this.isStandby
      ? this.#standBy(records as VolumeRecords, signal)
      : this.#resume(records as VolumeRecords, signal))
  }

  #open(found: VolumeRecords, signal: AbortSignal): Promise<OpenVolume> {
    const { env, name, client, spool } = this.#parts
    if (found.head.readOnly) return load(env, found, { mode: 'read-only', token: undefined }, signal)
    return attachAs(env, name, { mode: 'write-back', sessionId: spool.state.id, resumes: true }, signal, (now) => {
      const { attachment } = now.head
      if (attachment !== null && roleOf(now, spool) === 'holder') return { ...attachment, client }
      throw new StoreError('CHANGED', `volume ${name} changed while its session was resumed`)
    })
  }

  async #resume(found: VolumeRecords, signal: AbortSignal): Promise<void> {
    const { env, name, spool, die } = this.#parts
    // A damaged spool must change nothing, so it is read twice.
    const damage = spool.damage()
    if (damage !== undefined) return die({ reason: `lost writes, because ${damage}`, hasLoss: true })
    const volume = await this.#open(found, signal)
    try {
      for (const { offset, length, bytes } of spool.changes()) {
        await (bytes === undefined ? volume.trim(offset, length, { signal }) : volume.write(offset, bytes, { signal }))
      }
      throwIfAborted(signal)
      // What the other session of a migration wrote must not be undone either.
      spool.drop(undefined, volume.fence?.commits ?? 0)
    } catch (error) {
      volume.abandon()
      throw error
    }
    env.log.info('volume session resumed', { volume: name, replayedBytes: spool.bytes })
    this.serve(volume)
  }

  async #hold(volume: OpenVolume, signal: AbortSignal): Promise<void> {
    const { env, spool, flush } = this.#parts
    const { fence } = volume
    await sleep(env.clock, fence?.attachment?.standby === undefined ? idleMs : migrationMs, signal)
    if (this.volume !== volume) return
    // Spills have stored everything, so this flush only frees the spool's memory.
    if (spool.hasFiles && !volume.isDirty) await flush(volume, signal)
    if (fence?.attachment?.standby === undefined) return
    await withSignal(fence.confirm(), signal)
    if (fence.attachment?.standby?.isAsking) await this.#handOver(volume, signal)
  }

  async #handOver(volume: OpenVolume, signal: AbortSignal): Promise<void> {
    const { env, name, spool, gate, flush } = this.#parts
    gate.shut()
    try {
      await gate.drained(signal)
      await flush(volume, signal)
    } catch (error) {
      if (this.volume === volume) gate.open(volume)
      throw error
    }
    // If the change below has an unknown outcome, only a resume can settle it.
    volume.abandon()
    await changeHead(env, name, signal, (now) =>
      roleOf(now, spool) === 'holder' ? swapped(now.head.attachment, randomToken(env)) : undefined,
    )
    env.log.info('volume handed over', { volume: name })
  }

  async #standBy(found: VolumeRecords, signal: AbortSignal): Promise<void> {
    const { env, name, spool, gate } = this.#parts
    const isAsking = gate.isAwaited
    const wasAsking = found.head.attachment?.standby?.isAsking === true
    if (isAsking !== wasAsking || env.clock.monotonicMs() - this.#beatMs >= beatMs) {
      await changeHead(env, name, signal, ({ head: { attachment } }) => {
        if (attachment?.standby?.id !== spool.state.id) return undefined
        const standby = { ...attachment.standby, beats: attachment.standby.beats + 1, isAsking }
        return { attachment: { ...attachment, standby } }
      })
      this.#beatMs = env.clock.monotonicMs()
    }
    if (found.head.attachment?.session?.isClean) this.#watchHolder(found, signal)
    await sleep(env.clock, migrationMs, signal)
  }

  /** Takes the volume back from a silent holder that has taken no write, such as the target of a failed migration. */
  #watchHolder(found: VolumeRecords, signal: AbortSignal): void {
    if (this.#watch !== undefined) return
    const { env, name, spool } = this.#parts
    const watch = new Scope(env.clock, { signal }, `volume ${name}`)
    this.#watch = watch
    const takeBack = async (): Promise<void> => {
      const isSilent = await watchSilence(env, found, holderSign, watch.signal)
      await changeHead(env, name, watch.signal, (now) => {
        const { attachment } = now.head
        const may = isSilent(now) && attachment?.session?.isClean && roleOf(now, spool) === 'standby'
        return may ? swapped(attachment, randomToken(env)) : undefined
      })
    }
    // The next poll starts it again.
    takeBack()
      .catch(() => undefined)
      .finally(() => {
        watch.close()
        this.#watch = undefined
      })
  }
}
