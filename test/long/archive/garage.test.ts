/** A single process is restored from Garage, which has no versions. */

import { describeArchiveIn } from '../../support/archive/judges.ts'
import { startGarage } from '../../support/peers/peers.ts'

describeArchiveIn('Garage', { program: 'garage', start: startGarage })
