/** Connects to the other cluster of a replication rule. */

import { isPemText } from '../../drivers/tls/pem.ts'
import { StoreError } from '../../model/errors.ts'
import type { OpenRemote } from '../../replication/jobs/types.ts'
import { openStore } from '../open-store.ts'

/** Short, so that a cut link appears in the job's status soon. */
const retryMs = 5000

/** Uses exactly the given addresses, CA and key. No variable, profile or file of this machine adds to them. */
export const openRemote: OpenRemote = async ({ meta, ca, credentials }, wan) => {
  if (ca !== undefined && !isPemText(ca)) {
    throw new StoreError('INVALID_ARGUMENT', 'the CA of the remote cluster is not PEM text: add the rule again')
  }
  return openStore({ meta, ca, credentials }, { retryMs, wan })
}
