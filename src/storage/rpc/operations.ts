/** One put or get of a chunk stream, from its first message to its answer. */

import type { ChunkId } from '../../model/ids.ts'
import type { Span } from '../../ports/tracer.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Recheck } from '../access/chunk-guard.ts'
import type { PutPlan } from './put.ts'
import type { ChunkReader, ChunkWriter } from '../types.ts'

/** The unary procedure that does the same. */
export type ChunkMethod = 'putChunk' | 'getChunk'

/** Fields common to the first message of a put and a get. */
export type Begin = Pick<holdfast.v1.Get, 'id' | 'trace' | 'traceContext'>

export interface Put {
  readonly kind: 'put'
  readonly plan: PutPlan
  /** Number of the client's operation. */
  readonly trace: number
  /** Set if the operation is traced. */
  readonly span: Span | undefined
  /** Cancels the wait for arena space; undefined if the put did not wait. */
  readonly abort: AbortController | undefined
  /** When the put last received data or was admitted. */
  progressMs: number
  /** When the client last got PutProgress. Undefined if it wants none. */
  reportedMs: number | undefined
  received: number
  writer: ChunkWriter | undefined
  /** Frames that came before admission, in order. */
  early: Uint8Array[]
  /** Memory charged for `early`. */
  earlyBytes: number
  committing: boolean
}

export interface Get {
  readonly kind: 'get'
  readonly message: holdfast.v1.Get
  readonly span: Span | undefined
  readonly askedMs: number
  /** Undefined in security mode `off`. */
  readonly recheck: Recheck | undefined
  reader: ChunkReader | undefined
  /** Send budget taken but not yet used by a piece. */
  room: number
  over: boolean
}

/** A put whose bytes come from another node. */
export interface Pull extends Pick<Put, 'plan' | 'trace' | 'span'> {
  readonly kind: 'pull'
  readonly abort: AbortController
}

export type Operation = Put | Pull | Get

/** Identifies a failed operation in the log. */
export interface Subject {
  readonly method: ChunkMethod
  readonly trace: number
  readonly chunk: ChunkId
}

export function subjectOf(operation: Operation): Subject {
  if (operation.kind !== 'get') return { method: 'putChunk', trace: operation.trace, chunk: operation.plan.request.id }
  return { method: 'getChunk', trace: operation.message.trace, chunk: operation.message.id }
}
