/**
 * Starts child processes without forking a process that does direct I/O.
 *
 * open(2) forbids fork(2) while O_DIRECT I/O on private memory is in flight: the data can be corrupted. Node starts every child
 * with fork. So a process starts one small helper, the spawner, before its first direct I/O, and the spawner starts all later
 * children. Disk I/O never waits for a child.
 *
 * Invariant: this process forks only while no transfer is in flight. After `useSpawner`, it forks only to start a spawner.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { type Child, type ChildEnd, type ChildRequest, runChild } from './child-run.ts'
import type { SpawnerOrder, SpawnerReply } from './spawner-program.ts'

/** A request waits this long for a moment without transfers in which a spawner can be started. */
const replaceMs = 5000

interface Pending {
  readonly request: ChildRequest
  readonly resolve: (end: ChildEnd) => void
  timer?: NodeJS.Timeout
}

let isUsed = false
let spawner: ChildProcess | undefined
let transfers = 0
let lastId = 0
/** With a spawner, the requests that it runs. Without one, the requests that wait for it. */
const pending = new Map<number, Pending>()

function send(order: SpawnerOrder): void {
  // The send fails only when the spawner is gone, and 'disconnect' reports that.
  spawner?.send(order, () => undefined)
  if (pending.size > 0) spawner?.channel?.ref()
}

function finish(id: number, end: ChildEnd): void {
  const request = pending.get(id)
  pending.delete(id)
  clearTimeout(request?.timer)
  request?.resolve(end)
  if (pending.size === 0) spawner?.channel?.unref()
}

function failAll(reason: string): void {
  for (const id of pending.keys()) finish(id, { exitCode: undefined, output: reason })
}

function startSpawner(): void {
  const program = fileURLToPath(new URL('./spawner-program.js', import.meta.url))
  // The node's preloads and memory tuning would only make the spawner larger. Each request carries its own environment.
  const { NODE_OPTIONS: _options, GLIBC_TUNABLES: _tunables, ...env } = process.env
  let child: ChildProcess
  try {
    child = spawn(process.execPath, ['--v8-pool-size=1', program], {
      detached: true,
      env,
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
  } catch (error) {
    failAll(`cannot start the spawner process: ${String(error)}`)
    return
  }
  child.on('error', ({ message }) => {
    if (spawner === undefined) failAll(`cannot start the spawner process: ${message}`)
  })
  if (child.pid === undefined) return
  spawner = child
  child.on('message', ({ id, exitCode, output }: SpawnerReply) => finish(id, { exitCode, output }))
  child.once('disconnect', () => {
    spawner = undefined
    failAll('the spawner process ended')
  })
  child.unref()
  child.channel?.unref()
  for (const [id, { request, timer }] of pending) {
    clearTimeout(timer)
    send({ id, request })
  }
}

/** Call before the first direct I/O. From then on the spawner starts this process's children. */
export function useSpawner(): void {
  isUsed = true
  if (spawner === undefined && transfers === 0) startSpawner()
}

/** Call when a read or write that may be direct has been submitted. */
export function transferBegan(): void {
  transfers++
}

/** Call when a read or write announced by `transferBegan` has returned. */
export function transferEnded(): void {
  if (--transfers === 0 && spawner === undefined && pending.size > 0) startSpawner()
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
    if (spawner !== undefined) send({ id, request })
    else {
      entry.timer = setTimeout(giveUp, replaceMs, 'disk I/O left no moment to start the spawner process')
      useSpawner()
    }
  })
  return { ended, kill: () => (spawner === undefined ? giveUp('killed before it started') : send({ id })) }
}

/** Runs a system tool to its end. The tool answers in English, because callers read its output. */
export function runTool(command: string, args: readonly string[]): Promise<ChildEnd> {
  return startChild(command, args, { ...process.env, LC_ALL: 'C' }).ended
}
