/**
 * Distributed tracing (docs/operating/monitoring.md#traces). A span is one process's part of an operation.
 * When tracing is off there is no tracer or no span, and nothing is sent. Recorded spans may be lost before they reach
 * the collector.
 */

export type SpanAttributes = Readonly<Record<string, string | number>>

export interface Span {
  /** What requests carry, so that the next process continues the trace; its layout is in storage.proto. */
  readonly context: Uint8Array
  set(attributes: SpanAttributes): void
  event(name: string): void
  /** Starts a child span, even if this span has ended. Undefined if not recorded. */
  child(name: string): Span | undefined
  /** Only the first call counts. */
  end(failure?: { readonly code: string; readonly message: string }): void
}

export interface Tracer {
  /** Starts the span of a local operation, under the caller's current span. Undefined if not recorded. */
  begin(name: string): Span | undefined
  /** Starts the span of an incoming call. Undefined if not recorded, or if `context` is invalid. */
  serve(method: string, context: Uint8Array): Span | undefined
}
