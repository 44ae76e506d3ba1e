/**
 * Cluster time during one leader term. It advances by the monotonic clock, and `check` compares it with the wall clocks.
 *
 * Invariant: no command is stamped with an unconfirmed time before the entry that holds expiry is applied.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { type Command, encodeCommand } from '../../core/meta/schema/commands.ts'
import { holdStepMs } from '../../core/meta/time/hold.ts'
import { type TimeRecord, timeVersion } from '../../core/meta/time/schema.ts'
import { agreedMs, agrees, type Reading, skewMaxMs } from '../../core/time/agreement.ts'
import {
  behindAfterMs,
  decide,
  earliestMs,
  gapMaxMs,
  mayBeBehind,
  targetMs,
  type Times,
} from '../../core/time/decide.ts'
import { StoreError } from '../../model/errors.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import type { Env } from '../../ports/env.ts'
import type { Replicator } from '../common/types.ts'
import { requireVersion } from '../rpc/proposals.ts'
import type { MetaMachine } from '../state/machine.ts'
import { shortenedTo, withPeriod } from '../../core/time/backdating.ts'

/** An idle leader commits the time at this interval, so that its successor finds a gap well below `gapMaxMs`. */
const idleStepMs = 120_000

export interface TimeParts {
  readonly machine: Pick<MetaMachine, 'applied' | 'cluster' | 'points'>
  readonly replicator: Pick<Replicator, 'propose' | 'status'>
  /** The wall clocks of this node, which comes first, and of the nodes that it hears. */
  readings(): readonly Reading[]
  /** Cluster time has stepped, or a hold has ended. */
  changed(): void
}

type Dating = Pick<TimeRecord, 'doubtedMs' | 'backdated'>

export class TermTime {
  /** Below cluster version 4, the record exists only here. */
  record: TimeRecord
  /** True while the entry that sets committed time back is in flight. Later entries must carry the earlier time. */
  isSettingBack = false
  readonly #term: number
  readonly #env: Pick<Env, 'clock' | 'log'>
  readonly #parts: TimeParts
  readonly #mutex = new Mutex()
  /** The last decision, and its monotonic time. */
  #last: { readonly times: Times; readonly atMs: number }
  /** Monotonic times since which the target has differed from cluster time, and since which a clock is behind. */
  #differsSinceMs: number | undefined
  #behindSinceMs: number | undefined = Number.NEGATIVE_INFINITY
  /** The last date before the local clock was seen far ahead, if that happened since the last check. Otherwise 0. */
  #noticedMs = 0

  constructor(term: number, env: Pick<Env, 'clock' | 'log'>, parts: TimeParts) {
    this.#term = term
    this.#env = env
    this.#parts = parts
    this.record = parts.machine.points.time()
    const nowMs = parts.machine.applied().timeMs
    const { confirmedMs, isDisputed } = this.record
    const times = { nowMs, confirmedMs: confirmedMs || nowMs, isDisputed, isResuming: true }
    this.#last = { times, atMs: env.clock.monotonicMs() }
  }

  /** The local wall clock while it agrees with the last decision. */
  nowMs(): number {
    const { clock } = this.#env
    const nowMs = Math.floor(this.#last.times.nowMs + (this.#passedMs(clock.monotonicMs()) ?? 0))
    const wallMs = clock.wallMs()
    if (wallMs > nowMs + gapMaxMs) this.#noticedMs ||= nowMs - 1
    return agrees(wallMs, nowMs) ? wallMs : nowMs
  }

  check(): Promise<void> {
    return this.#update((times, readings, atMs) => {
      const differs = !agrees(targetMs(times, readings) ?? times.nowMs, times.nowMs)
      this.#differsSinceMs = differs ? (this.#differsSinceMs ?? atMs) : undefined
      const differedMs = atMs - (this.#differsSinceMs ?? atMs)
      // Without a replicated hold, following an unconfirmed jump would end locks.
      return decide(times, readings, this.#version < timeVersion ? Math.min(differedMs, behindAfterMs) : differedMs)
    })
  }

  /** Takes the time of the clocks on the operator's word. Only `confirm` can make anything expire. */
  accept(action: 'confirm' | 'correct'): Promise<void> {
    return this.#update((times, readings) => {
      const nowMs = agreedMs(readings) ?? refuse('the clocks of the nodes disagree: set the wrong clock first')
      if (this.#committedMs - nowMs > gapMaxMs) requireVersion(timeVersion, this.#version)
      if (action === 'confirm') return { nowMs, confirmedMs: nowMs, isDisputed: false, isResuming: false }
      if (nowMs > times.confirmedMs + gapMaxMs && nowMs > times.nowMs - skewMaxMs) {
        refuse('the clocks still show the unconfirmed time: set them first, or run "holdfast clock confirm"')
      }
      return { ...times, nowMs, confirmedMs: Math.min(times.confirmedMs, nowMs), isResuming: true }
    })
  }

  get #version(): number {
    return this.#parts.machine.cluster()?.version ?? 0
  }

  get #committedMs(): number {
    return this.#parts.machine.applied().timeMs
  }

  /** Undefined after a long gap between two checks, which may be a jump of the monotonic clock. */
  #passedMs(atMs: number): number | undefined {
    return atMs - this.#last.atMs > gapMaxMs ? undefined : atMs - this.#last.atMs
  }

  #update(choose: (times: Times, readings: readonly Reading[], atMs: number) => Times): Promise<void> {
    return this.#mutex.run(async () => {
      const atMs = this.#env.clock.monotonicMs()
      const [last, passedMs] = [this.#last.times, this.#passedMs(atMs)]
      const before =
        passedMs === undefined
          ? { ...last, isResuming: true }
          : { ...last, nowMs: last.nowMs + passedMs, confirmedMs: last.confirmedMs + passedMs }
      const readings = this.#parts.readings()
      const times = choose(before, readings, atMs)
      const stepMs = Math.round(times.nowMs - before.nowMs)
      // A smaller lead is slewed away (common/cluster-clock.ts).
      const setsBack = this.#version >= timeVersion && this.#committedMs - times.nowMs > gapMaxMs
      const steps = setsBack || Math.abs(stepMs) > (before.isResuming ? gapMaxMs : skewMaxMs)
      const dating = this.#datingOf(before, times, mayBeBehind(times, readings))
      const record = this.#recordOf(times, this.#limitMs(times, readings, atMs), steps, dating)
      if (stepMs < 0) this.#last = { times, atMs }
      await this.#commit(Math.floor(times.nowMs), record, setsBack)
      const [wasHeld, isHeld] = [this.record.heldAtMs !== 0, record.heldAtMs !== 0]
      this.#last = { times, atMs }
      this.record = record
      this.#noticedMs = 0
      if (steps) this.#env.log.info('cluster time stepped', { stepMs })
      if (isHeld && !wasHeld) this.#env.log.warn('expiry is held', { heldAtMs: record.heldAtMs })
      if (steps || (wasHeld && !isHeld)) this.#parts.changed()
    })
  }

  /** The latest time by which anything may expire. */
  #limitMs({ confirmedMs }: Times, readings: readonly Reading[], atMs: number): number {
    const behindMs = earliestMs(readings)
    this.#behindSinceMs = behindMs < confirmedMs - skewMaxMs ? (this.#behindSinceMs ?? atMs) : undefined
    return atMs - (this.#behindSinceMs ?? atMs) >= behindAfterMs ? behindMs : confirmedMs
  }

  #datingOf(before: Times, after: Times, isDoubted: boolean): Dating {
    const [beforeMs, nowMs] = [Math.floor(before.nowMs), Math.floor(after.nowMs)]
    const [fromMs, shiftMs] = [this.record.doubtedMs || this.#noticedMs, nowMs - beforeMs]
    let { backdated } = this.record
    if (Math.abs(shiftMs) <= gapMaxMs) return { backdated, doubtedMs: isDoubted ? fromMs || nowMs : 0 }
    if (shiftMs < 0) backdated = shortenedTo(backdated, nowMs)
    // Commands get the old time until the step is applied.
    else if (fromMs !== 0) backdated = withPeriod(backdated, { fromMs, toMs: beforeMs + skewMaxMs, shiftMs })
    return { backdated, doubtedMs: isDoubted ? nowMs : 0 }
  }

  /** Returns the current record unless the change is worth an entry. */
  #recordOf({ nowMs, confirmedMs, isDisputed }: Times, limitMs: number, steps: boolean, dating: Dating): TimeRecord {
    // Committed time counts too, so a hold outlasts the entry that sets it back.
    const isHeld = !agrees(limitMs, Math.max(nowMs, this.#committedMs))
    const heldAtMs = isHeld ? Math.max(1, Math.floor(limitMs)) : 0
    const old = this.record
    const isSameHold = isHeld === (old.heldAtMs !== 0) && Math.abs(heldAtMs - old.heldAtMs) < holdStepMs
    if (isSameHold && !steps && isDisputed === old.isDisputed && dating.doubtedMs === old.doubtedMs) return old
    const steppedMs = steps ? Math.floor(nowMs) : old.steppedMs
    return { heldAtMs, confirmedMs: isHeld ? Math.floor(confirmedMs) : 0, steppedMs, isDisputed, ...dating }
  }

  async #commit(nowMs: number, record: TimeRecord, setsBack: boolean): Promise<void> {
    const isNew = record !== this.record || record.heldAtMs !== this.#parts.machine.points.time().heldAtMs
    if (isNew && this.#version >= timeVersion) {
      this.isSettingBack = setsBack
      try {
        await this.#propose({ kind: 'setTime', nowMs, setsBack, record })
      } finally {
        this.isSettingBack = false
      }
    } else if (nowMs - this.#committedMs >= idleStepMs && this.#version >= s3Version) {
      await this.#propose({ kind: 'advanceTime', nowMs })
    }
  }

  async #propose(command: Command): Promise<void> {
    const { replicator } = this.#parts
    if (replicator.status().term !== this.#term) throw new StoreError('NOT_LEADER', 'the leader has changed: try again')
    const reply = await replicator.propose(encodeCommand(command))
    if (!reply.ok) throw new StoreError(reply.code, `set the cluster time: ${reply.message}`)
  }
}

function refuse(message: string): never {
  throw new StoreError('CONDITION_FAILED', message, { outcome: 'definite' })
}
