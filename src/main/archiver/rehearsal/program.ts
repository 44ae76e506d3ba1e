/** The process that rehearses the restore of an archive. */

import { trialRestore } from '../../../archive/rehearse/trial.ts'
import type { OnProgress, StartCluster } from '../../../archive/rehearse/types.ts'
import { openArchive } from '../../../archive/store/open.ts'
import { zlibCompressor } from '../../../drivers/archive/compressor.ts'
import { nodeCrypto } from '../../../drivers/system/crypto.ts'
import { createNodeEnv } from '../../compose.ts'
import { serveRehearsal } from '../../rehearsal/child.ts'
import { openFiles } from '../files.ts'
import { startCluster } from './cluster.ts'
import type { TrialEvent, TrialRequest } from './messages.ts'

serveRehearsal<TrialRequest, TrialEvent>(async ({ access, masterKeys, point, sampleBytes }, context) => {
  const { directory, tell, onFailure } = context
  const { signal } = new AbortController()
  const env = { ...(await createNodeEnv({ level: 'error' })), crypto: nodeCrypto, compressor: zlibCompressor }
  const onDamage = (name: string): void => tell({ kind: 'damage', name })
  const onProgress: OnProgress = (count) => tell({ kind: 'progress', count })
  const archive = openArchive(env, { files: openFiles(access, signal, true), masterKeys, onDamage })
  const start: StartCluster = (...from) =>
    startCluster({ env, directory, point, onProgress, onFailure, signal }, ...from)
  return trialRestore(env, { archive, point, sampleBytes, start, onProgress, signal })
})
