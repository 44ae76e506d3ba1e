/**
 * Asks meta before bytes are sent whether their commit would be refused as things are: for a quota, a condition, or a bucket that is not
 * there.
 *
 * The commit decides; this only spares the way of what is sent in vain. Small puts, which are one message to meta, do not ask while the
 * last answer for their bucket leaves room for them: it is forgotten when a commit fails.
 */

import { asStoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { sizeOfBody } from './body.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { conditionOf, removalOrCopyOf } from '../call/validate.ts'
import type { Call } from '../call/trace.ts'
import type { CommitOperation } from '../api/types.ts'

/** Buckets that are remembered. */
const bucketsMax = 1024

type PutOperation = Extract<CommitOperation, { readonly put: unknown }>

export class Preflight {
  readonly #meta: MetaCaller
  readonly #chunkBytes: number
  /** Bytes that small puts may bring unasked, by bucket. */
  readonly #left = new Map<string, number>()

  constructor(meta: MetaCaller, chunkBytes: number) {
    this.#meta = meta
    this.#chunkBytes = chunkBytes
  }

  /**
   * Called before the first of `bytes` of a put is sent, and when there are more than it answered: how many the put may have. Rejects
   * with what the commit of `operations`, of which it is one, would be refused for.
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

  /** The commit failed: what was known of its buckets may be why. */
  failed(operations: readonly CommitOperation[]): void {
    for (const operation of operations) if ('put' in operation) this.#left.delete(operation.put.bucket)
  }

  /** Bytes that the puts could have beyond their sizes. */
  async #ask(operations: holdfast.v1.ObjectOperation.$Properties[], call: Call): Promise<number> {
    try {
      return (await this.#meta.call('checkCommit', { operations }, call)).bytesLeft
    } catch (error) {
      // A node of an older version does not know the question.
      if (asStoreError(error, 'check a commit').code === 'INVALID_ARGUMENT') return Number.MAX_SAFE_INTEGER
      throw error
    }
  }
}

/** Size of the body as far as it is known before it is read. */
function announced({ put }: PutOperation): number {
  return put.size ?? sizeOfBody(put.body) ?? 0
}

function toChange(operation: CommitOperation, size: number | undefined): holdfast.v1.ObjectOperation.$Properties {
  if (!('put' in operation)) return removalOrCopyOf(operation)
  const { bucket, key } = operation.put
  return { put: { bucket, key, size: size ?? announced(operation), condition: conditionOf(operation.put) } }
}
