/**
 * Writes and flushes the blocks of a small volume in turn, so that merges keep freeing its layers. After a restore, the
 * volume must be exactly as it was after one of those flushes.
 */

import { equalBytes } from '../../base/bytes.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { contentOf } from '../content.ts'

const name = 'drill'
const blocks = 16
const blockBytes = 16 * 1024
const everyMs = 20
const timeoutMs = 60_000

/** True if `bytes` is the volume after its first `writes` writes. */
function isAfter(bytes: Uint8Array, writes: number): boolean {
  const expected = new Uint8Array(blocks * blockBytes)
  for (let write = Math.max(0, writes - blocks); write < writes; write++) {
    expected.set(contentOf(write + 1, blockBytes), (write % blocks) * blockBytes)
  }
  return equalBytes(bytes, expected)
}

export class VolumeLoad {
  readonly #store: Store
  readonly #clock: Clock
  readonly #stopping = new AbortController()
  #work = Promise.resolve()
  /** When each flush was acknowledged, on the monotonic clock. */
  readonly flushedMs: number[] = []

  constructor(store: Store, clock: Clock) {
    this.#store = store
    this.#clock = clock
  }

  async start(drill: AbortSignal): Promise<void> {
    const signal = AbortSignal.any([drill, this.#stopping.signal])
    await this.#store.volumes.create(name, { size: blocks * blockBytes, signal })
    const volume = await this.#store.volumes.open(name, { signal })
    const run = async (): Promise<void> => {
      try {
        for (let write = 0; ; write++) {
          await volume.write((write % blocks) * blockBytes, contentOf(write + 1, blockBytes), { signal })
          await volume.flush({ signal })
          this.flushedMs.push(this.#clock.monotonicMs())
          await sleep(this.#clock, everyMs, signal)
        }
      } catch (error) {
        if (!signal.aborted) throw error
      } finally {
        // The cluster is gone, so this only releases the client.
        await volume.close({ timeoutMs: 1 }).catch(() => undefined)
      }
    }
    this.#work = run()
    this.#work.catch(() => undefined)
  }

  /** Rejects if a write has failed before. */
  stop(): Promise<void> {
    this.#stopping.abort()
    return this.#work
  }

  /** The times of the flushes that the volume lacks. Undefined if its content is not that of any flush. */
  async lostFlushes(signal: AbortSignal): Promise<readonly number[] | undefined> {
    const volume = await this.#store.volumes.open(name, { takeOver: true, signal, timeoutMs })
    try {
      const bytes = await volume.read(0, blocks * blockBytes, { signal, timeoutMs })
      // The last flush may have been committed without an acknowledgement.
      for (let writes = this.flushedMs.length + 1; writes >= 0; writes--) {
        if (isAfter(bytes, writes)) return this.flushedMs.slice(writes)
      }
      return undefined
    } finally {
      await volume.close({ signal, timeoutMs })
    }
  }
}
