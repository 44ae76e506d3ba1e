/**
 * Cancels a drill or benchmark on a signal or timeout, but lets its cleanup run, so that no node stays paused. Errors
 * on stderr are ignored: Ctrl-C also kills its reader (`2>&1 | tee drill.log`), and so does closing the terminal.
 */

import { parseTime } from '../../cli/context.ts'
import { StoreError } from '../../model/errors.ts'

export interface Signalled {
  on(signal: 'SIGINT' | 'SIGTERM' | 'SIGHUP', handler: () => void): unknown
  exit(code: number): void
  readonly stderr: {
    on(event: 'error', handler: () => void): unknown
    write(text: string): unknown
  }
}

/** After this many signals the process exits without cleanup. */
const asksMax = 3

/** Aborts with the first signal. */
export function abortOnSignal(process: Signalled, controller: AbortController): void {
  let asks = 0
  const interrupt = (): void => controller.abort(new StoreError('CANCELLED', 'interrupted: everything is cleaned up'))
  const asked = (): void => {
    asks++
    if (asks >= asksMax) process.exit(1)
    else if (asks === 1) interrupt()
    else process.stderr.write('cleaning up; interrupt once more to exit now and leave the nodes as they are\n')
  }
  process.stderr.on('error', () => undefined)
  process.on('SIGINT', asked)
  process.on('SIGTERM', asked)
  // A closing terminal sends SIGHUP several times, so it does not count towards the forced exit.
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
