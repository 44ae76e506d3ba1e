/** What the main thread and an index thread send each other (factory.ts, program.ts). */

import { type ErrorCode, isStoreError, StoreError } from '../../../model/errors.ts'
import type { KvRange, KvSpan } from '../../../ports/kv.ts'

export type Order =
  /** The reply has an item if the store is inherited. */
  | { readonly kind: 'open'; readonly store: number; readonly directory: string; readonly name: string }
  | { readonly kind: 'probeLock'; readonly directory: string; readonly name: string }
  | { readonly kind: 'get'; readonly store: number; readonly keys: Packed }
  /** Keys and values alternate. A delete has no value. */
  | { readonly kind: 'batch'; readonly store: number; readonly pairs: Packed; readonly sync: boolean }
  /** The reply alternates keys and values, and ends with an absent key if the scan is over. */
  | { readonly kind: 'scan'; readonly store: number; readonly scan: number; readonly range: KvRange }
  | { readonly kind: 'endScan'; readonly store: number; readonly scan: number }
  /** The reply to `measure` is one u64. */
  | { readonly kind: 'measure' | 'compact'; readonly store: number; readonly span: KvSpan }
  | { readonly kind: 'flush' | 'close'; readonly store: number }

export type Request = readonly [id: number, order: Order]
export type Reply = readonly [id: number, result: Packed | undefined, error?: SentError]

export type Item = Uint8Array | undefined
/** Items in one buffer. A message with a view would copy all the memory behind that view. */
export type Packed = ArrayBuffer

const lengthBytes = 4
const absent = -1

export function pack(items: readonly Item[]): Packed {
  const packed = new ArrayBuffer(items.reduce((sum, item) => sum + lengthBytes + (item?.length ?? 0), 0))
  const [bytes, view] = [new Uint8Array(packed), new DataView(packed)]
  let at = 0
  for (const item of items) {
    view.setInt32(at, item?.length ?? absent)
    if (item !== undefined) bytes.set(item, at + lengthBytes)
    at += lengthBytes + (item?.length ?? 0)
  }
  return packed
}

/** By default, copies each of several items, so that a cached one does not keep the others in memory. */
export function unpack(packed: Packed, cut: 'slice' | 'subarray' = 'slice'): Item[] {
  const [bytes, view] = [new Uint8Array(packed), new DataView(packed)]
  const items: Item[] = []
  for (let at = 0; at < bytes.length;) {
    const length = view.getInt32(at)
    at += lengthBytes
    if (length === bytes.length - lengthBytes) return [bytes.subarray(at)]
    items.push(length === absent ? undefined : bytes[cut](at, at + length))
    at += Math.max(0, length)
  }
  return items
}

/** A cloned error would lose its code, by which the engine tells a full disk from a broken one. */
interface SentError {
  readonly message: string
  readonly code: string | undefined
  readonly isTyped: boolean
  readonly cause: SentError | undefined
}

export function encodeError(error: unknown): SentError {
  const { message, code, cause }: NodeJS.ErrnoException = error instanceof Error ? error : new Error(String(error))
  return { message, code, isTyped: isStoreError(error), cause: cause === undefined ? undefined : encodeError(cause) }
}

export function decodeError({ message, code, isTyped, cause }: SentError): Error {
  const options = { cause: cause && decodeError(cause) }
  return isTyped
    ? new StoreError(code as ErrorCode, message, options)
    : Object.assign(new Error(message, options), { code })
}
