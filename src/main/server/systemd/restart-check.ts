/** Asks the cluster before `holdfast server --systemd` stops a running server. */

import { isStoreError } from '../../../model/errors.ts'
import { checkRestart, uncheckedRestart } from '../../../server/start/may-restart.ts'
import { isServerProcess } from '../../discovery/candidates.ts'
import { lastClusterFile } from '../checks/saved-settings.ts'
import { openAsAdmin } from '../presets.ts'

/** Throws as `checkRestart` does. Resolves to a warning if the restart is not checked. */
export async function checkRunningServer(dir: string): Promise<string | undefined> {
  const cluster = lastClusterFile(dir)
  if (cluster?.machine === undefined || !isServerProcess(cluster.pid ?? 0)) return undefined
  const { machine, meta, s3 } = cluster
  if (s3 === undefined) return uncheckedRestart(machine, 'this machine has no admin key')
  try {
    const store = await openAsAdmin(
      dir,
      meta.map(({ address }) => address),
    )
    try {
      return await checkRestart(store.admin.machines, machine)
    } finally {
      await store.close()
    }
  } catch (error) {
    if (!isStoreError(error) || error.code === 'CONDITION_FAILED') throw error
    return uncheckedRestart(machine, error.message)
  }
}
