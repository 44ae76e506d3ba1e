/** The judge's own volume, a client that writes to it during a loss, and a model of what each block may hold. */

import { equalBytes } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Volume, VolumeRemoval } from '../../sdk/api/volume-types.ts'
import { hasCode } from '../../sdk/volumes/heads.ts'
import { outageCodes } from '../undo/past.ts'
import type { Testbed } from './testbed.ts'

const blocks = 16
const blockBytes = 8192
const size = blocks * blockBytes
const everyMs = 700
const callMs = 5000
const readMs = 60_000
/** No loss takes the volume further back. */
const historyMs = 3_600_000

interface Write {
  /** It fills the block. 0 stands for a block that was never written. */
  readonly number: number
  flushedMs: number
}

function contentOf(number: number): Uint8Array {
  return new Uint8Array(new Uint32Array(blockBytes / 4).fill(number).buffer)
}

/** A full cluster may refuse a write, and an outage makes it wait. */
function isExcused(error: unknown): boolean {
  return isStoreError(error) && [...outageCodes, 'TIMEOUT', 'NO_SPACE'].includes(error.code)
}

export class JudgedVolume {
  readonly name: string = 'judged'
  readonly #testbed: Pick<Testbed, 'store' | 'nowMs' | 'sleep'>
  readonly #writes: Write[][] = Array.from({ length: blocks }, () => [{ number: 0, flushedMs: 0 }])
  #count = 0
  /** A removal may not have been undone. */
  #mayBeGone = false
  /** An earlier state of the cluster may lack the volume. */
  presentSinceMs = 0
  /** When the client begins the writes that follow its last flush. */
  nextFlushMs = 0
  #client: { readonly volume: Volume; readonly work: Promise<unknown>; stop(): void } | undefined

  constructor(testbed: Pick<Testbed, 'store' | 'nowMs' | 'sleep'>) {
    this.#testbed = testbed
  }

  async create(): Promise<void> {
    await this.#testbed.store.volumes.create(this.name, { size })
    await this.use()
    await this.read()
  }

  /** Starts a client that writes and flushes until `crash`. Resolves after its first flush. */
  async use(): Promise<void> {
    await this.crash()
    if (this.#mayBeGone) await this.#createAgain()
    const volume = await this.#testbed.store.volumes.open(this.name, { takeOver: true, timeoutMs: readMs })
    const unflushed: Write[] = []
    const state = { isStopped: false }
    const step = async (): Promise<void> => {
      try {
        for (let left = 3; left > 0; left--) {
          const block = (this.#count * 7) % blocks
          const write = { number: ++this.#count, flushedMs: Infinity }
          this.#writes[block]?.push(write)
          await volume.write(block * blockBytes, contentOf(write.number), { timeoutMs: callMs })
          unflushed.push(write)
        }
        await volume.flush({ timeoutMs: callMs })
        for (const write of unflushed.splice(0)) write.flushedMs = this.#testbed.nowMs()
        this.nextFlushMs = this.#testbed.nowMs() + everyMs
      } catch (error) {
        if (!isExcused(error)) throw error
      }
    }
    const first = step()
    const run = async (): Promise<void> => {
      await first
      for (await this.#testbed.sleep(everyMs); !state.isStopped; await this.#testbed.sleep(everyMs)) await step()
    }
    const stop = (): void => void (state.isStopped = true)
    this.#client = { volume, work: run().catch((error: unknown) => error), stop }
    await first
  }

  /** `volume rm --force`. Unless `check` finds the volume again, the next `use` makes a new one. */
  remove(): Promise<VolumeRemoval> {
    this.#mayBeGone = true
    return this.#testbed.store.volumes.remove(this.name, { force: true })
  }

  async #createAgain(): Promise<void> {
    const { volumes } = this.#testbed.store
    await volumes.delete(this.name, { force: true, now: true }).catch((error: unknown) => {
      if (!hasCode(error, 'NOT_FOUND')) throw error
    })
    await volumes.create(this.name, { size })
    for (const writes of this.#writes) writes.splice(0, writes.length, { number: 0, flushedMs: 0 })
    this.#reappeared()
  }

  #reappeared(): void {
    this.#mayBeGone = false
    this.presentSinceMs = this.#testbed.nowMs()
  }

  /** Ends the client without a flush or a detach. Resolves to the error that it has got, if any. */
  async crash(): Promise<unknown> {
    const client = this.#client
    this.#client = undefined
    client?.stop()
    const error = await client?.work
    await client?.volume.close({ signal: AbortSignal.abort() }).catch(() => undefined)
    return error
  }

  /** Reads with a new client, whose memory hides no loss. It leaves the volume detached. */
  async read(store: Store = this.#testbed.store): Promise<Uint8Array> {
    const volume = await store.volumes.open(this.name, { mode: 'read-only', takeOver: true, timeoutMs: readMs })
    try {
      return await volume.read(0, size, { timeoutMs: readMs })
    } finally {
      await volume.close({ timeoutMs: readMs })
    }
  }

  /** The first wrong block. Each write that was flushed by `sinceMs` must be there, or a later one. */
  compare(image: Uint8Array | undefined, sinceMs: number = this.#testbed.nowMs()): string | undefined {
    if (image?.length !== size) return `volume ${this.name} has ${image?.length ?? 'no'} bytes`
    for (const [block, writes] of this.#writes.entries()) {
      const allowed = writes.slice(writes.findLastIndex(({ flushedMs }) => flushedMs <= sinceMs))
      if (this.#writeIn(image, block, allowed) === undefined)
        return `block ${block} of volume ${this.name} lacks the flushed write ${allowed[0]?.number}`
    }
    return undefined
  }

  /** Compares the volume, and continues from what it holds. */
  async check(sinceMs?: number): Promise<string | undefined> {
    const image = await this.read()
    const difference = this.compare(image, sinceMs)
    if (difference !== undefined) return difference
    if (this.#mayBeGone) this.#reappeared()
    const nowMs = this.#testbed.nowMs()
    for (const [block, writes] of this.#writes.entries()) {
      const found = this.#writeIn(image, block, writes)
      const oldest = writes.findLastIndex(({ flushedMs }) => flushedMs <= nowMs - historyMs)
      writes.splice(0, oldest)
      if (found !== writes.at(-1)) writes.push({ number: found?.number ?? 0, flushedMs: nowMs })
    }
    return undefined
  }

  #writeIn(image: Uint8Array, block: number, writes: readonly Write[]): Write | undefined {
    const bytes = image.subarray(block * blockBytes, (block + 1) * blockBytes)
    const [found] = new Uint32Array(Uint8Array.from(bytes.subarray(0, 4)).buffer)
    return writes.findLast(({ number }) => number === found && equalBytes(bytes, contentOf(number)))
  }
}
