/** Server spans for client requests. Recorded only if the client sent a trace context and this node has a tracer. */

import { asStoreError, errorTable } from '../model/errors.ts'
import { formatTrace } from '../model/ids.ts'
import type { Span, Tracer } from '../ports/tracer.ts'

/** The trace fields of a request. */
export interface Traced {
  readonly trace: number
  readonly traceContext: Uint8Array
}

/** `method`: the RPC that was called, or the unary equivalent of a stream call. */
export function beginSpan(
  tracer: Tracer | undefined,
  method: { readonly path: string },
  { trace, traceContext }: Traced,
): Span | undefined {
  if (tracer === undefined || traceContext.length === 0) return undefined
  const span = tracer.serve(method.path.slice(1), traceContext)
  span?.set({ 'holdfast.trace': formatTrace(trace) })
  return span
}

/** gRPC statuses that OpenTelemetry counts as server errors. */
const ownFailures: ReadonlySet<number> = new Set([2, 4, 12, 13, 14, 15])

/** Ends the span of a request that was refused or failed. */
export function failSpan(span: Span | undefined, cause: unknown): void {
  if (span === undefined) return
  const error = asStoreError(cause, 'answer a request')
  span.set({ 'rpc.response.status_code': error.code })
  const isOwn = ownFailures.has(errorTable[error.code].grpc) && error.code !== 'NOT_LEADER'
  span.end(isOwn ? error : undefined)
}
