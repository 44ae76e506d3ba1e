/**
 * One node of a local cluster as a child of this process, which can be started again.
 *
 * A child holds the reading end of a pipe from this process as its stdin and stops when it closes, so that none outlives this
 * process, however it ends.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type NodeKind, nodeSettings } from '../node/node-settings.ts'

export class NodeProcess {
  readonly id: string
  readonly kind: NodeKind
  readonly logPath: string
  readonly #args: readonly string[]
  #child: ChildProcess
  #alive = false
  /** How it ended. */
  how = ''
  /** Resolves when the process that was started last has ended. */
  ended: Promise<void>

  /** Starts `holdfast ARGS`; what it writes goes to a file of its own in `logs`. */
  constructor(id: string, kind: NodeKind, args: readonly string[], logs: string) {
    this.id = id
    this.kind = kind
    this.#args = args
    this.logPath = join(logs, `${id}.log`)
    this.#child = this.#spawn()
    this.ended = this.#watch()
  }

  get alive(): boolean {
    return this.#alive
  }

  /** 0 when it does not run. */
  get pid(): number {
    return this.#alive ? this.pidBefore : 0
  }

  /** Of the process that was started last, whether it runs or not. */
  get pidBefore(): number {
    return this.#child.pid ?? 0
  }

  #spawn(): ChildProcess {
    const log = openSync(this.logPath, 'a')
    const script = fileURLToPath(new URL('../cli.js', import.meta.url))
    // A group of its own: Ctrl-C reaches this process, which stops the children in order.
    const started = spawn(process.execPath, [script, ...this.#args, '--end-with-stdin'], {
      stdio: ['pipe', log, log],
      detached: true,
      env: { ...process.env, ...nodeSettings(this.kind, process.env) },
    })
    closeSync(log)
    started.stdin?.on('error', () => undefined) // the child is gone; its exit says so
    return started
  }

  #watch(): Promise<void> {
    this.#alive = true
    return new Promise((resolve) => {
      const end = (how: string): void => {
        this.#alive = false
        this.how = how
        resolve()
      }
      this.#child.once('error', (error) => end(error.message))
      this.#child.once('exit', (code, signal) => end(signal === null ? `exit code ${code}` : signal))
    })
  }

  /** Starts it again after it has ended. */
  restart(): void {
    if (this.#alive) return
    this.#child = this.#spawn()
    this.ended = this.#watch()
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#alive) this.#child.kill(signal)
  }

  /** Of what it has written. */
  lastLine(): string {
    try {
      return readFileSync(this.logPath, 'utf8').trimEnd().split('\n').at(-1) ?? ''
    } catch {
      return ''
    }
  }
}
