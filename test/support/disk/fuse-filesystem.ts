/** A FUSE filesystem of the test's own, on which reads and lookups can hang too. It ends with the test process. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, statSync } from 'node:fs'
import { until } from '../processes.ts'
import type { Requirement } from '../requires.ts'
import type { LoopFilesystem } from './loop-filesystem.ts'

export const fuseFilesystems: readonly Requirement[] = [
  { root: process.geteuid?.() === 0, FUSE: existsSync('/dev/fuse') },
  'bindfs',
]

export type HangingFilesystem = Pick<LoopFilesystem, 'path' | 'freeze' | 'thaw' | 'remove'>

const serve = 'bindfs -f "$1" "$0" & echo $!; read _; kill -CONT $!; umount --lazy "$0"; kill $!; wait'

/** Its files are kept in `PATH.files`. */
export async function mountFuseFilesystem(path: string): Promise<HangingFilesystem> {
  const files = `${path}.files`
  for (const directory of [path, files]) mkdirSync(directory, { recursive: true })
  const shell = spawn('sh', ['-c', serve, path, files], { stdio: ['pipe', 'pipe', 'ignore'], detached: true })
  const ended = once(shell, 'exit')
  const pid = Number(String(await once(shell.stdout, 'data')))
  await until('it is mounted', () => statSync(path).dev !== statSync(files).dev, 10_000)
  return {
    path,
    freeze: () => void process.kill(pid, 'SIGSTOP'),
    thaw: () => void process.kill(pid, 'SIGCONT'),
    remove: async () => {
      shell.stdin.end()
      await ended
    },
  }
}
