/** A random sample of bounded size from a stream, in which an item's chance follows its weight. */

import type { Entropy } from '../../ports/entropy.ts'

export class WeightedSample<T> {
  readonly #entropy: Pick<Entropy, 'unit'>
  readonly #size: number
  #drawn: { readonly item: T; readonly rank: number }[] = []
  #rankMax = Number.POSITIVE_INFINITY

  constructor(entropy: Pick<Entropy, 'unit'>, size: number) {
    this.#entropy = entropy
    this.#size = size
  }

  /** Each item waits for an exponential time at the rate of its weight, and the earliest are drawn. */
  add(item: T, weight: number): void {
    const rank = -Math.log(1 - this.#entropy.unit()) / weight
    if (rank < this.#rankMax && this.#drawn.push({ item, rank }) === 2 * this.#size) this.#trim()
  }

  /** Each prefix is such a sample too. */
  items(): T[] {
    this.#trim()
    return this.#drawn.map(({ item }) => item)
  }

  #trim(): void {
    this.#drawn = this.#drawn.sort((a, b) => a.rank - b.rank).slice(0, this.#size)
    this.#rankMax = this.#drawn[this.#size - 1]?.rank ?? Number.POSITIVE_INFINITY
  }
}
