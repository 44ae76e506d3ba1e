/** Reads the objects of a snapshot like one download: all are opened first, and claimed while any of them is read. */

import { onAbort } from '../../base/async/on-abort.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'
import type { Clock } from '../../ports/clock.ts'
import { throwIfAborted } from '../call/scope.ts'
import type { ReadClaim } from '../read/claims.ts'
import { OpenedVersion } from '../read/opened-version.ts'

/** An opened object takes about 8 KiB. Further objects are opened when they are read. */
const objectsMax = 8192
const opensAtOnce = 32

export class KeptObjects {
  readonly #clock: Clock
  readonly #opened = new Map<string, OpenedVersion>()
  readonly #claims: ReadClaim[] = []
  #progressMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The claims end with `signal`. */
  async open(
    keys: readonly string[],
    get: (key: string) => Promise<OpenedVersion>,
    signal: AbortSignal,
  ): Promise<void> {
    onAbort(signal, () => {
      for (const claim of this.#claims) claim.end(false)
    })
    const waiting = keys.slice(0, objectsMax).values()
    const work = async (): Promise<void> => {
      for (const key of waiting) {
        const opened = await get(key)
        throwIfAborted(signal)
        this.#opened.set(key, opened)
        this.#claims.push(OpenedVersion.claim(opened, downloadClaimLimits.serverIdleMs))
      }
    }
    await Promise.all(Array.from({ length: opensAtOnce }, work))
  }

  get(key: string): OpenedVersion | undefined {
    return this.#opened.get(key)
  }

  progress(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#progressMs < downloadClaimLimits.lifeMs) return
    this.#progressMs = nowMs
    for (const claim of this.#claims) claim.progress()
  }
}
