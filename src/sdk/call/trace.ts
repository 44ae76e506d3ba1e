/**
 * What all requests of one operation have in common: a number, by which one failed put is found in the logs of all nodes that had
 * to do with it (docs/operating/logs.md), and the span of the operation when somebody records traces (docs/operating/traces.md).
 *
 * Why a number: it costs eight bytes in a request, and nodes only look at it when something went wrong or was slow.
 */

import { emptyBytes } from '../../base/bytes.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatTrace } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Log } from '../../ports/log.ts'
import type { Span } from '../../ports/tracer.ts'
import { limited } from './scope.ts'
import type { CallLimits } from '../api/types.ts'

/** What requests carry of the operation that they are part of. */
export interface Trace {
  readonly number: number
  /** Of its span; empty when nobody records it. */
  readonly context: Uint8Array
  /** Notes a failure that is retried. If the operation times out, its error names the last one. */
  noteFailure?(text: string): void
}

/** Of requests that are part of no operation. */
export const noTrace: Trace = { number: 0, context: emptyBytes }

/** One operation from its begin to its end. */
export interface Call {
  readonly signal: AbortSignal
  readonly trace: OperationTrace
}

/** Operations as their spans name them: `holdfast put`. */
export type OperationName =
  | 'put'
  | 'get'
  | 'stat'
  | 'list'
  | 'copy'
  | 'delete'
  | 'commit'
  | 'make bucket'
  | 'remove bucket'
  | 'list buckets'
  | `chunk ${'put' | 'get' | 'stat' | 'why' | 'rm'}`

/** What an operation is about. */
export interface Subject {
  readonly bucket?: string
  readonly key?: string
  /** Id of a chunk. */
  readonly chunk?: string
}

function nameWith(name: OperationName, { bucket, key, chunk }: Subject): string {
  if (bucket !== undefined) return key === undefined ? `${name} ${bucket}` : `${name} ${bucket}/${key}`
  return chunk === undefined ? name : `${name} ${chunk}`
}

/** What follows an operation, until `over` or `failed` is called. */
export class OperationTrace implements Trace {
  readonly #log: Log
  readonly #span: Span | undefined
  readonly number: number
  readonly context: Uint8Array
  /** The operation and what it is about, for messages. */
  readonly doing: string
  #lastFailure: string | undefined

  constructor(log: Log, number: number, doing: string, span: Span | undefined) {
    this.#log = log
    this.#span = span
    this.number = number
    this.context = span === undefined ? emptyBytes : span.context
    this.doing = doing
    span?.set({ 'holdfast.trace': formatTrace(number) })
  }

  /** A part of the operation that may outlast it, with a span of its own. */
  part(name: 'read'): OperationTrace {
    return new OperationTrace(this.#log, this.number, this.doing, this.#span?.child(`holdfast ${name}`))
  }

  noteFailure(text: string): void {
    this.#lastFailure = text
  }

  /** It is done. Without effect after `failed`. */
  over(): void {
    this.#span?.end()
  }

  /** It failed; gives the error that says so, which names the operation. */
  failed(cause: unknown): StoreError {
    const error = asStoreError(cause, this.doing)
    this.#span?.end(error)
    const { code, details, outcome } = error
    if (details.trace !== undefined) return error
    const last = code === 'TIMEOUT' && this.#lastFailure !== undefined ? ` (last failure: ${this.#lastFailure})` : ''
    const message = error.message + last
    const trace = formatTrace(this.number)
    this.#log.info('operation failed', { trace, doing: this.doing, code, outcome, reason: message })
    return new StoreError(code, message, { cause: error.cause, details: { ...details, trace }, outcome })
  }
}

const numbers = 2 ** 20

export class Traces {
  readonly #env: Pick<Env, 'entropy' | 'log' | 'tracer'>
  /** Drawn for each client; tells it from others. */
  #client: number | undefined
  #next = 0

  constructor(env: Pick<Env, 'entropy' | 'log' | 'tracer'>) {
    this.#env = env
  }

  begin(name: OperationName, subject: Subject): OperationTrace {
    const { entropy, log, tracer } = this.#env
    this.#client ??= Math.floor(entropy.unit() * 2 ** 32)
    this.#next = (this.#next + 1) % numbers
    const span = tracer?.begin(`holdfast ${name}`)
    if (subject.bucket !== undefined) span?.set({ 'holdfast.bucket': subject.bucket })
    return new OperationTrace(log, this.#client * numbers + this.#next, nameWith(name, subject), span)
  }

  /** Runs one operation under the caller's limits; whatever it throws leaves as a StoreError that names it. */
  async within<T>(
    clock: Clock,
    limits: CallLimits,
    name: OperationName,
    subject: Subject,
    work: (call: Call) => Promise<T>,
  ): Promise<T> {
    const trace = this.begin(name, subject)
    try {
      return await limited(clock, limits, trace.doing, (signal) => work({ signal, trace }))
    } catch (error) {
      throw trace.failed(error)
    } finally {
      trace.over()
    }
  }
}
