/** Opens the enrollment of a data directory with what the command offers for its repair. */

import { tokenVariable } from '../../../config/options/server.ts'
import { readMasterKeys } from '../../../config/secrets.ts'
import type { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { enrollmentAtStart } from '../../../server/start/plan.ts'
import type { SavedState } from '../../../server/start/saved-state.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'
import type { ServerSettings } from '../settings.ts'

/** The command of the first start may still name a key file that is long gone. */
function givenKeys({ start, masterKeyFile }: ServerSettings, environment: NodeJS.ProcessEnv): Uint8Array[] {
  try {
    return start === 'restore' ? [] : readMasterKeys(masterKeyFile, environment)
  } catch {
    return []
  }
}

export async function openEnrollment(
  settings: ServerSettings,
  state: SavedState,
  environment: NodeJS.ProcessEnv,
): Promise<Enrollment | undefined> {
  const { dir, start, tokenFile = environment[tokenVariable] } = settings
  const masterKeys = givenKeys(settings, environment)
  return await enrollmentAtStart(enrollmentEnv(dir), state, { start, hasToken: Boolean(tokenFile), masterKeys })
}
