/** Runs the server processes of a peer on loopback, with their logs and temporary files in one directory. */

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { findPorts } from '../../src/main/local/ports.ts'
import { nowMs, pause } from '../lib/figures.ts'
import { endProcess, stopAtEnd } from '../lib/processes.ts'

export const loopback = '127.0.0.1'
const waitMsDefault = 60_000

export function isOnPath(program: string): boolean {
  return (process.env['PATH'] ?? '').split(delimiter).some((directory) => existsSync(join(directory, program)))
}

/** The ports lie below the ephemeral range, so no outgoing connection takes one before its server listens. */
export function freePorts(count: number): Promise<number[]> {
  return findPorts(loopback, randomInt(20_000, 30_000), count)
}

/** The body of a successful GET. */
export async function fetchText(url: string): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(5000) })
  const text = await response.text()
  if (!response.ok) throw new Error(`GET ${url} answered ${response.status}`)
  return text
}

export class Daemons {
  readonly #directory: string
  readonly #env: NodeJS.ProcessEnv
  readonly #children = new Map<string, ChildProcess>()
  readonly #killAll = (): void => this.#children.forEach((child) => child.kill('SIGKILL'))
  #isStopped = false

  /** The programs get only `env`, so the user's proxies, credentials and configuration files do not reach them. */
  constructor(directory: string, env: Readonly<Record<string, string>> = {}) {
    mkdirSync(directory, { recursive: true })
    this.#directory = directory
    this.#env = { PATH: process.env['PATH'], HOME: directory, TMPDIR: directory, ...env }
    stopAtEnd(() => this.stop())
    // An uncaught exception skips the orderly stop.
    process.once('exit', this.#killAll)
  }

  get pids(): Record<string, number> {
    return Object.fromEntries([...this.#children].map(([name, child]) => [name, child.pid ?? 0]))
  }

  start(name: string, program: string, args: readonly string[]): void {
    if (this.#isStopped) throw new Error(`${name} was not started, because the benchmark is ending`)
    const log = openSync(this.#logPath(name), 'a')
    const child = spawn(program, args, { cwd: this.#directory, env: this.#env, stdio: ['ignore', log, log] })
    closeSync(log)
    this.#children.set(name, child)
  }

  /** Runs a command to its end, and returns its stdout. */
  async run(program: string, args: readonly string[], input?: string): Promise<string> {
    const options = { cwd: this.#directory, env: this.#env, timeout: 20_000, killSignal: 'SIGKILL' } as const
    const running = promisify(execFile)(program, args, options)
    // A command that ends early closes the pipe. Its exit code reports the failure.
    running.child.stdin?.on('error', () => undefined).end(input)
    return (await running).stdout
  }

  /** Repeats `attempt` until it neither throws nor returns false. Gives up when a server has died. */
  async until<T>(what: string, attempt: () => Promise<T | false>, waitMs: number = waitMsDefault): Promise<T> {
    let failure: unknown
    for (const endMs = nowMs() + waitMs; nowMs() < endMs; await pause(50)) {
      for (const [name, child] of this.#children) {
        if (child.exitCode === null && child.signalCode === null) continue
        throw new Error(`${name} ended before ${what}: ${readFileSync(this.#logPath(name), 'utf8').slice(-1000)}`)
      }
      try {
        const result = await attempt()
        if (result !== false) return result
      } catch (error) {
        failure = error
      }
    }
    throw new Error(`waited ${waitMs / 1000} s until ${what}`, { cause: failure })
  }

  /** The data is thrown away, so only a server that has children needs a clean shutdown. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#isStopped = true
    await Promise.all([...this.#children.values()].map((child) => endProcess(child, signal)))
    process.off('exit', this.#killAll)
  }

  #logPath(name: string): string {
    return join(this.#directory, `${name}.log`)
  }
}
