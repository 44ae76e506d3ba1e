/** One put or get of a chunk stream, from its first message to its answer. */

import type { ChunkId } from '../../model/ids.ts'
import type { Span } from '../../ports/tracer.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { PutPlan } from './put.ts'
import type { ChunkReader, ChunkWriter } from '../types.ts'

/** The unary procedure that does the same. */
export type ChunkMethod = 'putChunk' | 'getChunk'

/** What the first message of both has. */
export type Begin = Pick<holdfast.v1.Get, 'id' | 'trace' | 'traceContext'>

export interface Put {
  readonly kind: 'put'
  readonly plan: PutPlan
  /** Number of the client's operation. */
  readonly trace: number
  /** While somebody records the client's operation. */
  readonly span: Span | undefined
  /** Ends the wait for room; undefined when there was none. */
  readonly abort: AbortController | undefined
  /** When the put last got a byte, or its memory. */
  progressMs: number
  received: number
  writer: ChunkWriter | undefined
  /** Frames that came before admission, in order. */
  early: Uint8Array[]
  /** What they take. */
  earlyBytes: number
  committing: boolean
}

export interface Get {
  readonly kind: 'get'
  readonly message: holdfast.v1.Get
  readonly span: Span | undefined
  readonly askedMs: number
  reader: ChunkReader | undefined
  /** Taken of the node's room for bytes on their way out, and not used by a piece yet. */
  room: number
  over: boolean
}

export type Operation = Put | Get

/** What failed, for the log: a part of which operation of the client, and of which chunk. */
export interface Subject {
  readonly method: ChunkMethod
  readonly trace: number
  readonly chunk: ChunkId
}

export function subjectOf(operation: Operation): Subject {
  if (operation.kind === 'put') return { method: 'putChunk', trace: operation.trace, chunk: operation.plan.request.id }
  return { method: 'getChunk', trace: operation.message.trace, chunk: operation.message.id }
}
