/** Connects a machine's enrollment to the real clock, files and network. */

import { X509Certificate } from 'node:crypto'
import { listenForProbe } from '../../drivers/enrollment/address-proof.ts'
import { fetchChain } from '../../drivers/enrollment/fetch-chain.ts'
import { exchangeHints, listenForHints } from '../../drivers/enrollment/hint-exchange.ts'
import { createGrpcClient } from '../../drivers/grpc/client.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { machineId } from '../../drivers/system/machine-id.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { identityOf } from '../../drivers/tls/identity.ts'
import type { EnrollmentEnv, EnrollmentNetwork } from '../../server/enrollment/ports.ts'
import { inProcess } from '../compose.ts'
import { describeCertificate, nodePki } from './pki.ts'
import { securityDirectory } from './security-directory.ts'

const network: EnrollmentNetwork = {
  connect: (ca, log, own) => {
    const identity = own && identityOf(new X509Certificate(own.cert))
    const material = { ca, own: own && identity && { chain: own.cert, key: own.key, identity } }
    return createGrpcClient({ log, inProcess, security: { material: () => material, allowsPlainText: () => false } })
  },
  fetchChain: async (address, signal) => (await fetchChain(address, signal)).map(describeCertificate),
  listenForProbe,
  hints: { exchange: exchangeHints, listen: listenForHints },
}

/** `dir` is the data directory. */
export function enrollmentEnv(dir: string): EnrollmentEnv {
  return {
    clock: createNodeClock(),
    entropy: createNodeEntropy(),
    log: createJsonLog({ level: 'warn', fields: { by: 'server' } }),
    crypto: nodeCrypto,
    pki: nodePki,
    network,
    directory: securityDirectory(dir),
    boot: machineId(),
  }
}
