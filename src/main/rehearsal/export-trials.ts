/** Runs the trial exports of a machine of `holdfast server`. */

import { randomBytes } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { readMasterKeys } from '../../config/secrets.ts'
import type { TrialFindings, TrialSite } from '../../export/rehearse/types.ts'
import { removeRehearsals, scratchFolderName } from '../archiver/scratch-folders.ts'
import { unlessHung } from '../node/disks/hung-disks.ts'
import type { ExportRequest } from './export-program.ts'
import { runRehearsal } from './launch.ts'

const prefix = 'export-rehearsal-'
/** Clients come first, and a busy machine still gives it a tenth of a core. */
const priority = 10

export function exportTrials(masterKeyFile: string): TrialSite {
  return {
    clear: async (disks) => {
      for (const disk of disks) await unlessHung(disk, () => removeRehearsals(join(disk, scratchFolderName), prefix))
    },
    run: async (order, onProgress, signal) => {
      const directory = join(order.scratchDisk, scratchFolderName)
      await mkdir(directory, { recursive: true, mode: 0o700 })
      const attempt = (masterKeys: readonly Uint8Array[]): Promise<TrialFindings> =>
        runRehearsal({
          program: new URL('export-program.js', import.meta.url),
          folder: join(directory, prefix + randomBytes(8).toString('hex')),
          request: { ...order, masterKeys } satisfies ExportRequest,
          onEvent: onProgress,
          priority,
          signal,
        })
      const masterKeys = readMasterKeys(masterKeyFile, {})
      return attempt(masterKeys).catch((error: unknown) => {
        // The metadata may have been loaded after a rotation.
        const later = readMasterKeys(masterKeyFile, {})
        if (isDeepStrictEqual(later, masterKeys)) throw error
        return attempt(later)
      })
    },
  }
}
