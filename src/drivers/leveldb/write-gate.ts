/** Lets writes run together, and other work run while none does. */

export class WriteGate {
  #writes = 0
  #onNoWrites: (() => void) | undefined
  /** Set while writes must wait. Never rejects. */
  #exclusive: Promise<void> | undefined

  async write(work: () => Promise<void>): Promise<void> {
    while (this.#exclusive !== undefined) await this.#exclusive
    this.#writes++
    try {
      await work()
    } finally {
      if (--this.#writes === 0) this.#onNoWrites?.()
    }
  }

  async alone(work: () => Promise<void>): Promise<void> {
    while (this.#exclusive !== undefined) await this.#exclusive
    let release: () => void = () => undefined
    this.#exclusive = new Promise((resolve) => {
      release = resolve
    })
    try {
      if (this.#writes > 0) {
        await new Promise<void>((resolve) => {
          this.#onNoWrites = resolve
        })
      }
      await work()
    } finally {
      this.#onNoWrites = undefined
      this.#exclusive = undefined
      release()
    }
  }
}
