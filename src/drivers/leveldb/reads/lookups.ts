/**
 * Batches concurrent key lookups into one thread pool job. The thread handoff costs several times the lookup itself
 * (measured: 94 us against 10 us in a 4 KiB get). Batches grow with the load.
 *
 * Invariants: a lookup waits only for the current tick and a free job slot. A failed lookup does not fail its batch.
 */

/** Concurrent jobs. This many lookups can wait for the disk without blocking others. */
const jobsMax = 8
const keysMax = 32

/** A missing key yields undefined. */
export interface KeyReader {
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  getMany(keys: Uint8Array[]): Promise<(Uint8Array | undefined)[]>
}

interface Lookup {
  readonly key: Uint8Array
  readonly resolve: (value: Uint8Array | undefined) => void
  readonly reject: (error: unknown) => void
}

export class Lookups {
  readonly #db: KeyReader
  #waiting: Lookup[] = []
  #jobs = 0
  #due = false

  constructor(db: KeyReader) {
    this.#db = db
  }

  get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ key, resolve, reject })
      if (this.#due || this.#jobs >= jobsMax) return
      this.#due = true
      process.nextTick(() => {
        this.#due = false
        this.#start()
      })
    })
  }

  #start(): void {
    while (this.#jobs < jobsMax && this.#waiting.length > 0) {
      const lookups = this.#waiting.splice(0, keysMax)
      this.#jobs++
      const over = (): void => {
        this.#jobs--
        this.#start()
      }
      this.#runBatch(lookups).then(over, over)
    }
  }

  async #runBatch(lookups: readonly Lookup[]): Promise<void> {
    const [first] = lookups
    if (lookups.length === 1 && first !== undefined) return this.#alone(first)
    try {
      const values = await this.#db.getMany(lookups.map(({ key }) => key))
      for (const [i, { resolve }] of lookups.entries()) resolve(values[i])
    } catch {
      await Promise.all(lookups.map((lookup) => this.#alone(lookup)))
    }
  }

  #alone({ key, resolve, reject }: Lookup): Promise<void> {
    return this.#db.get(key).then(resolve, reject)
  }
}
