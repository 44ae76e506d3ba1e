/** What an NBD server offers to its connections: volumes by their names, or the sessions of a machine. */

import { Mutex } from '../../base/async/mutex.ts'
import type { StoreError } from '../../model/errors.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { Volume } from '../../sdk/api/volume-types.ts'

export interface ExportFacts {
  readonly size: number
  readonly isReadOnly: boolean
}

export interface Attachment extends ExportFacts {
  readonly volume: Pick<Volume, 'name' | 'read' | 'write' | 'trim' | 'flush' | 'extents'>
  /** Why the volume is unusable. */
  readonly failure: StoreError | undefined
  /** A crash of the process would lose its unflushed writes. */
  readonly lacksSpool?: boolean
}

export interface Lease {
  readonly attachment: Attachment
  /**
   * Call it once, after the connection's last request has settled. After the last one, it may wait for the detach.
   * `isFinal` says that the client has sent NBD_CMD_DISC, so it will not reconnect.
   */
  release(isFinal?: boolean): Promise<void>
}

export interface Exports {
  /** Takes up the sessions of an earlier process. Call it once, when no other process can use their folders. */
  resume(): void
  names(): Promise<string[]>
  /** Does not attach the volume. */
  describe(name: string): Promise<ExportFacts>
  acquire(name: string): Promise<Lease>
  samples(): Sample[]
  /** Flushes every volume. Returns the names of those with answered writes that are not durable. */
  stop(): Promise<string[]>
}

/** Waits for `work`, but at most `ms`. */
export async function atMost(ms: number, work: Promise<unknown>): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  await Promise.race([work, new Promise((resolve) => (timer = setTimeout(resolve, ms)))])
  clearTimeout(timer)
}

/** Runs the work for one name in the order of its calls. */
export class Turns {
  readonly #turns = new Map<string, { readonly mutex: Mutex; callers: number }>()

  names(): Iterable<string> {
    return this.#turns.keys()
  }

  async run<T>(name: string, work: () => Promise<T>): Promise<T> {
    const turn = this.#turns.get(name) ?? { mutex: new Mutex(), callers: 0 }
    this.#turns.set(name, turn)
    turn.callers++
    try {
      return await turn.mutex.run(work)
    } finally {
      if (--turn.callers === 0) this.#turns.delete(name)
    }
  }
}
