/** Opens the enrollment of a data directory with what the command offers for its repair. */

import { tokenVariable } from '../../../config/options/server.ts'
import { readMasterKeys } from '../../../config/secrets.ts'
import { asStoreError } from '../../../model/errors.ts'
import { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { fileNames, MachineFiles } from '../../../server/enrollment/files.ts'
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

/** Undefined if the machine has never joined, or if its files are beyond repair and this command enrolls it again. */
export async function openEnrollment(
  settings: ServerSettings,
  state: SavedState,
  environment: NodeJS.ProcessEnv,
): Promise<Enrollment | undefined> {
  const { dir, start, tokenFile = environment[tokenVariable] } = settings
  try {
    const env = enrollmentEnv(dir)
    const enrollment = await Enrollment.open(env, { masterKeys: givenKeys(settings, environment) })
    const hasRun = state.exists && state.current.unfinished === undefined
    if (enrollment === undefined && hasRun) throw new MachineFiles(env).damaged(fileNames.record)
    return enrollment
  } catch (error) {
    const enrollsAgain = start === 'restore' || (start === 'join' && Boolean(tokenFile))
    if (enrollsAgain && asStoreError(error, 'open the enrollment').code === 'CORRUPT') return undefined
    throw error
  }
}
