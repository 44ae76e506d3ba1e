/** Reads the options of the archiver's own server, which each point records for a restore. */

import type { ServerOptions } from '../../model/archive/state.ts'
import { clientOptionsOf } from '../../server/start/client-options.ts'
import { openSavedState } from '../server/state-files.ts'
import { isClosedSingle } from '../server/steps/closed-single.ts'

/** Undefined if they cannot be read, which must not stop a point. */
export async function readServerOptions(dir: string): Promise<ServerOptions['options'] | undefined> {
  try {
    const { exists, current } = await openSavedState(dir)
    return exists ? clientOptionsOf(current.options, isClosedSingle(dir, current.options)) : undefined
  } catch {
    return undefined
  }
}
