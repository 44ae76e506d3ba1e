/** Three servers with 4+2 are restored from MinIO. */

import { describeArchiveIn } from '../../support/archive/judges.ts'
import { startMinio } from '../../support/peers/peers.ts'

describeArchiveIn('MinIO', { program: 'minio', start: startMinio, isCoded: true })
