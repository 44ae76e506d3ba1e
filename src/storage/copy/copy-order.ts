/** A repair copy command, and the validation of a source's reply. */

import { equalBytes } from '../../base/bytes.ts'
import { hasHostName } from '../../model/address.ts'
import { type ErrorCode, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { blockCount } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'

/** A source that sends nothing for this long is abandoned. */
export const sourceTimeoutMs = 5000

export interface CopyOrder {
  readonly chunk: number
  readonly length: number
  /** 8 bytes, own copy. */
  readonly root: Uint8Array
  readonly sources: readonly CopySource[]
  readonly replace: boolean
  readonly freesSpace?: boolean
}

export interface CopySource {
  readonly disk: number
  readonly node: string
  readonly addresses: readonly string[]
  /** Lets this node read the chunk there. Empty or absent in an open cluster. */
  readonly capability?: Uint8Array
}

/** One address of a source. */
export interface Place {
  readonly source: CopySource
  readonly address: string
}

/** What a source must have. */
export type WantedChunk = Pick<CopyOrder, 'chunk' | 'length' | 'root'>

export function copySourcesOf(sources: readonly holdfast.v1.DiskAddress[]): CopySource[] {
  return sources.map(({ disk, node, addresses, capability }) => ({ disk, node, addresses: [...addresses], capability }))
}

export function placesOf(sources: readonly CopySource[]): Place[] {
  return sources.flatMap((source) => source.addresses.map((address) => ({ source, address })))
}

/** True for the errors that mean the source has no intact replica. Other errors say nothing about it. */
export function lacksReplica(code: string): code is Extract<ErrorCode, 'NOT_FOUND' | 'CORRUPT'> {
  return code === 'NOT_FOUND' || code === 'CORRUPT'
}

/** The error for a source's refusal, and whether the stream to `address` can serve another pull. */
export function refusalOf(
  doing: string,
  address: string,
  { code, message }: holdfast.v1.Failure,
): { error: StoreError; isReusable: boolean } {
  const own = lacksReplica(code) ? code : 'UNAVAILABLE'
  // An outdated DNS answer may have led to another node. A new stream looks the name up again.
  const isReusable = own !== 'NOT_FOUND' || !hasHostName(address)
  return { error: new StoreError(own, `${doing}: the source answered ${code}: ${message}`), isReusable }
}

/** Throws CORRUPT unless the block sums are those of a chunk with this length and root, and `size` bytes follow from `at` on. */
export function checkSums(
  env: Env,
  order: WantedChunk,
  begin: holdfast.v1.GetBegin,
  at = 0,
  size: number = order.length,
): void {
  const { length, root, blockSums, bytes, offset } = begin
  if (length !== order.length || !equalBytes(root, order.root)) {
    throw new StoreError('CORRUPT', `copy chunk ${order.chunk}: the source holds other bytes under this id`)
  }
  if (offset !== at || bytes !== size || blockSums.length !== blockCount(order.length) * 8) {
    throw new StoreError('CORRUPT', `copy chunk ${order.chunk}: the source's answer does not fit the chunk`)
  }
  const input = new Uint8Array(8 + blockSums.length)
  new DataView(input.buffer).setBigUint64(0, BigInt(length), true)
  input.set(blockSums, 8)
  const computed = new Uint8Array(8)
  env.hasher.sumInto(input, computed, 0)
  if (!equalBytes(computed, order.root)) {
    throw new StoreError('CORRUPT', `copy chunk ${order.chunk}: the source's block sums do not match its root`)
  }
}

export function deadlineError({ chunk }: WantedChunk): StoreError {
  return new StoreError('TIMEOUT', `copy chunk ${formatChunkId(chunk)}: not done before the order's deadline`)
}
