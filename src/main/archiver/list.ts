/** Lists the points of an archive from the store alone. */

import { describePoint } from '../../archive/job/notes.ts'
import { choosePoint } from '../../archive/store/choose-point.ts'
import { findDamage } from '../../archive/store/damaged-points.ts'
import { openArchive } from '../../archive/store/open.ts'
import { readMasterKeys } from '../../config/secrets.ts'
import { damagedPointsOf, withDamage } from '../../core/archive/damage.ts'
import { zlibCompressor } from '../../drivers/archive/compressor.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import type { ArchiveAccess } from '../../model/archive/spec.ts'
import { StoreError } from '../../model/errors.ts'
import type { ArchivePoints } from '../../replication/archive/admin/types.ts'
import type { CallLimits } from '../../sdk/api/call-limits.ts'
import { Scope } from '../../sdk/call/scope.ts'
import { createNodeEnv } from '../compose.ts'
import { openFiles } from './files.ts'

export async function listArchive(
  access: ArchiveAccess,
  keyFile: string | undefined,
  limits: CallLimits,
): Promise<ArchivePoints> {
  const masterKeys = readMasterKeys(keyFile, process.env)
  if (masterKeys.length === 0) throw new StoreError('USAGE', '--from needs the master key: add --master-key-file')
  const env = { ...(await createNodeEnv({ level: 'error' })), crypto: nodeCrypto, compressor: zlibCompressor }
  const scope = new Scope(env.clock, limits, 'list the points')
  try {
    const archive = openArchive(env, { files: openFiles(access, scope.signal), masterKeys })
    const list = await archive.points()
    const restorable = list.points.filter(({ state }) => state !== 'draft')
    // It throws the reason, such as a wrong key.
    if (restorable.length === 0) choosePoint(list)
    const damaged = damagedPointsOf(restorable, (await findDamage(archive, restorable)).points)
    const points = restorable.map((point) => withDamage(describePoint(point), damaged))
    return { points, unreadable: list.unreadable.length }
  } finally {
    scope.abort(new StoreError('CANCELLED', 'the listing has ended'))
    scope.close()
    await env.net.close()
  }
}
