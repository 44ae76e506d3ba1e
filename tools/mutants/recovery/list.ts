/** The mutants of this folder. */

import type { Mutant } from '../mutant.ts'
import { alone } from './alone.ts'
import { archive } from './archive.ts'
import { assertions } from './assertions.ts'
import { claims } from './claims.ts'
import { diskChanges } from './disk-changes.ts'
import { exportRules } from './export.ts'
import { marks } from './marks.ts'
import { metaDamage } from './meta-damage.ts'
import { rescue } from './rescue.ts'
import { restore } from './restore.ts'
import { start } from './start.ts'
import { undo } from './undo.ts'
import { wrongState } from './wrong-state.ts'

export const recovery: readonly Mutant[] = [
  ...alone,
  ...archive,
  ...assertions,
  ...claims,
  ...diskChanges,
  ...exportRules,
  ...marks,
  ...metaDamage,
  ...rescue,
  ...restore,
  ...start,
  ...undo,
  ...wrongState,
]
