/** Runs the backups and the restore of `holdfast server` on the temporary cluster of a drill. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { readMasterKeys } from '../../config/secrets.ts'
import type { DiskBackups } from '../../drills/metadata/disk-backups.ts'
import { isThere } from '../../drivers/fs/files.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { prepareSecurity } from '../local/secure.ts'
import { securityFiles } from '../local/security-files.ts'
import { metaArguments, type UpPlan } from '../local/up-plan.ts'

/** `startMeta` starts `holdfast ARGS` as the meta node `id` on `address`, and waits until it is ready. */
export function diskBackupsOf(
  plan: UpPlan,
  startMeta: (id: string, address: string, args: readonly string[]) => Promise<void>,
): DiskBackups {
  const disksOf = (node: string): readonly string[] => plan.storage.find(({ id }) => id === node)?.disks ?? []
  // The storage nodes know the old addresses only.
  const restored = { id: `m${plan.meta.length + 1}`, address: plan.meta[0]?.address ?? '', pid: 0 }
  return {
    keep: async (node, admin, signal) => {
      const { keepBackups } = await import('../backups/keep-backups.ts')
      const log = createJsonLog({ level: 'warn' })
      await keepBackups({ store: { admin }, machine: node, disks: disksOf(node), log }, signal)
    },
    destroyMeta: async () => {
      for (const { id } of plan.meta) await rm(join(plan.dir, id), { recursive: true })
    },
    restore: async (node) => {
      const { restoreFromDisks } = await import('../backups/restore-from-disks.ts')
      const keyFile = securityFiles(plan.dir).masterKey
      const masterKeys = readMasterKeys((await isThere(keyFile)) ? keyFile : undefined, process.env)
      const { id, address: listen } = restored
      return restoreFromDisks({ disks: disksOf(node), masterKeys, dataDir: join(plan.dir, id), id, listen })
    },
    startRestored: async () => {
      const alone = await prepareSecurity({ ...plan, meta: [restored] }, process.env)
      await startMeta(restored.id, restored.address, metaArguments(alone, restored))
    },
  }
}
