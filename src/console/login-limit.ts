/** Limits failed logins by address. An attempt counts from its start, so parallel attempts gain nothing. */

const attemptsMax = 10
const windowMs = 60_000
const addressesMax = 10_000

export class LoginLimit {
  /** By address, oldest window first. */
  readonly #windows = new Map<string, { readonly endMs: number; attempts: number }>()

  /** Counts an attempt and returns 0, or returns how long the address must wait. */
  begin(address: string, nowMs: number): number {
    for (const [oldest, { endMs }] of this.#windows) {
      if (endMs > nowMs && this.#windows.size <= addressesMax) break
      this.#windows.delete(oldest)
    }
    const window = this.#windows.get(address) ?? { endMs: nowMs + windowMs, attempts: 0 }
    this.#windows.set(address, window)
    if (window.attempts >= attemptsMax) return window.endMs - nowMs
    window.attempts++
    return 0
  }

  /** Takes back an attempt whose key was not rejected. Earlier failures still count. */
  forgive(address: string): void {
    const window = this.#windows.get(address)
    if (window !== undefined && window.attempts > 0) window.attempts--
  }
}
