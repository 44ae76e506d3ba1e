/**
 * Tracing of client operations. Every request carries a trace id that finds the operation in the logs of all nodes, and
 * the span context if traces are recorded. The id costs eight bytes, and nodes use it only for failed or slow requests.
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

export interface Trace {
  readonly number: number
  /** Span context; empty when traces are not recorded. */
  readonly context: Uint8Array
  /** Notes a failure that is retried. If the operation times out, its error names the last one. */
  noteFailure?(text: string): void
}

/** For requests outside any operation. */
export const noTrace: Trace = { number: 0, context: emptyBytes }

export interface Call {
  readonly signal: AbortSignal
  readonly trace: OperationTrace
}

/** Operation names as used in spans: `holdfast put`. */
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
  | 'head'
  | 'update'
  | 'list versions'
  | 'read changes'
  | `${'get' | 'configure'} bucket`
  | `${'create' | 'get' | 'complete' | 'abort'} upload`
  | `list ${'uploads' | 'parts'}`
  | 'put part'
  | `chunk ${'put' | 'get' | 'stat' | 'why' | 'rm'}`

export interface Subject {
  readonly bucket?: string
  readonly key?: string
  readonly chunk?: string
}

function nameWith(name: OperationName, { bucket, key, chunk }: Subject): string {
  if (bucket !== undefined) return key === undefined ? `${name} ${bucket}` : `${name} ${bucket}/${key}`
  return chunk === undefined ? name : `${name} ${chunk}`
}

/** Traces an operation until `over` or `failed` is called. */
export class OperationTrace implements Trace {
  readonly #log: Log
  readonly #span: Span | undefined
  readonly number: number
  readonly context: Uint8Array
  /** The operation and its subject, for messages. */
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

  /** Starts a child span, which may outlive the operation. */
  part(name: 'read'): OperationTrace {
    return new OperationTrace(this.#log, this.number, this.doing, this.#span?.child(`holdfast ${name}`))
  }

  noteFailure(text: string): void {
    this.#lastFailure = text
  }

  /** Ends the span. No effect after `failed`. */
  over(): void {
    this.#span?.end()
  }

  /** Ends the span, logs the failure and returns the error with the trace id attached. */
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
  /** Random prefix that distinguishes this client's trace ids. */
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

  /** Runs one operation under the caller's limits. Every failure becomes a StoreError with the trace id. */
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
