/** An open volume: checks each call, passes it to the engine, and ends the attachment. */

import { onAbort } from '../../base/async/on-abort.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { extentOverheadBytes } from '../../core/volume/memory-table.ts'
import type { Attachment } from '../../core/volume/records.ts'
import { StoreError } from '../../model/errors.ts'
import { type AttachMode, volumeLimits } from '../../model/volumes.ts'
import type { CallLimits } from '../api/call-limits.ts'
import type { Volume, VolumeExtent } from '../api/volume-types.ts'
import { abortReason, type Scope, sleep, throwIfAborted, within, withSignal } from '../call/scope.ts'
import { checkWholeNumber, kindOf } from '../call/shapes.ts'
import { Maintenance } from './engine/maintenance.ts'
import { Reads } from './engine/reads.ts'
import type { VolumeState } from './engine/state.ts'
import type { Fence } from './fence.ts'
import { changeHead } from './heads.ts'
import type { Retry } from './outages.ts'

/** An attached client commits at least this often. That shows that it is alive, and tells it of a takeover. */
export const heartbeatMs = 1_500

/** Commits whenever the fence has been idle for `heartbeatMs`. Rejects when `signal` aborts. */
export async function sendHeartbeats({ env, signal }: VolumeState, fence: Fence, isOver: () => boolean): Promise<void> {
  let triedMs = fence.committedMs
  while (!isOver()) {
    const waitMs = Math.max(triedMs, fence.committedMs) + heartbeatMs - env.clock.monotonicMs()
    if (waitMs > 0) await sleep(env.clock, waitMs, signal)
    else {
      triedMs = env.clock.monotonicMs()
      // Reads confirm the attachment themselves if this keeps failing.
      await fence.commit({}).catch(() => undefined)
    }
  }
}

export interface OpenParts {
  readonly state: VolumeState
  readonly size: number
  readonly mode: AttachMode
  /** The scope of the state's signal. */
  readonly scope: Scope
  readonly retry: Retry
  /** A snapshot has no writer. */
  readonly writer: { readonly fence: Fence; readonly token: string } | undefined
}

export class OpenVolume implements Volume {
  readonly name: string
  size: number
  readonly mode: AttachMode
  readonly failed: Promise<StoreError>
  /** Sees each write and trim at the instant when it is applied, so their order is the volume's. */
  onChange: ((start: number, end: number, bytes: Uint8Array | undefined) => void) | undefined
  readonly #parts: OpenParts
  readonly #reads: Reads
  readonly #maintenance: Maintenance | undefined
  /** Changes are refused while a detach flushes, and all calls once it has. */
  #detaching = 0
  #isFlushed = false
  #isDetached = false
  #hasLostWrites = false

  constructor(parts: OpenParts) {
    const { state, writer, mode } = parts
    this.name = state.name
    this.size = parts.size
    this.mode = mode
    this.#parts = parts
    this.#reads = new Reads(state, writer?.fence)
    const maintenance = writer === undefined || mode === 'read-only' ? undefined : new Maintenance(state, writer.fence)
    this.#maintenance = maintenance
    if (maintenance !== undefined) {
      state.env.buffer.users.add(maintenance.writes)
      state.env.shortage.users.add(maintenance)
    }
    this.failed = new Promise((resolve) => {
      onAbort(state.signal, () => {
        this.#hasLostWrites = this.isDirty
        if (maintenance !== undefined) {
          state.env.buffer.users.delete(maintenance.writes)
          state.env.shortage.users.delete(maintenance)
        }
        state.release()
        if (!this.#isFlushed) resolve(abortReason(state.signal))
      })
    })
    // Both loops end with the abort of the signal.
    maintenance?.run().catch(() => undefined)
    if (writer !== undefined) sendHeartbeats(state, writer.fence, () => this.#isDetached).catch(() => undefined)
  }

  get isDirty(): boolean {
    return this.#hasLostWrites || this.#maintenance?.writes.isDirty === true
  }

  get dirtyBytes(): number {
    const tables = [...this.#parts.state.buffered].flatMap((region) => region.tables)
    return tables.reduce((sum, { dirtyBytes }) => sum + dirtyBytes, 0)
  }

  refresh(options: CallLimits = {}): Promise<void> {
    return this.#call(options, 'refresh', async (signal) => {
      const fence = this.#parts.writer?.fence
      if (fence === undefined) return
      await withSignal(fence.confirm(), signal)
      this.size = Math.max(this.size, fence.size)
    })
  }

  /** Calls `handler` when the volume has failed or is closed. */
  onEnd(handler: () => void): void {
    onAbort(this.#parts.state.signal, handler)
  }

  /** True if the volume has failed or is closed. */
  get hasEnded(): boolean {
    return this.#parts.state.signal.aborted
  }

  /** The error that some work is waiting out. */
  get trouble(): StoreError | undefined {
    return this.#parts.retry.trouble?.()
  }

  /** A snapshot has none. */
  get fence(): Fence | undefined {
    return this.#parts.writer?.fence
  }

  /** Changes the attachment while this client is the writer, and waits out an outage. */
  async changeAttachment(change: (attachment: Attachment) => Attachment | undefined): Promise<void> {
    const { state, writer, retry } = this.#parts
    const attempt = (): Promise<unknown> =>
      changeHead(state.env, this.name, state.signal, ({ head }) => {
        const attachment = head.writer === writer?.token && head.attachment ? change(head.attachment) : undefined
        return attachment && { attachment }
      })
    // The confirmation fails the volume if it was taken over or deleted.
    try {
      await retry(attempt, state.signal)
    } finally {
      await writer?.fence.confirm()
    }
  }

  /** Releases the memory, as the end of the process would. Nothing is flushed or detached. */
  abandon(): void {
    this.#parts.scope.abort(this.#closed())
    this.#parts.scope.close()
  }

  read(offset: number, length: number, options: CallLimits = {}): Promise<Uint8Array> {
    return this.#call(options, 'read', (signal) => {
      this.#checkRange(offset, length, volumeLimits.requestBytesMax)
      if (length === 0) return Promise.resolve(emptyBytes)
      return this.#waitFor(() => this.#reads.read(offset, offset + length), options, signal)
    })
  }

  extents(offset: number, length: number, options: CallLimits = {}): Promise<VolumeExtent[]> {
    return this.#call(options, 'map', (signal) => {
      this.#checkRange(offset, length, this.size)
      return this.#waitFor(() => this.#reads.extents(offset, offset + length), options, signal)
    })
  }

  write(offset: number, bytes: Uint8Array, options: CallLimits = {}): Promise<void> {
    return this.#call(options, 'write', (signal) => {
      if (!(bytes instanceof Uint8Array)) {
        throw new StoreError('INVALID_ARGUMENT', `the data to write is ${kindOf(bytes)}: give a Uint8Array`)
      }
      this.#checkRange(offset, bytes.length, volumeLimits.requestBytesMax)
      return this.#change(offset, offset + bytes.length, bytes, signal)
    })
  }

  trim(offset: number, length: number, options: CallLimits = {}): Promise<void> {
    return this.#call(options, 'trim', (signal) => {
      this.#checkRange(offset, length, this.size)
      return this.#change(offset, offset + length, undefined, signal)
    })
  }

  flush(options: CallLimits = {}): Promise<void> {
    return this.#call(options, 'flush', (signal) => this.#flush(signal))
  }

  detach(options: CallLimits = {}): Promise<void> {
    const { state, writer, retry } = this.#parts
    return within(state.env.clock, options, `detach volume ${this.name}`, async (signal) => {
      if (this.#isDetached) return
      this.#detaching++
      try {
        if (!this.#isFlushed) await this.#flush(signal)
      } finally {
        this.#detaching--
      }
      this.#isFlushed = true
      const release = (): Promise<unknown> =>
        changeHead(state.env, this.name, state.signal, ({ head }) =>
          head.writer === writer?.token && head.attachment !== null ? { attachment: null } : undefined,
        )
      try {
        if (writer !== undefined) await withSignal(retry(release, state.signal), signal)
      } catch (error) {
        // Nothing is left to do if the volume was taken over or deleted after the flush.
        if (!this.#isFenced() && (error as StoreError).code !== 'NOT_FOUND') throw error
      }
      this.#isDetached = true
    })
  }

  async close(options: CallLimits = {}): Promise<void> {
    const { state } = this.#parts
    try {
      if (state.signal.aborted && !this.#hasLostWrites) return
      await within(state.env.clock, options, `close volume ${this.name}`, async (signal) => {
        await this.detach({ signal })
        // The data is safe. The next client that attaches frees what is left.
        await withSignal(this.#maintenance?.finish() ?? Promise.resolve(), signal).catch(() => undefined)
      })
    } finally {
      this.#isFlushed = true
      this.abandon()
    }
  }

  #isFenced(): boolean {
    const { signal } = this.#parts.state
    return signal.aborted && abortReason(signal).code === 'FENCED'
  }

  #closed(): StoreError {
    return new StoreError('CONDITION_FAILED', `volume ${this.name} is closed: open it again`)
  }

  #call<T>(options: CallLimits, verb: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { env, signal: lifetime } = this.#parts.state
    return within(env.clock, options, `${verb} volume ${this.name}`, (signal) => {
      throwIfAborted(lifetime)
      throwIfAborted(signal)
      if (this.#isFlushed) throw this.#closed()
      return work(signal)
    })
  }

  /** Waits out an outage, unless the call's limits end it. */
  #waitFor<T>(work: () => Promise<T>, options: CallLimits, signal: AbortSignal): Promise<T> {
    const { retry, state } = this.#parts
    if (options.signal === undefined && options.timeoutMs === undefined) return retry(work, state.signal)
    const attempt = (): Promise<T> =>
      signal.aborted ? Promise.reject(new StoreError('CANCELLED', 'cancelled')) : work()
    return withSignal(retry(attempt, state.signal), signal)
  }

  #checkRange(offset: number, length: number, lengthMax: number): void {
    checkWholeNumber(offset, 'the offset')
    checkWholeNumber(length, 'the length')
    if (length > this.size - offset) {
      const range = `${length} bytes at offset ${offset}`
      throw new StoreError(
        'INVALID_ARGUMENT',
        `${range} are beyond the end of volume ${this.name} (${this.size} bytes)`,
      )
    }
    if (length > lengthMax) {
      throw new StoreError('INVALID_ARGUMENT', `a request of ${length} bytes is too large: use at most ${lengthMax}`)
    }
  }

  async #change(start: number, end: number, bytes: Uint8Array | undefined, signal: AbortSignal): Promise<void> {
    const { state } = this.#parts
    const { buffer } = state.env
    if (this.#maintenance === undefined) {
      throw new StoreError('CONDITION_FAILED', `volume ${this.name} is read-only`, { details: { reason: 'read-only' } })
    }
    const memoryBytes = extentOverheadBytes + (bytes?.length ?? 0)
    const isTrim = bytes === undefined
    if (!isTrim && this.#maintenance.writes.isOverShare) await withSignal(this.#maintenance.writes.drain(), signal)
    else if (!isTrim && this.#maintenance.writes.isBehind) {
      await withSignal(
        this.#maintenance.writes.drain().catch(() => undefined),
        signal,
      )
    }
    if (!isTrim) while (this.#maintenance.writes.isScattered) await withSignal(this.#maintenance.writes.shed(), signal)
    // The rest of the buffer may belong to a volume that cannot store, so this one makes its own room.
    if (buffer.users.size > 1 && !buffer.hasRoom(memoryBytes, isTrim)) this.#maintenance.writes.spillFrozen()
    while (!buffer.hasRoom(memoryBytes, isTrim)) await buffer.waitForRoom(memoryBytes, isTrim, signal)
    throwIfAborted(state.signal)
    if (this.#detaching > 0 || this.#isFlushed) throw this.#closed()
    this.#maintenance.writes.put(start, end, bytes)
    this.onChange?.(start, end, bytes)
    this.#maintenance.noteWrite()
    if (this.mode === 'write-through') await this.#flush(signal)
  }

  async #flush(signal: AbortSignal): Promise<void> {
    if (this.#maintenance !== undefined) await withSignal(this.#maintenance.writes.flush(), signal)
  }
}
