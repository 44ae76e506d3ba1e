/**
 * A restartable child process that runs one local node. It stops when its stdin pipe closes, so it never outlives this
 * process.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { accessKeyVariable, caVariable, secretKeyVariable, sessionTokenVariable } from '../../config/client-security.ts'
import { roleVariable, tokenFileVariable } from '../../config/credentials/web-identity.ts'
import { masterKeyVariable } from '../../config/secrets.ts'
import { heapFlags, type NodeKind, nodeSettings } from '../node/node-settings.ts'
import { tailOf } from '../local/logs.ts'
import { every } from '../../drivers/system/shared-timer.ts'
import type { HeldPort } from './held-port.ts'
import { makeDirectory } from '../process/directories.ts'

/** The command line of this build. */
export const cliPath: string = fileURLToPath(new URL('../cli.js', import.meta.url))

/** A gateway or replicator is a client, so it would follow these. It gets its identity from its flags alone. */
const hiddenFromClients = Object.fromEntries(
  [
    caVariable,
    accessKeyVariable,
    secretKeyVariable,
    sessionTokenVariable,
    tokenFileVariable,
    roleVariable,
    masterKeyVariable,
  ].map((name) => [name, undefined]),
)

/**
 * Node.js parses these certificates at every start, which costs 60 ms for a system's bundle. A local node needs them
 * only for a trace exporter, a preloaded module or a health command.
 */
export function withoutUnusedCertificates(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const mayUse = (name: string): boolean => /^(OTEL_|NODE_OPTIONS$|HOLDFAST_HEALTH_COMMAND$)/.test(name)
  return Object.keys(environment).some(mayUse) ? environment : { ...environment, NODE_EXTRA_CA_CERTS: undefined }
}

const zombieCheckMs = 4000
/** The threads of any process need a moment to end, so one sighting is not enough. */
const zombieConfirmMs = 1000

/** True for a killed process with a thread that waits for a hung disk. Its exit is reported only when the disk answers. */
function isStuckZombie(pid: number): boolean {
  try {
    return /^State:\s+Z.*^Threads:\s+(?!1$)\d/ms.test(readFileSync(`/proc/${pid}/status`, 'latin1'))
  } catch {
    return false
  }
}

export interface ProcessOptions {
  /** The name of the log file, without `.log`. Default: the id. */
  readonly logName?: string
  /** Variables that the process gets unless the operator has set them. */
  readonly defaults?: Readonly<Record<string, string>>
  /** Variables that the process does not inherit. */
  readonly hidden?: readonly string[]
  /** Variables that the process gets in any case. */
  readonly variables?: Readonly<Record<string, string>>
  /** Flags of Node.js itself. */
  readonly nodeFlags?: readonly string[]
  /** The process takes this port over. */
  readonly heldPort?: HeldPort
}

export class NodeProcess {
  readonly id: string
  readonly kind: NodeKind
  readonly logPath: string
  readonly #environment: NodeJS.ProcessEnv
  readonly #nodeFlags: readonly string[]
  readonly #heldPort: HeldPort | undefined
  #args: readonly string[]
  #child: ChildProcess
  #alive = false
  /** The exit code, signal or spawn error, as text. */
  exitReason = ''
  /** Resolves when the process that was started last has ended. */
  ended: Promise<void>

  /** Starts `holdfast ARGS`, with its output in a file in `logs`. */
  constructor(id: string, kind: NodeKind, args: readonly string[], logs: string, options: ProcessOptions = {}) {
    this.id = id
    this.kind = kind
    this.#args = args
    this.#heldPort = options.heldPort
    this.#nodeFlags = options.nodeFlags ?? []
    this.#environment = { ...options.defaults, ...process.env }
    for (const name of options.hidden ?? []) delete this.#environment[name]
    Object.assign(this.#environment, options.variables)
    this.logPath = join(logs, `${options.logName ?? id}.log`)
    this.#child = this.#spawn()
    this.ended = this.#watch()
  }

  get alive(): boolean {
    return this.#alive
  }

  /** 0 when it does not run. */
  get pid(): number {
    return this.#alive ? this.lastPid : 0
  }

  /** Pid of the most recent process, even if it has exited. */
  get lastPid(): number {
    return this.#child.pid ?? 0
  }

  #spawn(): ChildProcess {
    // A log cleaner may have removed the directory.
    makeDirectory(dirname(this.logPath))
    const log = openSync(this.logPath, 'a')
    const port = this.#heldPort?.isHeld === true ? this.#heldPort : undefined
    // A separate process group: Ctrl-C reaches only this process, which then stops the children cleanly.
    const started = spawn(
      process.execPath,
      [...heapFlags, ...this.#nodeFlags, cliPath, ...this.#args, '--end-with-stdin'],
      {
        stdio: ['pipe', log, log, ...(port === undefined ? [] : (['ipc'] as const))],
        detached: true,
        env: {
          // A replicator verifies the certificates of webhooks.
          ...(this.kind === 'replicator' ? this.#environment : withoutUnusedCertificates(this.#environment)),
          ...nodeSettings(this.kind, this.#environment),
          ...((this.kind === 'gateway' || this.kind === 'replicator') && hiddenFromClients),
        },
      },
    )
    closeSync(log)
    port?.offerTo(started)
    started.stdin?.on('error', () => undefined) // the child is gone; its exit says so
    return started
  }

  #watch(): Promise<void> {
    this.#alive = true
    return new Promise((resolve) => {
      let hasEnded = false
      const confirm = (): void => {
        if (!hasEnded && isStuckZombie(this.lastPid)) end('SIGKILL')
      }
      const stopChecks = every(zombieCheckMs, () => {
        if (isStuckZombie(this.lastPid)) setTimeout(confirm, zombieConfirmMs).unref()
      })
      const end = (how: string): void => {
        if (hasEnded) return
        hasEnded = true
        stopChecks()
        this.#alive = false
        this.exitReason = how
        resolve()
      }
      this.#child.once('error', (error) => end(error.message))
      this.#child.once('exit', (code, signal) => end(signal === null ? `exit code ${code}` : signal))
    })
  }

  restart(args: readonly string[] = this.#args): void {
    if (this.#alive) return
    this.#args = args
    this.#child = this.#spawn()
    this.ended = this.#watch()
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#alive) this.#child.kill(signal)
  }

  /** The last line of the node's log. */
  lastLine(): string {
    try {
      return tailOf(this.logPath).trimEnd().split('\n').at(-1) ?? ''
    } catch {
      return ''
    }
  }

  /** The error that the process printed when it ended. Empty if it was killed, or if its log ends with an event. */
  lastError(): string {
    const line = this.exitReason.startsWith('SIG') ? '' : this.lastLine()
    return line.startsWith('{') ? '' : line
  }
}
