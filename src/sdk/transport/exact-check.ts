/** Collects the frames of a short read, and verifies them with the caller's own checksum. */

import { concatBytes } from '../../base/bytes.ts'

/** Checks all bytes of a range against a checksum that was itself verified against the manifest. */
type IsIntact = (bytes: Uint8Array) => boolean

export class ExactCheck {
  readonly #length: number
  readonly #isIntact: IsIntact
  readonly #give: (bytes: Uint8Array) => void
  readonly #onMismatch: () => void
  #received: Uint8Array | undefined

  constructor(length: number, isIntact: IsIntact, give: (bytes: Uint8Array) => void, onMismatch: () => void) {
    this.#length = length
    this.#isIntact = isIntact
    this.#give = give
    this.#onMismatch = onMismatch
  }

  /** True when the whole range was delivered. */
  frame(frame: Uint8Array): boolean {
    const bytes = this.#received === undefined ? frame : concatBytes([this.#received, frame])
    if (bytes.length < this.#length) {
      this.#received = new Uint8Array(bytes)
      return false
    }
    const isIntact = bytes.length === this.#length && this.#isIntact(bytes)
    if (isIntact) this.#give(bytes)
    else this.#onMismatch()
    return isIntact
  }
}
