/** Decides which puts of a commit may be cut for stripes, and into how many further chunks. */

import { encryptedLength } from '../../core/object/encrypted-size.ts'
import { stripeCuts } from '../../core/object/stripe-cuts.ts'
import { limits } from '../../model/limits.ts'
import type { CommitOperation } from '../api/types.ts'
import { importFields, partFields, type PutOperation } from '../call/validate.ts'
import { sizeOfBody } from '../write/body.ts'
import { gatheredBytesMin } from './gather-budget.ts'
import type { BodyDeps } from './put-body.ts'
import { type ChunkAllowance, heldChunksMax, StripeCutter } from './stripe-cutter.ts'

export class CommitCuts {
  readonly #deps: BodyDeps
  readonly #widthOf: (bucket: string) => number
  readonly #holdable: ChunkAllowance = { left: heldChunksMax }

  constructor(deps: BodyDeps, widthOf: (bucket: string) => number) {
    this.#deps = deps
    this.#widthOf = widthOf
  }

  /** The puts of a commit share one manifest page, and cuts must not make them overflow it. */
  allowance(operations: readonly CommitOperation[]): ChunkAllowance {
    if (operations.length === 1) return { left: limits.pageChunksMax - stripeCuts.objectChunksMax }
    const leastBytes = this.#deps.gathering === undefined ? this.#deps.chunkBytes : gatheredBytesMin
    let left: number = limits.pageChunksMax
    for (const operation of operations) {
      if ('put' in operation) left -= Math.ceil(encryptedLength(sizeAtMost(operation)) / leastBytes)
    }
    return { left }
  }

  /** Undefined if the put stays as it is under any policy. A cut object has the etag of default chunks. */
  cutterOf(operation: PutOperation, isEncrypted: boolean, extra: ChunkAllowance): StripeCutter | undefined {
    const { chunkBytes, gathering } = this.#deps
    const part = operation[partFields]?.number ?? 1
    if (part === 1 && sizeAtMost(operation) < stripeCuts.objectBytesMin) return undefined
    if (chunkBytes !== limits.chunkBytesDefault || !(isEncrypted || hasDefaultChunks(operation))) return undefined
    const { bucket, body, size: plainSize = sizeOfBody(body) } = operation.put
    const size = isEncrypted && plainSize !== undefined ? encryptedLength(plainSize) : plainSize
    const width = (): number => this.#widthOf(bucket)
    return new StripeCutter({ width, size, part, extra, holdable: this.#holdable, gathering })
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
