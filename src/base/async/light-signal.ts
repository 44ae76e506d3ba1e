/**
 * An abort signal that is its own controller, for work that needs one for each request. In Node 20, creating an
 * AbortSignal and listening to it takes a tenth of a small put's time in the client.
 *
 * It has the members that Holdfast's own code uses. Never give it to Node or to a user's code.
 */

export class LightSignal {
  aborted = false
  reason: unknown
  readonly #listeners = new Set<() => void>()

  get signal(): AbortSignal {
    return this as unknown as AbortSignal
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    if (!this.aborted) this.#listeners.add(listener)
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.delete(listener)
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason as Error
  }

  /** Only the first call has an effect. A listener that an earlier one removes is not called. */
  abort(reason: Error): void {
    if (this.aborted) return
    this.aborted = true
    this.reason = reason
    for (const listener of this.#listeners) listener()
  }
}
