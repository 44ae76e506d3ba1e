/** Spans of what clients ask of a node, below the client's own span, when it has one and somebody records here. */

import { asStoreError, errorTable } from '../model/errors.ts'
import { formatTrace } from '../model/ids.ts'
import type { Span, Tracer } from '../ports/tracer.ts'

/** What a request tells of the operation that it is part of. */
export interface Traced {
  readonly trace: number
  readonly traceContext: Uint8Array
}

/** `method`: the procedure that was called, or that does the same for clients without streams. */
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

/** gRPC statuses that OpenTelemetry counts as failures of who was asked. The others are the caller's affair. */
const ownFailures: ReadonlySet<number> = new Set([2, 4, 12, 13, 14, 15])

/** Ends the span of a request that was refused or failed. */
export function failSpan(span: Span | undefined, cause: unknown): void {
  if (span === undefined) return
  const error = asStoreError(cause, 'answer a request')
  span.set({ 'rpc.response.status_code': error.code })
  const isOwn = ownFailures.has(errorTable[error.code].grpc) && error.code !== 'NOT_LEADER'
  span.end(isOwn ? error : undefined)
}
