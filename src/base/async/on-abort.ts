/**
 * Listening to an AbortSignal that thousands may listen to.
 *
 * One real listener a signal, however many handlers: hundreds of operations under one signal are normal, Node warns of so many
 * listeners, and looks through all of them for each new one.
 *
 * Invariant: who has stopped listening is forgotten, however long the signal lives.
 */

import { PassingSet } from '../churn-map.ts'

const fanOut = new WeakMap<AbortSignal, PassingSet<() => void>>()

/**
 * The handlers of a signal that nobody listened to yet. By itself, because the listener stays as long as the signal: made where there is
 * a handler, it would keep that one, and with it the bytes of an upload that is long over.
 */
function fanOutOf(signal: AbortSignal): PassingSet<() => void> {
  const handlers = new PassingSet<() => void>()
  const onEvent = (): void => {
    for (const one of handlers) one()
  }
  signal.addEventListener('abort', onEvent, { once: true })
  fanOut.set(signal, handlers)
  return handlers
}

/** Calls `handler` when the signal aborts (not when it has already); returns how to stop listening. */
export function onAbort(signal: AbortSignal, handler: () => void): () => void {
  const handlers = fanOut.get(signal) ?? fanOutOf(signal)
  // Two registrations of one function are two entries.
  const entry = (): void => handler()
  handlers.add(entry)
  return () => {
    handlers.delete(entry)
  }
}
