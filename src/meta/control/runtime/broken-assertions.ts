/**
 * Decides what a meta node does after an assertion has failed in a controller (docs/RULES.md, task rule 4).
 *
 * Controller state is derived, so a new term replaces it. A bug that the metadata triggers would end every term in
 * turn. The node therefore remembers the task beyond its term, and ends at most two terms an hour for it.
 */

import type { Env } from '../../../ports/env.ts'
import { taskOf } from '../../../ports/tasks.ts'

const repeatMs = 3_600_000

export class BrokenAssertions {
  readonly #env: Pick<Env, 'clock' | 'tasks'>
  readonly #brokenMs = new Map<string, number>()
  readonly #stopped = new Set<string>()

  constructor(env: Pick<Env, 'clock' | 'tasks'>) {
    this.#env = env
  }

  /** True if the task also broke with fresh state. It stays so until the process restarts. */
  isStopped(name: string): boolean {
    return this.#stopped.has(name)
  }

  /** `hold-deletes`: the task cannot be left out, and new terms have not helped. */
  record(name: string, error: Error): 'resign' | 'hold-deletes' {
    if (this.isStopped(name)) return 'hold-deletes'
    const nowMs = this.#env.clock.monotonicMs()
    const isRepeat = nowMs - (this.#brokenMs.get(name) ?? Number.NEGATIVE_INFINITY) < repeatMs
    this.#brokenMs.set(name, nowMs)
    if (isRepeat) this.#stopped.add(name)
    // The term's own entry ends with the term. The message alone does not mark this one as stopped.
    taskOf(this.#env, name, { instance: 'as leader' }).failed(isRepeat ? error : error.message)
    return 'resign'
  }
}
