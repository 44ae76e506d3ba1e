/** Counts the calls that come without credentials in mode `permissive`, by host, for `holdfast security status`. */

/** When the table is full, a new host replaces the one that has been silent longest. */
const hostsMax = 256

export interface AnonymousCaller {
  readonly host: string
  readonly calls: number
  /** Milliseconds since 1970 UTC. */
  readonly lastMs: number
}

export class AnonymousCallers {
  readonly #hosts = new Map<string, { calls: number; lastMs: number }>()

  count(host: string, nowMs: number): void {
    const known = this.#hosts.get(host)
    if (known !== undefined) {
      known.calls++
      known.lastMs = nowMs
      return
    }
    if (this.#hosts.size >= hostsMax) this.#hosts.delete(this.list().at(-1)?.host ?? '')
    this.#hosts.set(host, { calls: 1, lastMs: nowMs })
  }

  /** The latest caller first. */
  list(): AnonymousCaller[] {
    return [...this.#hosts].map(([host, counts]) => ({ host, ...counts })).sort((a, b) => b.lastMs - a.lastMs)
  }
}
