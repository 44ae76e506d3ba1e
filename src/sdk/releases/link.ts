/** The calls and waits of one rolling upgrade. Its own restarts interrupt them, so an outage is only a reason to wait. */

import { toHex } from '../../base/bytes.ts'
import { asStoreError } from '../../model/errors.ts'
import { type MachineRelease, parseReleaseState } from '../../model/releases/release.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { sleep, throwIfAborted, within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'

const pollMs = 1000
/** The leader waits some seconds for each silent machine. A scan of the chunks extends this. */
const attemptMs = 25_000
const endMs = 8000
/** A shorter wait is not worth a line. */
const quietMs = 20_000

export function machinesOf(entries: readonly holdfast.v1.MachineReleaseEntry[]): MachineRelease[] {
  return entries.map(({ name, state, isOld }) => ({ name, state: parseReleaseState(state), isOld }))
}

export class RollLink {
  readonly signal: AbortSignal
  readonly say: (line: string) => void
  readonly #env: Env
  readonly #meta: MetaCaller
  readonly #id: string

  constructor(env: Env, meta: MetaCaller, signal: AbortSignal, say: (line: string) => void) {
    this.#env = env
    this.#meta = meta
    this.#id = toHex(env.entropy.bytes(8))
    this.signal = signal
    this.say = say
  }

  async direct(
    request: holdfast.v1.DirectRollRequest.$Properties,
    signal: AbortSignal = this.signal,
  ): Promise<holdfast.v1.DirectRollReply> {
    // Find the leader with a quick call, so that the long timeout is not spent on a dead node.
    await this.#meta.call('versionStatus', {}, { signal })
    return this.#meta.call('directRoll', { ...request, id: this.#id }, { signal, attemptMs })
  }

  /** Takes or renews the lease. */
  async hold(): Promise<MachineRelease[]> {
    return machinesOf((await this.direct({ action: 'hold' })).machines)
  }

  /** Also works after an interruption. If it fails, the lease expires. */
  async end(): Promise<void> {
    await within(this.#env.clock, { timeoutMs: endMs }, 'end the roll', (signal) =>
      this.direct({ action: 'end' }, signal),
    ).catch(() => undefined)
  }

  /**
   * Repeats `attempt` until it gives no reason to wait. Resolves to the last reason after `limitMs`, and otherwise to an
   * empty text. An attempt that calls `progressed` starts that time again.
   */
  async until(limitMs: number, attempt: (progressed: () => void) => Promise<string>): Promise<string> {
    const { clock } = this.#env
    let [sinceMs, saidMs] = [clock.monotonicMs(), clock.monotonicMs()]
    const progressed = (): void => void (sinceMs = clock.monotonicMs())
    for (;;) {
      const reason = await attempt(progressed).catch((cause: unknown) => {
        throwIfAborted(this.signal)
        const error = asStoreError(cause, 'roll')
        if (!error.retryable) throw error
        return `the cluster does not answer (${error.code})`
      })
      const nowMs = clock.monotonicMs()
      if (reason === '' || nowMs - sinceMs >= limitMs) return reason
      if (nowMs - saidMs >= quietMs) {
        this.say(`waiting: ${reason}`)
        saidMs = nowMs
      }
      await sleep(clock, pollMs, this.signal)
    }
  }
}
