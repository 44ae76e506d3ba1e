/**
 * Lets `--restore` run beside the server of the same directory, which stops its nodes meanwhile and then starts again. The
 * operator then needs no command of systemd or Docker.
 *
 * The command writes its pid to a file, which the server renames as it goes on. The pause ends with that process.
 */

import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { every } from '../../../drivers/system/shared-timer.ts'
import { StoreError } from '../../../model/errors.ts'
import { httpOf, isReady } from '../../local/node-http.ts'
import { lastClusterFile } from '../checks/saved-settings.ts'

const steps = ['requested', 'accepted', 'running'] as const
const watchMs = 1000
const pollMs = 50
/** After this, the pid in cluster.json is taken to be that of another program. */
const acceptMs = 5000

function pathOf(dir: string, step: (typeof steps)[number]): string {
  return join(dir, `restore.${step}`)
}

function isOtherProcess(pid: number): boolean {
  try {
    return pid > 0 && pid !== process.pid && process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

/** True if the command that wrote the file is still running. */
function isHeld(path: string): boolean {
  try {
    return existsSync(path) && isOtherProcess(Number(readFileSync(path, 'utf8')))
  } catch {
    return false
  }
}

function advance(from: string, to: string): boolean {
  try {
    renameSync(from, to)
    return true
  } catch {
    // The command has given up.
    return false
  }
}

/** For the command. Resolves to true if a server is now waiting. Only a named source interrupts a working cluster. */
export async function pauseServer(dir: string, isNamed: boolean, signal: AbortSignal): Promise<boolean> {
  const paths = steps.map((step) => pathOf(dir, step))
  if (paths.some(isHeld)) throw new StoreError('LOCKED', `another restore is running in ${dir}: wait for it`)
  const { pid = 0, machine, storage = [] } = lastClusterFile(dir) ?? {}
  if (machine === undefined || !isOtherProcess(pid)) return false
  if (!isNamed && (await Promise.all(storage.map(({ address }) => isReady(httpOf(address))))).includes(true)) {
    throw new StoreError(
      'LOCKED',
      `the server is already running in ${dir}, and its cluster has a leader: it needs no restore`,
    )
  }
  const clear = (): void => paths.forEach((path) => rmSync(path, { force: true }))
  clear()
  process.once('exit', clear)
  writeFileSync(pathOf(dir, 'requested'), String(process.pid))
  const endMs = performance.now() + acceptMs
  while (!existsSync(pathOf(dir, 'running'))) {
    if (!isOtherProcess(pid) || (performance.now() > endMs && existsSync(pathOf(dir, 'requested')))) {
      clear()
      return false
    }
    await sleep(pollMs, undefined, { signal })
  }
  return true
}

/** For the server. `signal` aborts when a restore asks for the directory. */
export class RestoreRequest {
  readonly #dir: string
  readonly #asked = new AbortController()
  readonly #stopWatching: () => void
  readonly signal: AbortSignal = this.#asked.signal

  constructor(dir: string) {
    this.#dir = dir
    const requested = pathOf(dir, 'requested')
    this.#stopWatching = every(watchMs, () => {
      if (isHeld(requested) && advance(requested, pathOf(dir, 'accepted'))) this.#asked.abort()
    })
  }

  close(): void {
    this.#stopWatching()
  }

  /** Call it when the nodes have stopped. Resolves when the command has ended, or `stopping` aborts. */
  async wait(stopping: AbortSignal): Promise<void> {
    const running = pathOf(this.#dir, 'running')
    advance(pathOf(this.#dir, 'accepted'), running)
    while (isHeld(running) && !stopping.aborted) await sleep(pollMs)
    rmSync(running, { force: true })
  }
}
