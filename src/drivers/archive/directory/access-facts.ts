/** Finds out why a directory refuses this process. Only the child calls it, because it touches the mount. */

import { constants } from 'node:fs'
import { access, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { mountOf } from '../../drives/mounts.ts'

export interface AccessFacts {
  /** The first directory above the path that this user may not enter. */
  readonly closedParent?: string | undefined
  readonly mountType: string
  readonly mountPoint: string
  readonly ownerUid?: number | undefined
  /** The directory is known to be an archive, so all its files are Holdfast's. */
  readonly isArchive: boolean
}

/** As in core/archive/names.ts, which a driver may not import. */
const markerName = 'holdfast-archive'

async function closedParentOf(path: string): Promise<string | undefined> {
  const parent = dirname(path)
  if (parent === path) return undefined
  const isClosed = ({ code }: NodeJS.ErrnoException): string | undefined => (code === 'EACCES' ? parent : undefined)
  return (await closedParentOf(parent)) ?? access(parent, constants.X_OK).then(() => undefined, isClosed)
}

export async function accessFactsOf(path: string): Promise<AccessFacts> {
  const [own, marker] = await Promise.all([path, join(path, markerName)].map((one) => stat(one).catch(() => undefined)))
  const mount = await mountOf('/', path)
  return {
    closedParent: await closedParentOf(path),
    mountType: mount?.type ?? '',
    mountPoint: mount?.point ?? '/',
    ownerUid: own?.uid,
    isArchive: marker !== undefined,
  }
}
