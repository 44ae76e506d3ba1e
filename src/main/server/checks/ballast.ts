/** Keeps the ballast file of the data directory at the size that `ballastBytes` gives. */

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { resizeBallast } from '../../../drivers/fs/file-space.ts'
import { filesystemSpace } from '../../../drivers/fs/filesystem-space.ts'
import { pollFiles } from '../../../drivers/tls/file-stamps.ts'
import { taskOf, type WithTasks } from '../../../ports/tasks.ts'
import { ballastBytes, ballastName } from '../../../server/disks/directory-ballast.ts'
import { metaDirectory } from '../child-arguments.ts'

const pollMs = 2000
/** The logs grow slowly, and an idle server should do little. */
const measureMs = 30_000

function sizeOf(path: string): Promise<number> {
  return stat(path).then(
    ({ size }) => size,
    () => 0,
  )
}

async function logBytesOf(meta: string): Promise<number> {
  const namesIn = (path: string): Promise<string[]> => readdir(path).catch(() => [])
  let bytes = 0
  for (const store of (await namesIn(meta)).filter((name) => /^state[^.]*$/.test(name))) {
    for (const name of await namesIn(join(meta, store)))
      if (name.endsWith('.log')) bytes += await sizeOf(join(meta, store, name))
  }
  return bytes
}

async function resize(dir: string, logBytes: number, isMetaRunning: boolean, mayGrow: boolean): Promise<void> {
  const path = join(dir, ballastName)
  const heldBytes = await sizeOf(path)
  if (heldBytes === 0 && !mayGrow) return
  const bytes = ballastBytes({ heldBytes, freeBytes: (await filesystemSpace(dir)).free, logBytes, isMetaRunning })
  if (bytes < heldBytes || (mayGrow && bytes > heldBytes)) await resizeBallast(path, bytes)
}

/** For a start, before anything is written. Never rejects. */
export function makeRoomToStart(dir: string): Promise<void> {
  return resize(dir, 0, false, false).catch(() => undefined)
}

/** Only a machine with a meta node gets a ballast. Returns a function that stops the polls. */
export function keepBallast(env: WithTasks, dir: string, meta: () => 'none' | 'running' | 'ended'): () => void {
  const task = taskOf(env, 'keep the ballast of the data directory', { coveredBy: ['META_LOW_SPACE'] })
  let [logBytes, dueMs] = [0, 0]
  const maintain = async (): Promise<void> => {
    if (performance.now() >= dueMs) {
      dueMs = performance.now() + measureMs
      logBytes = await logBytesOf(metaDirectory(dir))
    }
    const state = meta()
    await resize(dir, logBytes, state !== 'ended', state === 'running')
  }
  return pollFiles(pollMs, () => task.run(maintain))
}
