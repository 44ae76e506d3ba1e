/** Gives the console what an S3 client needs beside its key. It reads only certificates and the recorded endpoint. */

import { readFlagFile } from '../../../cli/flag-file.ts'
import { pemText } from '../../../cli/replication/remote.ts'
import { systemCas } from '../../../config/system-cas.ts'
import type { ClientPorts } from '../../../console/routes/route.ts'

/** `serverDir` is the data directory of the `holdfast server` that runs the console. */
export function clientPorts(ca: string | undefined, serverDir: string | undefined): ClientPorts {
  return {
    recorded: async () => {
      if (serverDir === undefined) return undefined
      const { variablesOf } = await import('../../commands/env-command.ts')
      // The variables also hold the key for all buckets, which must stay here.
      const { AWS_ENDPOINT_URL = '', AWS_REGION = '', AWS_CA_BUNDLE } = await variablesOf({ dir: serverDir }, true)
      return {
        endpoint: AWS_ENDPOINT_URL,
        region: AWS_REGION,
        ca: AWS_CA_BUNDLE && readFlagFile('the CA', AWS_CA_BUNDLE),
      }
    },
    clusterCa: () => ca && pemText(ca),
    publicCas: systemCas,
  }
}
