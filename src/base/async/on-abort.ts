/**
 * Fans out one real listener per AbortSignal to many handlers. Hundreds of operations may share a signal, and Node
 * warns about so many listeners and scans them all for each new one. A removed handler is not retained.
 */

import { ChurnSet } from '../churn-map.ts'
import { LightSignal } from './light-signal.ts'

const fanOut = new WeakMap<AbortSignal, ChurnSet<() => void>>()

/**
 * A separate function because the listener lives as long as the signal. A closure created in `onAbort` would retain the
 * first handler, and with it the bytes of a finished upload.
 */
function fanOutOf(signal: AbortSignal): ChurnSet<() => void> {
  const handlers = new ChurnSet<() => void>()
  const onEvent = (): void => {
    for (const one of handlers) one()
  }
  signal.addEventListener('abort', onEvent, { once: true })
  fanOut.set(signal, handlers)
  return handlers
}

/** Calls `handler` when the signal aborts, but not if it already has. Returns a function that unsubscribes. */
export function onAbort(signal: AbortSignal, handler: () => void): () => void {
  // Two registrations of one function are two entries.
  const entry = (): void => handler()
  if (signal instanceof LightSignal) {
    signal.addEventListener('abort', entry)
    return () => signal.removeEventListener('abort', entry)
  }
  const handlers = fanOut.get(signal) ?? fanOutOf(signal)
  handlers.add(entry)
  return () => {
    handlers.delete(entry)
  }
}
