/**
 * What ends a drill or a bench with a cluster of its own early, and what does not keep it from undoing what it did: a node that stays
 * paused stays so until somebody finds it.
 *
 * Ctrl-C ends what reads stderr as well (`2>&1 | tee drill.log`), and a terminal that is closed takes stderr with it: to write there
 * fails from then on, which says nothing about the work.
 */

import { parseTime } from '../../cli/context.ts'
import { StoreError } from '../../model/errors.ts'

/** What is needed of `process`. */
export interface Signalled {
  on(signal: 'SIGINT' | 'SIGTERM' | 'SIGHUP', handler: () => void): unknown
  exit(code: number): void
  readonly stderr: {
    on(event: 'error', handler: () => void): unknown
    write(text: string): unknown
  }
}

/** Asked so often to end, the process does, whatever it leaves behind. */
const asksMax = 3

/** Aborts with the first signal. */
export function abortOnSignal(process: Signalled, controller: AbortController): void {
  let asks = 0
  const interrupt = (): void => controller.abort(new StoreError('CANCELLED', 'interrupted: everything is cleaned up'))
  const asked = (): void => {
    asks++
    if (asks >= asksMax) process.exit(1)
    else if (asks === 1) interrupt()
    else process.stderr.write('cleaning up; once more ends it at once, and leaves nodes as they are now\n')
  }
  process.stderr.on('error', () => undefined)
  process.on('SIGINT', asked)
  process.on('SIGTERM', asked)
  // Comes more than once when a terminal is closed, and nobody is there who could ask for anything.
  process.on('SIGHUP', interrupt)
}

/** Aborts with the first signal that this process gets, and after --timeout if there is one. Throws USAGE. */
export function signalOfCommand(timeout: string | undefined): AbortSignal {
  const controller = new AbortController()
  abortOnSignal(process, controller)
  if (timeout !== undefined) {
    const reason = new StoreError('TIMEOUT', `not done within --timeout ${timeout}: everything is cleaned up`)
    setTimeout(() => controller.abort(reason), parseTime(timeout, '--timeout')).unref()
  }
  return controller.signal
}
