/** A single process is restored from SeaweedFS. */

import { describeArchiveIn } from '../../support/archive/judges.ts'
import { startSeaweedfs } from '../../support/peers/peers.ts'

describeArchiveIn('SeaweedFS', { program: 'weed', start: startSeaweedfs })
