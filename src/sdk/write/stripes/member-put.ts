/** Stores one member of a stripe on one disk, and gets its signature. */

import { onAbort } from '../../../base/async/on-abort.ts'
import { equalBytes } from '../../../base/bytes.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Timer } from '../../../ports/clock.ts'
import { abortReason } from '../../call/scope.ts'
import type { PutFields, RunningPut } from '../../transport/chunk-streams.ts'
import type { Target } from '../../transport/target.ts'
import { type Ack, overloadTries, type WriteDeps } from '../replicas/chunk-write.ts'

export interface SignedAck extends Ack {
  readonly signature: Uint8Array
}

export class MemberPut {
  readonly target: Target
  readonly askedMs: number
  /** After a rejection, the stream may still read the bytes. */
  readonly done: Promise<SignedAck>
  #put: RunningPut | undefined
  #retry: Timer | undefined
  #reject: (error: StoreError) => void = () => undefined

  constructor(
    { env, streams, writes }: WriteDeps,
    target: Target,
    fields: PutFields,
    bytes: Uint8Array,
    signal: AbortSignal,
  ) {
    const { clock } = env
    this.target = target
    this.askedMs = clock.monotonicMs()
    let stopListening = (): void => undefined
    this.done = new Promise<SignedAck>((resolve, reject) => {
      this.#reject = reject
      const send = (tries: number): void => {
        this.#put = streams.put(target, fields, bytes, {
          stored: ({ id, disk, root, generation, signature }) => {
            if (id !== fields.id || disk !== target.disk || !equalBytes(root, fields.root))
              return reject(new StoreError('INTERNAL', `storage node ${target.node} acknowledged another chunk`))
            writes.stored(bytes, disk, clock.monotonicMs() - this.askedMs, this.isMoving)
            // A copy, because the field is a view on the receive buffer.
            resolve({ target, generation, signature: new Uint8Array(signature) })
          },
          failed: (error) => {
            if (error.code !== 'OVERLOADED' || tries >= overloadTries) return reject(error)
            this.#retry = clock.after(writes.againMs(tries, error.details.retryAfterMs ?? 50), () => send(tries + 1))
          },
        })
      }
      if (signal.aborted) return reject(abortReason(signal))
      stopListening = onAbort(signal, () => this.cancel(abortReason(signal)))
      send(1)
    }).finally(() => stopListening())
  }

  get isMoving(): boolean {
    return this.#put?.isMoving === true
  }

  cancel(reason: StoreError): void {
    this.#retry?.cancel()
    this.#put?.cancel()
    this.#reject(reason)
  }
}
