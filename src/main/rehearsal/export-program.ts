/** The process that rehearses an export. */

import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { trialExport } from '../../export/rehearse/trial.ts'
import type { TrialOrder } from '../../export/rehearse/types.ts'
import { bareDisk, exportEnv, scratchStores } from '../export/drivers.ts'
import { serveRehearsal } from './child.ts'

export type ExportRequest = TrialOrder & { readonly masterKeys: readonly Uint8Array[] }

const progressMs = 1000

serveRehearsal<ExportRequest, null>(async ({ disks, masterKeys, sampleBytes }, { directory, tell }) => {
  let toldMs = 0
  const onWork = (): void => {
    if (performance.now() - toldMs < progressMs) return
    toldMs = performance.now()
    tell(null)
  }
  const env = { ...(await exportEnv(undefined, onWork)), entropy: createNodeEntropy() }
  const scratch = scratchStores(directory)
  return trialExport(env, { scratch, disks: disks.map((path) => bareDisk(env, path)), masterKeys, sampleBytes })
})
