/**
 * Runs the nodes and services of `holdfast up` and `holdfast server`, each in a child process or all in this process.
 *
 * Invariants: no child outlives this process (node-process.ts). The clients of the cluster stop first, then the storage
 * nodes, then the meta nodes, because each needs the next to finish its work.
 */

import { join } from 'node:path'
import { Backoff } from '../../base/backoff.ts'
import { asStoreError } from '../../model/errors.ts'
import { type Task, taskOf, type WithTasks } from '../../ports/tasks.ts'
import type { NodeKind } from '../node/node-settings.ts'
import { EmbeddedNode } from './embedded-node.ts'
import { every } from '../../drivers/system/shared-timer.ts'
import { HeldPort } from './held-port.ts'
import { rotateLog } from './log-rotation.ts'
import { NodeProcess, type ProcessOptions } from './node-process.ts'
import { DrillPauses } from './pauses.ts'

export type Child = NodeProcess | EmbeddedNode

export interface ChildSpec extends ProcessOptions {
  readonly id: string
  readonly kind: NodeKind
  /** The child as messages name it, such as `meta node m1`. */
  readonly title: string
  /** The words after `holdfast`. They are asked for at each start. */
  readonly args: () => readonly string[]
  /** Restart it with backoff when it exits. Otherwise it stays down until `restart` is called. */
  readonly restarts: boolean
  /** Such a restart also waits for this. */
  readonly beforeRestart?: (() => Promise<void>) | undefined
}

export interface SupervisorOptions extends WithTasks {
  /** The logs are in its folder `logs`, which must exist. */
  readonly dir: string
  /** Run all children in this process. */
  readonly single: boolean
  readonly say: (line: string) => void
}

interface Entry {
  readonly spec: ChildSpec
  readonly backoff: Backoff
  timer?: NodeJS.Timeout
  /** Set while a drill holds the child. */
  hold?: { readonly release: () => void; onRelease?: () => void } | undefined
  startedMs?: number
}

const restartBackoff = { firstMs: 200, maxMs: 30_000 }
/** A child that ran this long starts the backoff again. */
const steadyMs = 5000
const stopMs = 10_000
/** A busy gateway logs about 8 MB in this time. */
const rotateEveryMs = 4000

function stopRank(kind: NodeKind): number {
  return ['storage', 'meta'].indexOf(kind) + 1
}

/** Why the child has ended, in its own words if it left any. */
function causeOf(child: Child): string {
  const why = child.lastError().replace(/^holdfast: /, '')
  return `(${child.exitReason}): ${why || `see ${child.logPath}`}`
}

export function failureOf(child: Child): string {
  return `ended ${causeOf(child)}`
}

export function startFailureOf(child: Child): string {
  return `did not start ${causeOf(child)}`
}

export class Supervisor {
  readonly #options: SupervisorOptions
  readonly #entries = new Map<Child, Entry>()
  readonly #heldPorts: HeldPort[] = []
  readonly #stopRotation: () => void
  #isStopping = false
  /** Called when a child has been restarted or has ended. */
  onChange: () => void = () => undefined
  /** Called when a child has ended that was not told to stop. */
  onDeath: (child: Child, spec: ChildSpec) => void = () => undefined

  constructor(options: SupervisorOptions) {
    this.#options = options
    const task = taskOf(options, 'rotate the logs')
    this.#stopRotation = every(rotateEveryMs, () => {
      const paths = new Set(this.children.map(({ logPath }) => logPath))
      const failure = [...paths].map((path) => rotateLog(path)).find((error) => error !== undefined)
      if (failure === undefined) task.succeeded()
      else task.failed(failure)
      for (const [child, { spec, startedMs = 0 }] of this.#entries) {
        if (child.alive && performance.now() - startedMs >= steadyMs) this.#taskOf(spec).succeeded()
      }
    })
  }

  get tasks(): WithTasks['tasks'] {
    return this.#options.tasks
  }

  /** The children that were started and not told to stop, including dead ones. */
  get children(): Child[] {
    return [...this.#entries.keys()]
  }

  /** Throws the filesystem's error if the log cannot be written. */
  start(spec: ChildSpec): Child {
    const { id, kind } = spec
    const logs = join(this.#options.dir, 'logs')
    const child = this.#options.single
      ? new EmbeddedNode(id, kind, spec.args(), logs)
      : new NodeProcess(id, kind, spec.args(), logs, spec)
    this.#entries.set(child, { spec, backoff: new Backoff(restartBackoff) })
    this.#watch(child)
    return child
  }

  /** Starts the child at the first connection to its port. Within this process, it starts at once. */
  startOnConnection(spec: ChildSpec, host: string, port: number): void {
    if (this.#options.single) return void this.start(spec)
    const start = (): void => {
      if (this.#isStopping) return
      try {
        this.start({ ...spec, heldPort })
      } catch (error) {
        this.#taskOf(spec).failed(asStoreError(error, `start ${spec.title}`))
        setTimeout(start, steadyMs).unref()
      }
    }
    const heldPort = new HeldPort(host, port, start)
    this.#heldPorts.push(heldPort)
  }

  /** Starts a dead child again. */
  restart(child: Child): void {
    const entry = this.#entries.get(child)
    if (entry === undefined || child.alive || this.#isStopping) return
    child.restart(entry.spec.args())
    this.#watch(child)
    this.onChange()
  }

  /** A console or a replicator that keeps crashing has no other finding. */
  #taskOf({ title, kind }: ChildSpec): Task {
    const coveredBy =
      kind === 'meta'
        ? (['META_DOWN'] as const)
        : kind === 'storage'
          ? (['NODE_DOWN', 'DISK_FAILED'] as const)
          : (['GATEWAY_DOWN'] as const)
    return taskOf(this.#options, 'keep a process running', { instance: title, coveredBy })
  }

  #watch(child: Child): void {
    const startMs = performance.now()
    const started = this.#entries.get(child)
    if (started !== undefined) started.startedMs = startMs
    const ended = (): void => {
      const entry = this.#entries.get(child)
      if (entry === undefined || this.#isStopping) return
      this.onChange()
      if (entry.hold !== undefined) {
        entry.hold.onRelease = ended
        return
      }
      if (entry.spec.restarts) {
        if (performance.now() - startMs >= steadyMs) entry.backoff.reset()
        this.#restartLater(child, entry, failureOf(child))
      }
      this.onDeath(child, entry.spec)
    }
    child.ended.then(ended, ended)
  }

  #restartLater(child: Child, entry: Entry, failure: string): void {
    this.#taskOf(entry.spec).failed(`it ${failure}`)
    this.#options.say(`${entry.spec.title} is restarted, because it ${failure}`)
    entry.timer = setTimeout(() => {
      Promise.resolve(entry.spec.beforeRestart?.())
        .then(() => this.restart(child))
        .catch((error: unknown) => {
          this.#restartLater(child, entry, `did not start: ${asStoreError(error, 'start it').message}`)
        })
    }, entry.backoff.next(1))
  }

  /** Sends the signal, and neither resumes nor restarts the child until the returned function is called. */
  hold(child: NodeProcess, signal: 'SIGKILL' | 'SIGTERM' | 'SIGSTOP'): () => void {
    const entry = this.#entries.get(child)
    if (entry === undefined) return () => undefined
    const pauses = new DrillPauses()
    // A paused child would not notice the death of this process, and would keep its ports and locks.
    if (signal === 'SIGSTOP') pauses.begin(child.id, ['kill', '-CONT', String(child.pid)])
    const hold: NonNullable<Entry['hold']> = {
      release: () => {
        if (entry.hold !== hold) return
        entry.hold = undefined
        // A graceful stop that has not ended by now hangs.
        child.signal(signal === 'SIGSTOP' ? 'SIGCONT' : 'SIGKILL')
        pauses.end(child.id)
        hold.onRelease?.()
      },
    }
    entry.hold = hold
    child.signal(signal)
    return hold.release
  }

  /** Sends SIGTERM, and SIGKILL after ten seconds. The child is not restarted. */
  async stop(child: Child): Promise<void> {
    const entry = this.#entries.get(child)
    clearTimeout(entry?.timer)
    if (entry !== undefined) this.#taskOf(entry.spec).close()
    this.#entries.delete(child)
    entry?.hold?.release()
    child.signal('SIGTERM')
    const timer = setTimeout(() => child.signal('SIGKILL'), stopMs)
    await child.ended
    clearTimeout(timer)
    this.onChange()
  }

  /** Stops a child, and starts another with its current arguments. */
  async replace(child: Child, whileStopped?: () => Promise<void>): Promise<void> {
    const spec = this.#entries.get(child)?.spec
    await this.stop(child)
    try {
      await whileStopped?.()
    } finally {
      if (spec !== undefined && !this.#isStopping) this.start(spec)
      this.onChange()
    }
  }

  /** Leaves the kinds running that stop after `last`. */
  async stopAll(last: NodeKind = 'meta'): Promise<void> {
    this.#isStopping = true
    this.#stopRotation()
    for (const port of this.#heldPorts.splice(0)) port.close()
    for (const { hold } of this.#entries.values()) hold?.release()
    for (let rank = 0; rank <= stopRank(last); rank++) {
      await Promise.all(this.children.filter(({ kind }) => stopRank(kind) === rank).map((child) => this.stop(child)))
    }
  }
}
