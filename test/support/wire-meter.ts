/** Counts the bytes that cross one direction of a link, and can limit its bandwidth. */

export class WireMeter {
  /** All connections share one queue, as at a router. 0 means no limit. */
  bytesPerSecond = 0
  readonly #nowMs: () => number
  #pieces: { readonly atMs: number; readonly bytes: number }[] = []
  #freeAtMs = 0

  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs
  }

  get bytes(): number {
    return this.#pieces.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Returns the time that the bytes need to cross. */
  add(bytes: number): number {
    const atMs = this.#nowMs()
    this.#pieces.push({ atMs, bytes })
    if (this.bytesPerSecond === 0) return 0
    this.#freeAtMs = Math.max(this.#freeAtMs, atMs) + (1000 * bytes) / this.bytesPerSecond
    return this.#freeAtMs - atMs
  }

  /** The most bytes within any period of this length. */
  peak(periodMs: number): number {
    let [most, sum, first] = [0, 0, 0]
    for (const { atMs, bytes } of this.#pieces) {
      sum += bytes
      while (this.#pieces[first]!.atMs <= atMs - periodMs) sum -= this.#pieces[first++]!.bytes
      most = Math.max(most, sum)
    }
    return most
  }

  reset(): void {
    this.#pieces = []
  }
}
