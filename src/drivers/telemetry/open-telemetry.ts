/**
 * The Tracer port on the OpenTelemetry API. The user registers an SDK before Holdfast starts (`node --import
 * ./tracing.mjs`). The API package is loaded only then, because it costs a fifteenth of a command's CPU time.
 */

import type { Span as ApiSpan, SpanContext, SpanOptions, Tracer as ApiTracer, TracerProvider } from '@opentelemetry/api'
import { emptyBytes, putHex, toHex } from '../../base/bytes.ts'
import type { Span, SpanAttributes, Tracer } from '../../ports/tracer.ts'

type Api = typeof import('@opentelemetry/api')

/** Provider methods that the API types omit. */
interface SdkProvider extends TracerProvider {
  /** The API's proxy provider returns the registered one. */
  getDelegate?(): SdkProvider
  shutdown?(): Promise<void>
}

/** The global key under which every copy of API version 1 keeps its registrations. */
const registry = Symbol.for('opentelemetry.js.api.1')
const idsBytes = 24
const contextBytes = idsBytes + 1

/** Undefined if no SDK is registered. `node` is this process's node id, if it is a node. */
export async function findTracer(version: () => string, node: string | undefined): Promise<Tracer | undefined> {
  if (!(registry in globalThis)) return undefined
  return new OpenTelemetry(await import('@opentelemetry/api'), version(), node)
}

/** Shuts the SDK down before exit, waiting at most `limitMs`. A flush would not wait for exports in progress. */
export async function endTracing(limitMs: number): Promise<void> {
  if (!(registry in globalThis)) return
  const { trace } = await import('@opentelemetry/api')
  const provider: SdkProvider = trace.getTracerProvider()
  const sdk = provider.getDelegate?.() ?? provider
  await new Promise<void>((resolve) => {
    const timer = setTimeout(resolve, limitMs)
    const finish = (): void => {
      clearTimeout(timer)
      resolve()
    }
    Promise.resolve(sdk.shutdown?.()).then(finish, finish)
  })
}

class OpenTelemetry implements Tracer {
  readonly api: Api
  readonly #tracer: ApiTracer
  readonly #node: SpanAttributes

  constructor(api: Api, version: string, node: string | undefined) {
    this.api = api
    this.#tracer = api.trace.getTracer('holdfast', version)
    this.#node = node === undefined ? {} : { 'holdfast.node': node }
  }

  begin(name: string): Span | undefined {
    return this.start(name, { kind: this.api.SpanKind.CLIENT })
  }

  serve(method: string, context: Uint8Array): Span | undefined {
    if (context.length !== contextBytes) return undefined
    const ids = toHex(context.subarray(0, idsBytes))
    const traceFlags = context[idsBytes] as number
    const parent = { traceId: ids.slice(0, 32), spanId: ids.slice(32), traceFlags, isRemote: true }
    if (!this.api.isSpanContextValid(parent)) return undefined
    const attributes = { 'rpc.system.name': 'holdfast', 'rpc.method': method, ...this.#node }
    return this.start(method, { kind: this.api.SpanKind.SERVER, attributes }, parent)
  }

  /** Without `parent`, the span is a child of the active span. */
  start(name: string, options: SpanOptions, parent?: SpanContext): Span | undefined {
    const { context, trace } = this.api
    const around = context.active()
    const below = parent === undefined ? around : trace.setSpanContext(around, parent)
    const span = this.#tracer.startSpan(name, options, below)
    return span.isRecording() ? new Recorded(this, span) : undefined
  }
}

class Recorded implements Span {
  readonly #tracer: OpenTelemetry
  readonly #span: ApiSpan
  readonly context: Uint8Array

  constructor(tracer: OpenTelemetry, span: ApiSpan) {
    this.#tracer = tracer
    this.#span = span
    const { traceId, spanId, traceFlags } = span.spanContext()
    // An unsampled trace is not propagated, because no node would record it.
    const isSampled = (traceFlags & tracer.api.TraceFlags.SAMPLED) !== 0
    this.context = isSampled ? new Uint8Array(contextBytes) : emptyBytes
    if (!isSampled) return
    putHex(this.context, 0, traceId + spanId)
    this.context[idsBytes] = traceFlags
  }

  set(attributes: SpanAttributes): void {
    this.#span.setAttributes(attributes)
  }

  event(name: string): void {
    this.#span.addEvent(name)
  }

  child(name: string): Span | undefined {
    return this.#tracer.start(name, { kind: this.#tracer.api.SpanKind.CLIENT }, this.#span.spanContext())
  }

  end(failure?: { readonly code: string; readonly message: string }): void {
    if (!this.#span.isRecording()) return
    if (failure !== undefined) {
      this.#span.setAttribute('error.type', failure.code)
      this.#span.setStatus({ code: this.#tracer.api.SpanStatusCode.ERROR, message: failure.message })
    }
    this.#span.end()
  }
}
