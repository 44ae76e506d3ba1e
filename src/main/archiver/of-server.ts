/** Decides whether a machine of `holdfast server` runs an archiver, and on which disk. */

import { access, mkdir, rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { diskIdentityName } from '../../model/identity-names.ts'
import type { Member } from '../../server/member/member.ts'
import { readGuarded, unlessHung } from '../node/disks/hung-disks.ts'
import { archiverArguments, type Layout } from '../server/child-arguments.ts'
import type { ArchiverSource, ArchiverStart } from '../supervisor/jobs.ts'
import { removeRehearsals, scratchFolderName } from './scratch-folders.ts'

/** Rejects if the disk takes no writes. An empty mount point gets no folder. */
async function freeBytes(disk: string): Promise<number> {
  await access(join(disk, diskIdentityName))
  const { bavail, bsize } = await statfs(disk)
  await mkdir(join(disk, scratchFolderName), { recursive: true, mode: 0o700 })
  const probe = join(disk, scratchFolderName, 'probe')
  await writeFile(probe, '')
  await rm(probe)
  return bavail * bsize
}

/** The first disk that is not much fuller than the others. So the cache mostly stays in place, also over a restart. */
async function chooseDisk(disks: readonly string[], current: string | undefined): Promise<string> {
  const free = await Promise.all(disks.map((disk) => readGuarded(disk, () => freeBytes(disk)).catch(() => 0)))
  const above = (share: number): string[] => disks.filter((_, index) => (free[index] ?? 0) > share * Math.max(...free))
  const chosen = above(0.1).find((disk) => disk === current) ?? above(0.5)[0]
  if (chosen === undefined)
    throw new StoreError('IO', 'no disk of this machine takes the files of the archiver: see "holdfast disk ls"')
  return chosen
}

export function serverArchiver(
  layout: Layout,
  assignment: () => Assignment,
  own: Pick<Member, 'lostId' | 'onFollowed'>,
): ArchiverSource {
  let disk: string | undefined
  const choose = async (): Promise<ArchiverStart | undefined> => {
    const { member } = assignment()
    // Only a member has the master key. The cluster revokes the certificate of one that has lost its data.
    if (member?.state !== 'member' || member.id === own.lostId) return undefined
    const { disks } = layout.settings
    const isFirst = disk === undefined
    disk = await chooseDisk(disks, disk)
    // Before a power failure, the archiver may have used another disk. Not awaited, because that disk may hang.
    for (const other of disks.filter((one) => isFirst && one !== disk))
      unlessHung(other, () => removeRehearsals(join(other, scratchFolderName))).catch(() => undefined)
    const directory = join(disk, scratchFolderName)
    const dataPaths = [layout.settings.dir, ...disks]
    const args = (): string[] => [
      ...archiverArguments(layout, assignment(), member.id, directory),
      '--data-path',
      ...dataPaths,
    ]
    return { id: member.id, directory, dataPaths, args }
  }
  return { choose, watch: (onChange) => void (own.onFollowed = onChange) }
}
