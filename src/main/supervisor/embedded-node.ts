/**
 * A node or service that runs inside this process, for `--single`. It has the arguments, ports, directory
 * and log file that it would have as a child process (node-process.ts), so a cluster can change between the two.
 */

import { openSync } from 'node:fs'
import { join } from 'node:path'
import { redirectLogToFile } from '../../drivers/telemetry/log-json.ts'
import { asStoreError } from '../../model/errors.ts'
import type { NodeKind } from '../node/node-settings.ts'
import { makeDirectory } from '../process/directories.ts'
import { runEmbedded } from '../service/embedded.ts'

export class EmbeddedNode {
  readonly id: string
  readonly kind: NodeKind
  readonly logPath: string
  #args: readonly string[]
  #alive = false
  #failure = ''
  #onSignal: (signal: NodeJS.Signals) => void = () => undefined
  /** `stopped`, or the code of the error that ended the node. */
  exitReason = ''
  /** Resolves when the run that was started last has ended. */
  ended: Promise<void>

  /** Runs what `holdfast ARGS` would run, with its log in a file in `logs`. */
  constructor(id: string, kind: NodeKind, args: readonly string[], logs: string) {
    this.id = id
    this.kind = kind
    this.#args = args
    this.logPath = join(logs, `${id}.log`)
    makeDirectory(logs)
    redirectLogToFile(id, openSync(this.logPath, 'a'))
    this.ended = this.#run()
  }

  get alive(): boolean {
    return this.#alive
  }

  /** 0 when the node does not run. */
  get pid(): number {
    return this.#alive ? process.pid : 0
  }

  async #run(): Promise<void> {
    let abandon = (): void => undefined
    const abandoned = new Promise<void>((resolve) => {
      abandon = resolve
    })
    const stopped = new Promise<NodeJS.Signals>((resolve) => {
      this.#onSignal = (signal) => (signal === 'SIGKILL' ? abandon() : resolve(signal))
    })
    this.#alive = true
    try {
      await Promise.race([runEmbedded(this.#args, stopped), abandoned])
      this.exitReason = 'stopped'
    } catch (error) {
      const { code, message } = asStoreError(error, `run ${this.id}`)
      this.exitReason = code
      this.#failure = message
    }
    this.#alive = false
  }

  restart(args: readonly string[] = this.#args): void {
    if (this.#alive) return
    this.#args = args
    this.ended = this.#run()
  }

  /** Stops the node. SIGKILL only ends the wait for it, so it is for a process that is about to exit. */
  signal(signal: 'SIGTERM' | 'SIGKILL'): void {
    this.#onSignal(signal)
  }

  /** The error that a child process would have printed last. */
  lastError(): string {
    return this.#failure
  }
}
