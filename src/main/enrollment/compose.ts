/** Connects a machine's enrollment to the real clock, files and network. */

import { listenForProbe } from '../../drivers/enrollment/address-proof.ts'
import { fetchChain } from '../../drivers/enrollment/fetch-chain.ts'
import { createGrpcClient } from '../../drivers/grpc/client.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import type { EnrollmentEnv, EnrollmentNetwork } from '../../server/enrollment/ports.ts'
import { describeCertificate, nodePki } from './pki.ts'
import { securityDirectory } from './security-directory.ts'

const network: EnrollmentNetwork = {
  connect: (ca, log) => {
    const material = { ca, own: undefined }
    return createGrpcClient({ log, security: { material: () => material, allowsPlainText: () => false } })
  },
  fetchChain: async (address, signal) => (await fetchChain(address, signal)).map(describeCertificate),
  listenForProbe,
}

/** `dir` is the data directory. */
export function enrollmentEnv(dir: string): EnrollmentEnv {
  return {
    clock: createNodeClock(),
    entropy: createNodeEntropy(),
    log: createJsonLog({ level: 'error' }),
    crypto: nodeCrypto,
    pki: nodePki,
    network,
    directory: securityDirectory(dir),
  }
}
