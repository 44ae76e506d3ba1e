/**
 * Asks meta before an upload whether its commit would fail on a quota, a condition or a missing bucket.
 *
 * This only avoids wasted transfers; the commit still decides. Small puts skip the check while the last reply for their
 * bucket leaves enough quota. That reply is discarded when a commit fails.
 */

import { asStoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { sizeOfBody } from './body.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { conditionOf, removalOrCopyOf } from '../call/validate.ts'
import type { Call } from '../call/trace.ts'
import type { CommitOperation } from '../api/types.ts'

const bucketsMax = 1024

type PutOperation = Extract<CommitOperation, { readonly put: unknown }>

export class Preflight {
  readonly #meta: MetaCaller
  readonly #chunkBytes: number
  /** Bytes that small puts may write without another check, by bucket. */
  readonly #left = new Map<string, number>()

  constructor(meta: MetaCaller, chunkBytes: number) {
    this.#meta = meta
    this.#chunkBytes = chunkBytes
  }

  /**
   * Returns the size that the put may reach. Called before its first byte is sent, and again whenever `bytes` exceeds
   * the last result. Rejects with the error that the commit of `operations` would get.
   */
  async admit(
    operation: PutOperation,
    bytes: number,
    operations: readonly CommitOperation[],
    call: Call,
  ): Promise<number> {
    const { bucket } = operation.put
    const size = Math.max(bytes, announced(operation))
    const left = this.#left.get(bucket) ?? -1
    if (size <= this.#chunkBytes && size <= left) {
      this.#left.set(bucket, left - size)
      return size
    }
    const changes = operations.map((one) => toChange(one, one === operation ? size : undefined))
    const more = await this.#ask(changes, call)
    if (this.#left.size >= bucketsMax) this.#left.clear()
    this.#left.set(bucket, more)
    return size + more
  }

  /** Discards the cached quotas of a failed commit, because they may be stale. */
  failed(operations: readonly CommitOperation[]): void {
    for (const operation of operations) if ('put' in operation) this.#left.delete(operation.put.bucket)
  }

  /** Returns the bytes by which the puts could grow before exceeding a quota. */
  async #ask(operations: holdfast.v1.ObjectOperation.$Properties[], call: Call): Promise<number> {
    try {
      return (await this.#meta.call('checkCommit', { operations }, call)).bytesLeft
    } catch (error) {
      // An older node does not know this call.
      if (asStoreError(error, 'check a commit').code === 'INVALID_ARGUMENT') return Number.MAX_SAFE_INTEGER
      throw error
    }
  }
}

function announced({ put }: PutOperation): number {
  return put.size ?? sizeOfBody(put.body) ?? 0
}

function toChange(operation: CommitOperation, size: number | undefined): holdfast.v1.ObjectOperation.$Properties {
  if (!('put' in operation)) return removalOrCopyOf(operation)
  const { bucket, key } = operation.put
  return { put: { bucket, key, size: size ?? announced(operation), condition: conditionOf(operation.put) } }
}
