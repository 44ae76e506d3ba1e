/** Puts the calls of the Objects service into the access log and the metrics, with the status that S3 would give them. */

import { S3Error } from '../../core/s3/errors.ts'
import { peerIpOf } from '../../model/address.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallContext } from '../../ports/net.ts'
import type { Signer } from '../access/gateway-access.ts'
import { type RecordParts, RequestRecords } from '../s3/request-records.ts'
import { asS3Error } from '../s3/store-errors.ts'
import { Throttled } from '../access/request-limits.ts'

/** What a call finds out about itself while it runs. The bytes are those of content. */
export interface CallProgress {
  bucket: string
  key: string
  signer: Signer | undefined
  receivedBytes: number
  sentBytes: number
}

const callerLeft = 499

/** `errorForCaller` has replaced the cluster's refusals of the gateway, so UNAUTHENTICATED is about the caller. */
function failureOf(error: unknown): S3Error {
  const isWrongKey = isStoreError(error) && error.code === 'UNAUTHENTICATED'
  return isWrongKey ? new S3Error('InvalidAccessKeyId', error.message) : asS3Error(error)
}

export class CallRecords {
  readonly #clock: Clock
  readonly #records: RequestRecords
  inFlight = 0

  constructor(clock: Clock, parts: RecordParts) {
    this.#clock = clock
    this.#records = new RequestRecords(parts)
  }

  /** Runs `work`, and records it as the operation `Objects.RPC`. */
  async during<T>(rpc: string, context: CallContext, work: (progress: CallProgress) => Promise<T>): Promise<T> {
    const progress: CallProgress = { bucket: '', key: '', signer: undefined, receivedBytes: 0, sentBytes: 0 }
    // A closed connection no longer knows its peer.
    const from = peerIpOf(context.peer)
    const startMs = this.#clock.monotonicMs()
    let failure: S3Error | undefined
    let hasLeft = false
    let isThrottled = false
    this.inFlight++
    try {
      return await work(progress)
    } catch (error) {
      hasLeft = context.signal.aborted || (isStoreError(error) && error.code === 'CANCELLED')
      if (!hasLeft) failure = failureOf(error)
      isThrottled = isStoreError(error) && error.cause instanceof Throttled
      throw error
    } finally {
      this.inFlight--
      const { bucket, key, signer, sentBytes } = progress
      const call = {
        request: { from, method: 'gRPC' },
        head: { sourceIp: from, bucket, key, headers: {} },
        operation: { name: `Objects.${rpc}` },
        key: signer,
        payload: progress,
      }
      const outcome = {
        status: hasLeft ? callerLeft : (failure?.status ?? 200),
        code: failure?.code,
        sentBytes,
        isThrottled,
      }
      this.#records.record(call, outcome, !hasLeft, this.#clock.monotonicMs() - startMs)
    }
  }
}
