/**
 * Lookups of single keys, those that come together made by one job of a thread.
 *
 * Why: to wake a thread and to be woken by it costs the event loop several times what LevelDB needs to find a key (measured: 94
 * against 10 us of a get of 4 KiB). The more a node has to do, the more of them go together.
 *
 * Invariants: a lookup waits for the end of the turn of the event loop that it began in and, when as many jobs as there may be are
 * under way, for one of them; one that fails does not fail those beside it.
 */

/** Jobs at once: as many keys may wait for the disk without others waiting behind them. */
const jobsMax = 8
/** Keys of one job. */
const keysMax = 32

/** The part of a store that is used here; a key that is not there gives undefined. */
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
      this.#look(lookups).then(over, over)
    }
  }

  async #look(lookups: readonly Lookup[]): Promise<void> {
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
