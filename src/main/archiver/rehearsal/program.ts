/** The process of a rehearsal. The archiver kills it after its result. If the archiver dies first, it removes its own files. */

import { rmSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { trialRestore } from '../../../archive/rehearse/trial.ts'
import type { OnProgress, StartCluster } from '../../../archive/rehearse/types.ts'
import { openArchive } from '../../../archive/store/open.ts'
import { zlibCompressor } from '../../../drivers/archive/compressor.ts'
import { nodeCrypto } from '../../../drivers/system/crypto.ts'
import { asStoreError } from '../../../model/errors.ts'
import { createNodeEnv } from '../../compose.ts'
import { killSelf } from '../../process/exit.ts'
import { openFiles } from '../files.ts'
import { startCluster } from './cluster.ts'
import type { TrialMessage, TrialRequest } from './messages.ts'

const directory = process.argv[2] ?? ''

function tell(message: TrialMessage): void {
  process.send?.(message, undefined, undefined, () => undefined)
}

function onFailure(error: unknown): void {
  const { code, message, cause } = asStoreError(error, 'rehearse')
  tell({ kind: 'failed', code, message, detail: cause instanceof Error ? cause.message : '' })
}

function abandon(): void {
  for (let attempt = 0; attempt < 5; attempt++) {
    try {
      rmSync(directory, { recursive: true, force: true })
    } catch {
      // A thread of a node has just created a file.
    }
  }
  killSelf()
}

async function run({ access, masterKeys, point, sampleBytes }: TrialRequest): Promise<void> {
  await mkdir(directory, { mode: 0o700 })
  process.once('disconnect', abandon)
  if (!process.connected) abandon()
  // When memory runs out, Linux then kills this process before a live node.
  await writeFile('/proc/self/oom_score_adj', '1000').catch(() => undefined)
  const { signal } = new AbortController()
  const env = { ...(await createNodeEnv({ level: 'error' })), crypto: nodeCrypto, compressor: zlibCompressor }
  const onDamage = (name: string): void => tell({ kind: 'damage', name })
  const onProgress: OnProgress = (count) => tell({ kind: 'progress', count })
  const archive = openArchive(env, { files: openFiles(access, signal, true), masterKeys, onDamage })
  const start: StartCluster = (...from) =>
    startCluster({ env, directory, point, onProgress, onFailure, signal }, ...from)
  tell({ kind: 'passed', result: await trialRestore(env, { archive, point, sampleBytes, start, onProgress, signal }) })
}

process.on('uncaughtException', onFailure)
process.once('message', (request: TrialRequest) => void run(request).catch(onFailure))
