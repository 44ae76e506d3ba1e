/** Decides which puts of a commit may be cut for stripes, and into how many further chunks. */

import { encryptedLength } from '../../core/object/encrypted-size.ts'
import { stripeCuts } from '../../core/object/stripe-cuts.ts'
import type { Scheme } from '../../model/erasure/scheme.ts'
import { limits } from '../../model/limits.ts'
import type { CommitOperation } from '../api/types.ts'
import { importFields, partFields, type PutOperation } from '../call/validate.ts'
import { sizeOfBody } from '../write/body.ts'
import { gatheredBytesMin } from './gather-budget.ts'
import { ParityMemory } from './parity-memory.ts'
import type { BodyDeps } from './put-body.ts'
import { type ChunkAllowance, heldChunksMax, StripeCutter } from './stripe-cutter.ts'

/** A gateway cuts shorter members when this is used up. Another client must keep its etags, and stores replicas. */
const parityBytes = { gateway: 64 * 2 ** 20, alone: 192 * 2 ** 20 } as const

export class CommitCuts {
  readonly #deps: BodyDeps
  readonly parity: ParityMemory
  readonly #policyOf: (bucket: string) => Scheme
  readonly #holdable: ChunkAllowance = { left: heldChunksMax }

  constructor(deps: BodyDeps, policyOf: (bucket: string) => Scheme) {
    this.#deps = deps
    this.#policyOf = policyOf
    this.parity = new ParityMemory(deps.gathering === undefined ? parityBytes.alone : parityBytes.gateway)
  }

  /** The puts of a commit share one manifest page, and cuts must not make them overflow it. */
  allowance(operations: readonly CommitOperation[]): ChunkAllowance {
    if (operations.length === 1) return { left: limits.pageChunksMax - stripeCuts.objectChunksMax, mayStage: true }
    const leastBytes = this.#deps.gathering === undefined ? this.#deps.chunkBytes : gatheredBytesMin
    let left: number = limits.pageChunksMax
    for (const operation of operations) {
      if ('put' in operation) left -= Math.ceil(encryptedLength(sizeAtMost(operation)) / leastBytes)
    }
    return { left }
  }

  /** Undefined if the put is too small for a stripe. A cut object has the etag of default chunks. */
  cutterOf(operation: PutOperation, isEncrypted: boolean, extra: ChunkAllowance): StripeCutter | undefined {
    const { chunkBytes, gathering, tuning } = this.#deps
    const bytesMin = tuning?.stripeBytesMin ?? stripeCuts.objectBytesMin
    const part = operation[partFields]?.number ?? 1
    if (part === 1 && sizeAtMost(operation) < bytesMin) return undefined
    const isFixed = chunkBytes !== limits.chunkBytesDefault || !(isEncrypted || hasDefaultChunks(operation))
    const { bucket, body, size: plainSize = sizeOfBody(body) } = operation.put
    const size = isEncrypted && plainSize !== undefined ? encryptedLength(plainSize) : plainSize
    const policy = (): Scheme => this.#policyOf(bucket)
    const shared = { holdable: this.#holdable, gathering, parity: this.parity, chunkBytes, bytesMin }
    return new StripeCutter({ policy, size, part, extra, isFixed, ...shared })
  }
}

/** Text is not encoded yet, but takes at most 3 bytes for each code unit. */
function sizeAtMost({ put: { body, size } }: PutOperation): number {
  return size ?? (typeof body === 'string' ? 3 * body.length : (sizeOfBody(body) ?? Number.POSITIVE_INFINITY))
}

function hasDefaultChunks(operation: PutOperation): boolean {
  const full = limits.chunkBytesDefault
  const sizes = operation[importFields]?.chunkSizes ?? []
  return sizes.every((size, i) => size === full || (size < full && i * full + size === operation.put.size))
}
