/** Sizes the thread pool of `holdfast server` for its disks, so that hung ones cannot use it up. */

import type { ConfigValues } from '../../../config/values.ts'
import { startThreadPool } from '../../../drivers/fs/thread-pool.ts'
import { supervisorThreads, threadsWanted } from '../../node/disks/io-threads.ts'
import { directoryOf, serverSettings } from '../settings.ts'
import { openSavedState } from '../state-files.ts'

/** Call it before any asynchronous file I/O. The saved state is read without the pool. */
export async function sizeThreadPool(values: ConfigValues, hasToken: boolean): Promise<void> {
  try {
    const { options } = (await openSavedState(directoryOf(values))).current
    const { disks, single } = serverSettings(values, options, hasToken)
    startThreadPool(single ? threadsWanted(disks.length, true) : supervisorThreads(disks.length))
  } catch {
    // The checks of the start report this error.
  }
}
