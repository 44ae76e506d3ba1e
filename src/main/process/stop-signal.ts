/**
 * The signals that ask a process to stop. A file of its own, because they are listened for before the rest is loaded: a node
 * that is asked to stop while it starts ends in order too.
 */

import { surviveStdoutFailure } from './standard-streams.ts'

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
