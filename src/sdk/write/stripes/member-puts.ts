/**
 * Sends the members of one stripe to their disks. A member whose disk fails or is slow goes to a spare disk.
 *
 * A stripe needs every member, so it cannot leave a straggler to repair. But replicas cost twice as much, so a disk gets
 * more time than one replica does.
 */

import { allowanceMs } from '../../../base/delay/observed-delay.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { Timer } from '../../../ports/clock.ts'
import { throwIfAborted } from '../../call/scope.ts'
import type { PutFields } from '../../transport/chunk-streams.ts'
import type { Target } from '../../transport/target.ts'
import { movingFactor, movingMinMs, type WriteDeps } from '../replicas/chunk-write.ts'
import { MemberPut, type SignedAck } from './member-put.ts'
import type { StripeKind } from './stripe-placements.ts'

const checkMs = 100
/** How long a disk may answer nothing: while another disk of the stripe does answer, and otherwise. */
const silentMs = { alone: 1_000, together: 5_000 } as const
const sparesMax = 2

export class MemberPuts {
  /** A put ended without an answer, so a stream may still read its bytes. */
  isTainted = false
  /** The disks that failed. */
  readonly failed: Target[] = []
  readonly #deps: WriteDeps
  readonly #kind: StripeKind
  readonly #targets: Target[]
  readonly #signal: AbortSignal
  readonly #timeoutMs: number | undefined
  readonly #pending = new Set<MemberPut>()
  #timer: Timer | undefined
  #acks = 0
  #longestMs = 0

  constructor(deps: WriteDeps, kind: StripeKind, targets: readonly Target[], signal: AbortSignal, timeoutMs?: number) {
    this.#deps = deps
    this.#kind = kind
    this.#targets = [...targets]
    this.#signal = signal
    this.#timeoutMs = timeoutMs
  }

  /** Rejects with the last failure if no disk takes the member. */
  async store(position: number, fields: PutFields, bytes: Uint8Array): Promise<SignedAck> {
    const { env, writes, placements } = this.#deps
    let refusedMs: number | undefined
    for (let spares = 0; ;) {
      const target = this.#targets[position] as Target
      try {
        return await this.#put(new MemberPut(this.#deps, target, fields, bytes, this.#signal))
      } catch (error) {
        this.isTainted = true
        throwIfAborted(this.#signal)
        const { code, message } = asStoreError(error, 'store a member of a stripe')
        env.log.debug('chunk target failed', { node: target.node, disk: target.disk, code, reason: message })
        // A full disk still serves reads, and the leader knows when it has room again.
        const full =
          code === 'NO_SPACE' ? { disk: target.disk, sinceMs: (refusedMs ??= env.clock.monotonicMs()) } : undefined
        if (full === undefined) {
          writes.avoid(target.disk)
          this.failed.push(target)
        }
        const [others, failed] = [this.#targets.toSpliced(position, 1), this.failed.map(({ disk }) => disk)]
        const spare =
          spares < sparesMax
            ? await placements.stripes.spare(this.#kind, others, failed, this.#signal, full)
            : undefined
        // Another member may have taken it meanwhile.
        if (spare === undefined || this.#targets.some(({ disk }, at) => at !== position && disk === spare.disk)) {
          writes.avoid(target.disk)
          throw error
        }
        if (spare.disk !== target.disk) spares++
        this.#targets[position] = spare
      }
    }
  }

  async #put(put: MemberPut): Promise<SignedAck> {
    const { clock } = this.#deps.env
    this.#pending.add(put)
    this.#timer ??= clock.after(checkMs, () => this.#check())
    try {
      const ack = await put.done
      this.#acks++
      this.#deps.placements.space.stored()
      this.#longestMs = Math.max(this.#longestMs, clock.monotonicMs() - put.askedMs)
      return ack
    } finally {
      this.#pending.delete(put)
      if (this.#pending.size === 0) {
        this.#timer?.cancel()
        this.#timer = undefined
      }
    }
  }

  #check(): void {
    this.#timer = this.#deps.env.clock.after(checkMs, () => this.#check())
    for (const put of this.#pending) {
      if (this.#isLate(put)) put.cancel(new StoreError('TIMEOUT', `disk ${put.target.disk} is slow`))
    }
  }

  #isLate({ target, askedMs, isMoving }: MemberPut): boolean {
    const { env, writes, relay, placements } = this.#deps
    // Between sites, a member may queue for the rate or the link for any time. The stream's own timeouts end a hang.
    if (relay !== undefined) return false
    const allowedMs = allowanceMs(env.clock)
    const hasEnough = this.#acks >= this.#targets.length - this.#kind.m
    const tookMs = env.clock.monotonicMs() - askedMs
    if (this.#timeoutMs !== undefined) return tookMs > this.#timeoutMs + allowedMs
    if (hasEnough && tookMs > movingMinMs + movingFactor * this.#longestMs + allowedMs) return true
    if (isMoving) return false
    // A full disk holds a put while it frees space.
    const isAlone = this.#acks > 0 && !placements.space.isShort
    return writes.silenceMs(target.disk, askedMs) > allowedMs + (isAlone ? silentMs.alone : silentMs.together)
  }
}
