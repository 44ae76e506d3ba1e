/**
 * Asks meta before an upload whether its commit would fail on a quota, a condition or a missing bucket.
 *
 * This only avoids wasted transfers; the commit still decides. Small puts skip the check while the last reply for their
 * bucket leaves enough quota. That reply is discarded when a commit fails.
 *
 * It also finds the buckets that require encryption. Only a bucket that has refused a put for that reason is asked about.
 * The reply also names the bucket's erasure coding policy. A put that is large enough for a stripe needs a recent reply.
 */

import { stripeCuts } from '../../core/object/stripe-cuts.ts'
import type { Scheme } from '../../model/erasure/scheme.ts'
import { asStoreError, isStoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { sizeOfBody } from './body.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { isRetryable } from '../meta/session.ts'
import { conditionOf, importFields, type PutOperation, removalOrCopyOf, wirePurpose } from '../call/validate.ts'
import type { Call } from '../call/trace.ts'
import type { CommitOperation } from '../api/types.ts'
import type { WireEncryption } from '../attributes/to-wire.ts'

const bucketsMax = 1024
const noPolicy: Scheme = { k: 0, m: 0 }

/** The operations of a commit, with the encryption of those puts that have one. */
export interface Planned {
  readonly operations: readonly CommitOperation[]
  encryptionOf(put: PutOperation): WireEncryption | undefined
}

interface Checked {
  /** The bytes by which the puts could grow before exceeding a quota. */
  readonly bytesLeft: number
  readonly stripeWidths?: readonly number[]
  readonly stripeParities?: readonly number[]
}

export function requiresEncryption(error: unknown): boolean {
  return isStoreError(error) && error.details.reason === 'encryption-required'
}

export class Preflight {
  readonly #meta: MetaCaller
  readonly #chunkBytes: number
  /** Bytes that small puts may write without another check, by bucket. */
  readonly #left = new Map<string, number>()
  /** Buckets that may require encryption. */
  readonly #mayEncrypt = new Set<string>()
  readonly #policies = new Map<string, Scheme & { readonly askedMs: number }>()
  readonly #clock: Clock
  readonly #stripeBytesMin: number

  constructor(meta: MetaCaller, chunkBytes: number, clock: Clock, stripeBytesMin: number = stripeCuts.objectBytesMin) {
    this.#stripeBytesMin = stripeBytesMin
    this.#clock = clock
    this.#meta = meta
    this.#chunkBytes = chunkBytes
  }

  /**
   * Returns the size that the put may reach. Called before its first byte is sent, and again whenever `bytes` exceeds
   * the last result. Rejects with the error that the commit would get.
   */
  admit(operation: PutOperation, bytes: number, planned: Planned, call: Call): number | Promise<number> {
    const { bucket } = operation.put
    const size = Math.max(bytes, announced(operation) ?? 0)
    // A stream cannot start over after its first chunk, so one that may be longer is always checked.
    const mayGrow = announced(operation) === undefined && bytes >= this.#chunkBytes
    const left = this.#left.get(bucket) ?? -1
    if (size <= this.#chunkBytes && size <= left && !mayGrow && !this.#needsPolicy(bucket, size)) {
      this.#left.set(bucket, left - size)
      return size
    }
    return this.#check(operation, size, planned, call)
  }

  async #check(operation: PutOperation, size: number, planned: Planned, call: Call): Promise<number> {
    const { bucket } = operation.put
    const changes = planned.operations.map((one) => toChange(one, one === operation ? size : undefined, planned))
    const askedMs = this.#clock.monotonicMs()
    const { bytesLeft: more, stripeWidths, stripeParities } = await this.#ask(changes, call)
    if (this.#policies.size >= bucketsMax) this.#policies.clear()
    if (askedMs >= (this.#policies.get(bucket)?.askedMs ?? askedMs)) {
      const at = planned.operations.indexOf(operation)
      this.#policies.set(bucket, { k: stripeWidths?.[at] ?? 0, m: stripeParities?.[at] ?? 0, askedMs })
    }
    if (this.#left.size >= bucketsMax) this.#left.clear()
    this.#left.set(bucket, more)
    return size + more
  }

  #needsPolicy(bucket: string, size: number): boolean {
    if (size < this.#stripeBytesMin) return false
    const known = this.#policies.get(bucket)
    return known === undefined || this.#clock.monotonicMs() - known.askedMs >= stripeCuts.policyFreshMs
  }

  /** The bucket's erasure coding policy. `k` is 0 without one, and `m` is 0 unless the writer encodes. */
  policy(bucket: string): Scheme {
    return this.#policies.get(bucket) ?? noPolicy
  }

  /** Discards the cached quotas of a failed commit, because they may be stale. */
  failed(operations: readonly CommitOperation[], error: unknown): void {
    if (this.#mayEncrypt.size >= bucketsMax) this.#mayEncrypt.clear()
    for (const operation of operations) {
      if (!('put' in operation)) continue
      this.#left.delete(operation.put.bucket)
      if (requiresEncryption(error)) this.#mayEncrypt.add(operation.put.bucket)
    }
  }

  mayEncrypt(bucket: string): boolean {
    return this.#mayEncrypt.has(bucket)
  }

  /** True if the bucket refuses a put in plain text now. The commit reports any other refusal. */
  async encrypts(operation: PutOperation, call: Call): Promise<boolean> {
    const { bucket, key } = operation.put
    const imported = operation[importFields]?.imported
    try {
      await this.#ask([{ put: { bucket, key, ...(imported && { imported }) } }], call)
    } catch (error) {
      if (requiresEncryption(error)) return true
      const { outcome, code } = asStoreError(error, 'check a commit')
      if (outcome === 'unknown' || isRetryable(code)) throw error
      return false
    }
    this.#mayEncrypt.delete(bucket)
    return false
  }

  async #ask(operations: holdfast.v1.ObjectOperation.$Properties[], call: Call): Promise<Checked> {
    try {
      return await this.#meta.call('checkCommit', { operations }, call)
    } catch (error) {
      // An older node does not know this call.
      const { code, details } = asStoreError(error, 'check a commit')
      if (code === 'INVALID_ARGUMENT' && details.reason === undefined) return { bytesLeft: Number.MAX_SAFE_INTEGER }
      throw error
    }
  }
}

function announced({ put }: PutOperation): number | undefined {
  return put.size ?? sizeOfBody(put.body)
}

function toChange(
  operation: CommitOperation,
  size: number | undefined,
  planned: Planned,
): holdfast.v1.ObjectOperation.$Properties {
  if (!('put' in operation)) return removalOrCopyOf(operation)
  const { bucket, key } = operation.put
  const put = {
    bucket,
    key,
    size: size ?? announced(operation) ?? 0,
    condition: conditionOf(operation.put),
    ...wirePurpose(operation),
  }
  const encryption = planned.encryptionOf(operation)
  return { put: encryption === undefined ? put : { ...put, attributes: { encryption } } }
}
