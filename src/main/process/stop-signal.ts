/** Stop signals. A separate file, so that handlers are installed before the node's code loads and starts. */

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
