/** Runs the restore of each rehearsal in a child process. */

import { randomBytes } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Rehearse } from '../../../archive/job/ports.ts'
import { rehearse } from '../../../archive/rehearse/rehearse.ts'
import type { ArchiveEnv } from '../../../archive/types.ts'
import { BackupDisk } from '../../../server/backups/disk.ts'
import { diskDirectory } from '../../node/directories.ts'
import { runRehearsal } from '../../rehearsal/launch.ts'
import { rehearsalPrefix, removeRehearsals } from '../scratch-folders.ts'
import type { TrialEvent, TrialRequest } from './messages.ts'

/** At once removes what a power failure has left in `directory`. */
export function rehearsalsIn(env: ArchiveEnv, directory: string): Rehearse {
  const cleared = removeRehearsals(directory)
  const disk = new BackupDisk(env, diskDirectory(directory))
  return async (request) => {
    const { access, archive, point } = request
    await cleared
    await mkdir(directory, { recursive: true, mode: 0o700 })
    const folder = join(resolve(directory), rehearsalPrefix + randomBytes(8).toString('hex'))
    return rehearse(env, request, {
      roomBytes: async () => (await disk.room()).roomBytes,
      run: ({ sampleBytes, onProgress, onDamage }, signal) =>
        runRehearsal({
          program: new URL('program.js', import.meta.url),
          folder,
          request: { access, point, masterKeys: archive.masterKeys(), sampleBytes } satisfies TrialRequest,
          onEvent: (event: TrialEvent) => (event.kind === 'progress' ? onProgress(event.count) : onDamage(event.name)),
          signal,
        }),
    })
  }
}
