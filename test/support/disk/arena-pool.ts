/** Write buffers for the runs of a journalled disk. */

/**
 * Consecutive runs share this memory, because zeroing megabytes would dominate the time. A run that was not closed may
 * still be active and keeps its own memory: its writes would otherwise look like a bug in the engine.
 */
export class ArenaPool {
  static #latest = new Map<string, Uint8Array>()
  static #isInUse = (): boolean => false
  readonly #pool: Map<string, Uint8Array>
  #taken = 0

  constructor(isInUse: () => boolean) {
    if (ArenaPool.#isInUse()) ArenaPool.#latest = new Map()
    ArenaPool.#isInUse = isInUse
    this.#pool = ArenaPool.#latest
  }

  take(size: number): Uint8Array {
    const key = `${++this.#taken}:${size}`
    const memory = this.#pool.get(key) ?? new Uint8Array(size)
    this.#pool.set(key, memory)
    return memory
  }
}
