/**
 * Resumes paused nodes if the process that paused them dies, even by SIGKILL. For each pause, a watchdog shell reads a pipe from
 * this process. A line means that the pause ended normally. On EOF without a line, the shell resumes the node.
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
      // The watchdog must survive Ctrl-C and a closed terminal.
      detached: true,
    })
    shell.on('error', () => undefined) // best effort: the drill also works without the watchdog
    shell.stdin.on('error', () => undefined)
    shell.unref()
    this.#pipes.set(node, shell.stdin)
  }

  end(node: string): void {
    this.#pipes.get(node)?.end('\n')
    this.#pipes.delete(node)
  }
}
