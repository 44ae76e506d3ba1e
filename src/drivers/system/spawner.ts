/**
 * Starts child processes without forking a process that does direct I/O.
 *
 * open(2) forbids fork(2) while O_DIRECT I/O on private memory is in flight: the data can be corrupted. Node starts every child
 * with fork. So a process starts one small helper, the spawner, before its first direct I/O, and the spawner starts all later
 * children. Disk I/O never waits for such a child.
 *
 * The spawner is a Node process of 40 MiB that is rarely needed. A shell therefore stays in its place, and runs it only
 * while there are requests.
 *
 * A gateway worker needs a channel to this process, so the spawner cannot start it. It is forked between two transfers.
 *
 * Invariant: this process forks only while no transfer is in flight.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import type { Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { type Child, type ChildEnd, type ChildRequest, runChild } from './child-run.ts'
import type { SpawnerOrder, SpawnerReply } from './spawner-program.ts'

/** A request waits this long for a moment without transfers in which a spawner can be started. */
const replaceMs = 5000
/** The spawner ends after this time without requests. */
const idleMs = 5000
/** How long a fork waits for a moment without transfers, and then how long it holds new transfers back to get one. */
const forkWaitMs = 1000
const holdMs = 500
/** Runs the spawner for each line of input, and prints a line when it has ended. If the spawner dies, so does the shell. */
const launcherScript = 'trap : TERM; while read -r line; do "$@" </dev/null >/dev/null || exit; echo; done'

interface Pending {
  readonly request: ChildRequest
  readonly resolve: (end: ChildEnd) => void
  timer?: NodeJS.Timeout
}

let isUsed = false
/** The shell. Each spawner inherits its IPC channel. */
let launcher: ChildProcess | undefined
/** A spawner that is `ending` would lose the orders that it reads. */
let phase: 'absent' | 'running' | 'ending' = 'absent'
let idleTimer: NodeJS.Timeout | undefined
let transfers = 0
let lastId = 0
/** The requests that the spawner runs, or that wait for it. */
const pending = new Map<number, Pending>()
/** The forks that wait for a moment without transfers. */
const forks = new Set<() => void>()
let hold: Promise<void> | undefined

function send(order: SpawnerOrder): void {
  // The send fails only when the spawner is gone, and 'disconnect' reports that.
  launcher?.send(order, () => undefined)
}

/** Starts the spawner for the requests that wait. */
function runPending(): void {
  if (launcher === undefined || phase !== 'absent' || pending.size === 0) return
  phase = 'running'
  launcher.stdin?.write('\n')
  for (const [id, { request, timer }] of pending) {
    clearTimeout(timer)
    send({ id, request })
  }
  launcher.channel?.ref()
}

/** Ends the spawner unless it has requests. The next request starts another. */
export function endIdleSpawner(): void {
  if (phase !== 'running' || pending.size > 0) return
  phase = 'ending'
  send('end')
}

function finish(id: number, end: ChildEnd): void {
  const request = pending.get(id)
  pending.delete(id)
  clearTimeout(request?.timer)
  request?.resolve(end)
  if (pending.size > 0) return
  launcher?.channel?.unref()
  idleTimer = idleTimer?.refresh() ?? setTimeout(endIdleSpawner, idleMs).unref()
}

function failAll(reason: string): void {
  for (const id of pending.keys()) finish(id, { exitCode: undefined, output: reason })
}

function startLauncher(): void {
  const program = fileURLToPath(new URL('./spawner-program.js', import.meta.url))
  // The node's preloads and memory tuning would only make the spawner larger. Each request carries its own environment.
  const { NODE_OPTIONS: _options, GLIBC_TUNABLES: _tunables, ...env } = process.env
  let child: ChildProcess
  try {
    child = spawn(
      '/bin/sh',
      ['-c', launcherScript, 'holdfast-spawner', process.execPath, '--v8-pool-size=1', program],
      {
        detached: true,
        env,
        stdio: ['pipe', 'pipe', 'ignore', 'ipc'],
      },
    )
  } catch (error) {
    failAll(`cannot start the spawner process: ${String(error)}`)
    return
  }
  child.on('error', ({ message }) => {
    if (launcher === undefined) failAll(`cannot start the spawner process: ${message}`)
  })
  if (child.pid === undefined) return
  launcher = child
  child.on('message', ({ id, exitCode, output }: SpawnerReply) => finish(id, { exitCode, output }))
  child.once('disconnect', () => {
    launcher = undefined
    phase = 'absent'
    failAll('the spawner process ended')
  })
  child.stdout?.on('data', () => {
    phase = 'absent'
    runPending()
  })
  for (const pipe of [child.stdin, child.stdout] as Socket[]) pipe.on('error', () => undefined).unref()
  child.unref()
  child.channel?.unref()
  runPending()
}

/** One at a time, because each fork blocks this thread. */
function runNextFork(): void {
  if (transfers === 0 && forks.size > 0) [...forks][0]?.()
}

/** Call before the first direct I/O. From then on the spawner starts this process's children. */
export function useSpawner(): void {
  isUsed = true
  if (launcher === undefined && transfers === 0) startLauncher()
}

/** Call when a read or write that may be direct has been submitted. */
export function transferBegan(): void {
  transfers++
}

/** Call when a read or write announced by `transferBegan` has returned. */
export function transferEnded(): void {
  if (--transfers > 0) return
  if (launcher === undefined && pending.size > 0) startLauncher()
  runNextFork()
}

/** Defined while a new transfer should wait, until the promise resolves. */
export function transferHold(): Promise<void> | undefined {
  return hold
}

/**
 * Calls `fork` at a moment without transfers. Busy disks may leave none, so new transfers then wait briefly, unless
 * `mayHold` says that a disk hangs. Rejects if there was no such moment, or if `fork` throws.
 */
export function betweenTransfers(fork: () => void, mayHold: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let release = (): void => undefined
    const finish = (settle: () => void): void => {
      forks.delete(run)
      clearTimeout(timer)
      settle()
      release()
    }
    const giveUp = (): void => finish(() => reject(new Error('disk I/O left no moment to start a process')))
    const run = (): void => {
      try {
        fork()
        finish(resolve)
      } catch (error) {
        finish(() => reject(error))
      }
      setImmediate(runNextFork)
    }
    let timer = setTimeout(() => {
      if (!mayHold()) return giveUp()
      timer = setTimeout(giveUp, holdMs)
      const own = new Promise<void>((done) => {
        release = () => {
          if (hold === own) hold = undefined
          done()
        }
      })
      hold = own
    }, forkWaitMs)
    forks.add(run)
    setImmediate(runNextFork)
  })
}

/** Runs a program in its own process group. */
export function startChild(command: string, args: readonly string[], env: NodeJS.ProcessEnv = process.env): Child {
  const request = { command, args, env: { ...env } }
  if (!isUsed && transfers === 0) return runChild(request)
  const id = ++lastId
  const giveUp = (output: string): void => finish(id, { exitCode: undefined, output })
  const ended = new Promise<ChildEnd>((resolve) => {
    const entry: Pending = { request, resolve }
    pending.set(id, entry)
    launcher?.channel?.ref()
    if (phase === 'running') send({ id, request })
    else if (launcher !== undefined) runPending()
    else {
      entry.timer = setTimeout(giveUp, replaceMs, 'disk I/O left no moment to start the spawner process')
      useSpawner()
    }
  })
  return { ended, kill: () => (phase === 'running' ? send({ id }) : giveUp('killed before it started')) }
}

/** Runs a system tool to its end. The tool answers in English, because callers read its output. */
export function runTool(command: string, args: readonly string[]): Promise<ChildEnd> {
  return startChild(command, args, { ...process.env, LC_ALL: 'C' }).ended
}
