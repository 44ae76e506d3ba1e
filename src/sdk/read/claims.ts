/**
 * Tells the meta leader which versions this client is downloading, so that their data outlives a delete or an overwrite.
 *
 * A short read ends before its claim is due, and causes no call. All downloads share one timer and one call.
 */

import { toHex } from '../../base/bytes.ts'
import { asStoreError } from '../../model/errors.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import { within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'

const { afterMs, renewMs, lifeMs, batchMax } = downloadClaimLimits
const checkMs = afterMs / 4
/** A claim outlives the read of a range by this long, because another range often follows. */
const nextRangeMs = 10_000

export interface ClaimedRead {
  readonly manifest: string
  /** When the version was opened. Its grace period may have begun right then. */
  readonly openedMs: number
  readonly isRange: boolean
  /** How long the read may go without progress. */
  readonly idleMs: number
}

export interface ReadClaim {
  progress(): void
  /** Idempotent. `mayContinue` is false if the reader has left. */
  end(mayContinue: boolean): void
}

interface RunningRead {
  readonly read: ClaimedRead
  progressMs: number
}

export class ReadClaims {
  readonly #env: Env
  readonly #meta: MetaCaller
  readonly #running = new Set<RunningRead>()
  /** Until when each manifest is kept for its next range. */
  readonly #betweenRanges = new Map<string, number>()
  /** The manifests that the leader may hold a claim for. */
  #claimed = new Set<string>()
  #reader: string | undefined
  #renewedMs = Number.NEGATIVE_INFINITY
  /** Stays set until the check has ended, so calls never overlap. */
  #timer: Timer | undefined
  #isClosed = false

  constructor(env: Env, meta: MetaCaller) {
    this.#env = env
    this.#meta = meta
  }

  begin(read: ClaimedRead): ReadClaim {
    const { clock } = this.#env
    const running = { read, progressMs: 0 }
    let hasEnded = false
    const progress = (): void => {
      if (hasEnded) return
      running.progressMs = clock.monotonicMs()
      this.#running.add(running)
      this.#schedule()
    }
    const end = (mayContinue: boolean): void => {
      hasEnded = true
      if (!this.#running.delete(running) || !mayContinue || !read.isRange) return
      const nowMs = clock.monotonicMs()
      if (nowMs - read.openedMs >= afterMs) this.#betweenRanges.set(read.manifest, nowMs + nextRangeMs)
    }
    progress()
    return { progress, end }
  }

  /** Releases all claims, or leaves them to expire after `timeoutMs`. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#send([], [...this.#claimed], timeoutMs)
  }

  #schedule(): void {
    // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
    if (!this.#isClosed) this.#timer ??= this.#env.clock.after(checkMs, () => void this.#check())
  }

  async #check(): Promise<void> {
    const nowMs = this.#env.clock.monotonicMs()
    const wanted = this.#wanted(nowMs)
    const renews = nowMs - this.#renewedMs >= renewMs
    const keep = [...wanted].filter((manifest) => renews || !this.#claimed.has(manifest))
    const release = [...this.#claimed].filter((manifest) => !wanted.has(manifest))
    if (renews) this.#renewedMs = nowMs
    this.#claimed = wanted
    await this.#send(keep, release, lifeMs)
    this.#timer = undefined
    if (this.#running.size + this.#betweenRanges.size + wanted.size > 0) this.#schedule()
  }

  /** Also forgets stalled reads. Their next progress adds them again. */
  #wanted(nowMs: number): Set<string> {
    const wanted = new Set<string>()
    for (const running of this.#running) {
      const { manifest, openedMs, idleMs } = running.read
      if (nowMs - running.progressMs > idleMs) this.#running.delete(running)
      else if (nowMs - openedMs >= afterMs) wanted.add(manifest)
    }
    for (const [manifest, untilMs] of this.#betweenRanges) {
      if (nowMs < untilMs) wanted.add(manifest)
      else this.#betweenRanges.delete(manifest)
    }
    return wanted
  }

  /** A failure ends no download. The next renewal tries again, and an older leader has only the grace period. */
  async #send(keep: string[], release: string[], timeoutMs: number): Promise<void> {
    if (keep.length + release.length === 0) return
    const { clock, entropy, log } = this.#env
    const reader = (this.#reader ??= toHex(entropy.bytes(16)))
    await within(clock, { timeoutMs }, 'claim downloads', async (signal) => {
      while (keep.length + release.length > 0) {
        const request = { reader, keep: keep.splice(0, batchMax), release: release.splice(0, batchMax) }
        await taskOf(this.#env, 'claim downloads').run(() => this.#meta.call('claimDownloads', request, { signal }))
      }
    }).catch((error: unknown) => {
      log.debug('downloads not claimed', { reason: asStoreError(error, 'claim downloads').message })
    })
  }
}
