/** Lists the points of an archive from the store alone. */

import { describePoint } from '../../archive/job/notes.ts'
import { choosePoint } from '../../archive/store/choose-point.ts'
import { openArchive } from '../../archive/store/open.ts'
import { readMasterKeys } from '../../config/secrets.ts'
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
    const list = await openArchive(env, { files: openFiles(access, scope.signal), masterKeys }).points()
    const points = list.points.filter(({ state }) => state !== 'draft').map(describePoint)
    // It throws the reason, such as a wrong key.
    if (points.length === 0) choosePoint(list)
    return { points, unreadable: list.unreadable.length }
  } finally {
    scope.abort(new StoreError('CANCELLED', 'the listing has ended'))
    scope.close()
    await env.net.close()
  }
}
