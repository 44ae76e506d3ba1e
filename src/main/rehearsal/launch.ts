/** Runs a rehearsal in a child process, so that its crash or its memory cannot end a live node. */

import { fork } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { setPriority } from 'node:os'
import { fileURLToPath } from 'node:url'
import { StoreError } from '../../model/errors.ts'
import { throwIfAborted, withSignal } from '../../sdk/call/scope.ts'
import type { ChildMessage } from './child.ts'

/** These name the live cluster, its keys and its trace collector. The last would slow the timed restore. */
const hiddenVariables = /^(HOLDFAST_|OTEL_|AWS_|MINIO_|MALLOC_MMAP_THRESHOLD_)/

export interface Launch<Event> {
  /** A module that calls `serveRehearsal`. */
  readonly program: URL
  /** The child creates it. It is gone when the call settles. */
  readonly folder: string
  /** Keys travel only here, and reach no file. */
  readonly request: object
  readonly onEvent: (event: Event) => void
  /** A nice value. */
  readonly priority?: number
  readonly signal: AbortSignal
}

export async function runRehearsal<Event, Result>(launch: Launch<Event>): Promise<Result> {
  const { program, folder, request, onEvent, priority, signal } = launch
  throwIfAborted(signal)
  const child = fork(fileURLToPath(program), [folder], {
    env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !hiddenVariables.test(name))),
    execArgv: [],
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    // It must outlive a signal to the parent's process group, to remove its files.
    detached: true,
  })
  try {
    if (priority !== undefined && child.pid !== undefined) setPriority(child.pid, priority)
  } catch {
    // The parent's priority is lower still.
  }
  const ended = new Promise<string>((done) => {
    child.on('error', ({ message }) => done(message)).once('exit', (code, name) => done(name ?? `exit code ${code}`))
  })
  const result = new Promise<Result>((pass, fail) => {
    child.on('message', (told: ChildMessage<Event, Result>) => {
      if (told.kind === 'event') onEvent(told.event)
      else if (told.kind === 'ended') pass(told.result)
      else fail(new StoreError(told.code, told.message, { cause: new Error(told.detail) }))
    })
    const advice = 'check the free memory of the machine'
    ended.then((how) => fail(new StoreError('UNAVAILABLE', `its process ended (${how}): ${advice}`)), fail)
    child.send(request, () => undefined)
  })
  try {
    return await withSignal(result, signal)
  } finally {
    child.kill('SIGKILL')
    await ended
    await rm(folder, { recursive: true, force: true })
  }
}
