/**
 * Gives a disk that has lost both identity files its identity back. Every extent header has the disk's id. The operator
 * names the owner: a disk without one could join another cluster, which would take its chunks for strays.
 */

import { toHex } from '../../../base/bytes.ts'
import type { DiskIdentity } from '../../../core/chunk/identity.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { ExtentFiles } from '../../../ports/extents.ts'
import type { Files } from '../../../ports/files.ts'
import { readExtentHeaders } from '../log/read-header.ts'
import { readIdentity, repairIdentity } from './identity-file.ts'

async function diskIdsOf(extents: ExtentFiles, sum: Sum): Promise<Set<string>> {
  const ids = new Set<string>()
  for (const number of await extents.list()) {
    const file = await extents.open(number)
    try {
      const { diskId } = await readExtentHeaders(file, sum)
      if (diskId !== undefined) ids.add(toHex(diskId))
    } finally {
      await file.close()
    }
  }
  return ids
}

/** Throws CONDITION_FAILED if the disk has an identity, and CORRUPT unless its extents name exactly one disk. */
export async function rebuildIdentity(
  { files, extents, sum }: { readonly files: Files; readonly extents: ExtentFiles; readonly sum: Sum },
  path: string,
  known: Pick<DiskIdentity, 'clusterId' | 'nodeId' | 'format'>,
): Promise<DiskIdentity> {
  const found = await readIdentity(files, path, sum).catch((error: unknown) => {
    if (!isStoreError(error) || error.code !== 'CORRUPT') throw error
  })
  if (found) throw new StoreError('CONDITION_FAILED', `disk ${path} has an intact identity: start its node`)
  const [diskId, other] = await diskIdsOf(extents, sum)
  if (diskId === undefined) throw new StoreError('CORRUPT', `disk ${path} has no extent with an intact header`)
  if (other !== undefined) {
    const advice = 'move those of the other disk back to it; bytes 32 to 47 of an extent hold the id'
    throw new StoreError('CORRUPT', `${path} has extents of the disks ${diskId} and ${other}: ${advice}`)
  }
  // The leader raises the incarnation before its first command.
  const identity = { ...known, diskId, clusterIncarnation: 1 }
  await repairIdentity(files, identity, sum)
  return identity
}
