/**
 * A node's certificate files, reloaded when their content changes.
 *
 * Reading by path every few seconds follows renames and symlink swaps, as in Kubernetes, which a file watcher misses.
 * Invariant: a set replaces the current one only after it has passed all checks as a whole.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { taskOf, type WithTasks } from '../../ports/tasks.ts'
import type { every } from '../system/shared-timer.ts'
import { pollFiles, stampOf } from './file-stamps.ts'
import { formatTime } from './identity.ts'
import {
  type CheckedMaterial,
  checkMaterial,
  type MaterialChecks,
  type MaterialSources,
  readMaterial,
} from './material.ts'

const reloadIntervalMs = 2000

export interface ReloadingMaterial {
  current(): CheckedMaterial
  /** Reads the files now. Never rejects. */
  reload(): Promise<void>
  stop(): void
}

/** Rejects as `loadMaterial` does if the first set is faulty. Calls `onChange` after each replacement. `repeat` is for tests. */
export async function watchMaterial(
  { clock, log, tasks }: WithTasks & { readonly clock: Clock; readonly log: Log },
  sources: MaterialSources,
  node: MaterialChecks['node'],
  onChange: () => void,
  repeat?: typeof every,
): Promise<ReloadingMaterial> {
  const first = await readMaterial(sources)
  let current = await checkMaterial(first, { node, nowMs: clock.wallMs() })
  let loaded = JSON.stringify(first)
  let reported: string | undefined
  const task = taskOf({ tasks }, 'reload the certificates')

  async function readAgain(): Promise<void> {
    let content: string | undefined
    try {
      const texts = await readMaterial(sources)
      content = JSON.stringify(texts)
      if (content === loaded) {
        reported = undefined
        return
      }
      // A refused set is checked again each time, because it may only be not yet valid.
      const next = await checkMaterial(texts, { node, nowMs: clock.wallMs() })
      const [was, is] = [current, next].map(({ own }) => own?.identity.cluster)
      if (is !== was) throw new StoreError('USAGE', `the new certificate is for cluster ${is}, not for ${was}`)
      current = next
      loaded = content
      reported = undefined
      log.info('certificates reloaded', next.expiresMs === undefined ? {} : { expires: formatTime(next.expiresMs) })
      onChange()
    } catch (error) {
      const reason = asStoreError(error, 'reload the certificates').message
      if (reported !== (content ?? reason)) log.warn('new certificates refused, the old ones stay in use', { reason })
      reported = content ?? reason
      task.failed(reason)
    }
  }

  let last = Promise.resolve()
  const reload = (): Promise<void> => (last = last.then(readAgain))
  let stamp: string | undefined
  async function readIfChanged(): Promise<void> {
    const now = await stampOf([sources.ca, sources.cert, sources.key])
    if (now !== undefined && now === stamp && reported === undefined) return
    stamp = now
    await readAgain()
  }
  const poll = (): Promise<void> => (last = last.then(() => task.run(readIfChanged)).catch(() => undefined))
  return { current: () => current, reload, stop: pollFiles(reloadIntervalMs, poll, repeat) }
}
