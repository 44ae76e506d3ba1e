/** Stop signals. A separate file, so that handlers are installed before the node's code loads and starts. */

import { isatty } from 'node:tty'
import { surviveStdoutFailure } from './standard-streams.ts'

/** Hidden flag of servers: the process stops when its stdin closes, so that it never outlives `holdfast up`. */
export const endWithStdin = 'end-with-stdin'
const stopAtLatestMs = 12_000

export function stopWithStdin(): void {
  const stop = (): void => {
    setTimeout(() => process.exit(1), stopAtLatestMs).unref()
    process.kill(process.pid, 'SIGTERM')
  }
  process.stdin.once('end', stop).once('error', stop).resume()
}

/**
 * Resolves with the name of the first SIGTERM or SIGINT; a second one ends the process at once. The caller serves until then,
 * so a failure of stdout no longer ends the process.
 */
export function stopSignal(): Promise<NodeJS.Signals> {
  surviveStdoutFailure()
  return new Promise((resolve) => {
    let first = true
    function handle(signal: NodeJS.Signals): void {
      if (!first) process.exit(1)
      first = false
      resolve(signal)
    }
    process.on('SIGTERM', handle)
    process.on('SIGINT', handle)
  })
}

/**
 * Operators and the hooks of ACME clients send SIGHUP to reload certificates, whose files are watched anyway. In a terminal
 * it means that the terminal has closed, and still ends the process. The first process of a container may have one too.
 */
export function surviveHangup(): void {
  const isInTerminal = [0, 1, 2].some((fd) => isatty(fd)) && process.pid !== 1 && process.ppid !== 1
  if (!isInTerminal) process.on('SIGHUP', () => undefined)
}
