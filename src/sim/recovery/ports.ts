/** The ports of src/server for one start of a simulated server. */

import type { Env } from '../../ports/env.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import type { DataDirectory, DiskDirectory } from '../../server/directories.ts'
import type { EnrollmentEnv } from '../../server/enrollment/ports.ts'
import type { DisksEnv } from '../../server/start/inspect-disks.ts'
import { SavedState } from '../../server/start/saved-state.ts'
import type { RecoveryContext } from './context.ts'
import { enrollmentEnv } from './pki.ts'
import type { ServerPlace, SimSupervisor } from './supervisor.ts'

export interface ServerPorts {
  readonly context: RecoveryContext
  readonly place: ServerPlace
  readonly supervisor: SimSupervisor
  readonly signal: AbortSignal
  readonly env: Env & DisksEnv
  readonly security: EnrollmentEnv
  readonly data: DataDirectory
  readonly disks: readonly DiskDirectory[]
  readonly diskPaths: readonly string[]
  readonly backupDisks: readonly BackupDisk[]
  readonly state: SavedState
}

export async function openPorts(
  given: Pick<ServerPorts, 'context' | 'place' | 'supervisor' | 'signal'>,
): Promise<ServerPorts> {
  const { context, place } = given
  const { env, host } = given.supervisor
  const disks = place.disks.map(({ directory }) => directory.diskPort(host))
  const paths: DisksEnv['paths'] = {
    files: (path) => (disks.find((disk) => disk.path === path) as DiskDirectory).files,
    checkEmpty: async () => {},
    missingMount: async () => undefined,
    writeProblem: async () => undefined,
    realPath: async (path) => path,
  }
  return {
    ...given,
    env: { ...env, paths },
    security: enrollmentEnv(context, env, host, place.data.at('security')),
    data: place.data.port(env.entropy, host),
    disks,
    diskPaths: disks.map(({ path }) => path),
    backupDisks: disks.map((disk) => new BackupDisk(env, disk)),
    state: await SavedState.open(place.data.at('.').files.port(host), place.data.path, []),
  }
}
