/**
 * What the cluster held at each log index, judged only by the users' requests and answers. A fact is a named text, such as
 * the content of a key. A change takes effect between its request and its answer, or at any time if it got no answer.
 */

import { isStoreError } from '../../model/errors.ts'

/** An undefined value means that the fact is absent. */
export type Facts = Record<string, string | undefined>

interface Change {
  readonly facts: Facts
  readonly sentIndex: number
  answeredIndex: number
}

export class Model {
  readonly #changes = new Set<Change>()
  readonly #appliedIndex: () => number

  constructor(appliedIndex: () => number) {
    this.#appliedIndex = appliedIndex
  }

  /** The calls that change one fact must not overlap, unless the earlier one has failed. */
  async change<T>(facts: Facts, call: () => Promise<T>): Promise<T> {
    const change = { facts, sentIndex: this.#appliedIndex(), answeredIndex: Infinity }
    this.#changes.add(change)
    try {
      const result = await call()
      change.answeredIndex = this.#appliedIndex()
      return result
    } catch (error) {
      if (isStoreError(error) && error.details.reason === 'locked') this.#changes.delete(change)
      throw error
    }
  }

  /** Returns the first difference. Each fact may be that of any index from `index` to `untilIndex`. */
  compare(index: number, found: Facts, untilIndex: number = index): string | undefined {
    const sent = [...this.#changes].filter(({ sentIndex }) => sentIndex < untilIndex)
    for (const name of new Set([found, ...sent.map(({ facts }) => facts)].flatMap(Object.keys))) {
      const changes = sent.filter(({ facts }) => name in facts)
      const settled = changes.findLast(({ answeredIndex }) => answeredIndex <= index)
      const open = changes.filter(({ answeredIndex }) => answeredIndex > index)
      const possible = [settled, ...open].map((change) => change?.facts[name])
      if (!possible.includes(found[name])) return `${name} is ${found[name]}, not ${possible.map(String).join(' or ')}`
    }
    return undefined
  }
}
