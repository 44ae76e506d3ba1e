/** Runs `holdfast up` as a child process. */

import { portForUp, type Running, spawnCli, until } from './processes.ts'

/** Resolves when the cluster in `dir` is ready. Rejects with the output of `up` if it exits first. */
export async function startUp(dir: string, flags: readonly string[], cli?: string): Promise<Running> {
  const up = spawnCli(['up', '--dir', dir, '--port', String(portForUp()), ...flags], { cli })
  const isReady = (): boolean => up.output().includes('holdfast is ready')
  await until('holdfast is ready', () => isReady() || up.child.exitCode !== null)
  if (!isReady()) throw new Error(`up ended with ${(await up.ended).code}: ${up.output()}`)
  return up
}

export async function stopUp(up: Running | undefined): Promise<void> {
  up?.child.kill('SIGTERM')
  await up?.ended
}
