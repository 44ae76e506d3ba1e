/** The rate of a pass, and the time that it still needs. */

import type { Amount } from '../../model/replication/migration.ts'

const windowMs = 30_000

/** Measures over the last half minute, so that the quick walk over copied versions after a restart soon stops counting. */
export class RateMeter {
  readonly #samples: { readonly atMs: number; readonly done: Amount }[] = []

  /** Called about once a second. Returns the amount for each second. */
  sample(atMs: number, done: Amount): Amount {
    const samples = this.#samples
    samples.push({ atMs, done })
    while (samples.length > 2 && (samples[1]?.atMs ?? atMs) <= atMs - windowMs) samples.shift()
    const [first = { atMs, done }] = samples
    const rate = (name: keyof Amount): number =>
      atMs > first.atMs ? Math.max(0, ((done[name] - first.done[name]) * 1000) / (atMs - first.atMs)) : 0
    return { versions: rate('versions'), bytes: rate('bytes') }
  }
}

/** Undefined while nothing moves. Small objects are limited by their number and large ones by their bytes. */
export function secondsLeft(total: Amount, done: Amount, perSecond: Amount): number | undefined {
  const estimates = (['versions', 'bytes'] as const)
    .filter((name) => perSecond[name] > 0)
    .map((name) => Math.max(0, total[name] - done[name]) / perSecond[name])
  return estimates.length === 0 ? undefined : Math.max(...estimates)
}
