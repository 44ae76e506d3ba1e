/**
 * Nodes that a drill has paused go on when it dies, however it dies: a paused process cannot notice that nobody is left to resume it.
 *
 * A shell waits at the end of a pipe from this process. A line in it means that the pause is over; its end without one, that this
 * process is gone, and the shell resumes the node.
 */

import { spawn } from 'node:child_process'
import type { Writable } from 'node:stream'

export class DrillPauses {
  readonly #pipes = new Map<string, Writable>()

  /** Call before the node is paused. `resume`: the program that resumes it, with its arguments. */
  begin(node: string, resume: readonly string[]): void {
    this.end(node)
    const shell = spawn('/bin/sh', ['-c', 'read -r line || "$@"', 'sh', ...resume], {
      stdio: ['pipe', 'ignore', 'ignore'],
      // Ctrl-C and the end of a terminal are for this process.
      detached: true,
    })
    shell.on('error', () => undefined) // as without it: who kills the drill has to resume the node
    shell.stdin.on('error', () => undefined)
    shell.unref()
    this.#pipes.set(node, shell.stdin)
  }

  /** The node was resumed. */
  end(node: string): void {
    this.#pipes.get(node)?.end('\n')
    this.#pipes.delete(node)
  }
}
