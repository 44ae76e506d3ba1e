/**
 * Records an S3 history from a client machine, through the gateway of each server directory in its arguments. A server
 * that is cut off from the others keeps getting requests. Any message stops it, and it answers with a HistoryResult.
 */

import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { checkLinearizable } from '../../../src/sim/check/linearizable.ts'
import { type Gateway, S3HistoryClients } from '../history/s3-clients.ts'
import { sendRaw, signedHeaders } from '../s3/requests.ts'

export interface HistoryResult {
  readonly faults: readonly string[]
  /** Those that each server has acknowledged. */
  readonly writes: readonly number[]
}

const timeoutMs = 10_000
/** Keeps the history short enough to check, and leaves the cores to the servers. */
const pauseMs = 100

/** A silent machine ends no request, so the outcome is unknown as after a reset. */
function unknownOutcome(): never {
  throw Object.assign(new Error('no answer'), { code: 'ECONNRESET' })
}

function gatewayOf(dir: string): Gateway {
  const { s3, security } = readClusterFile(dir)!
  const ca = readFileSync(security!.ca, 'utf8')
  return {
    name: dir,
    s3Client: () => async (request) => {
      await sleep(pauseMs)
      const headers = await signedHeaders(s3!.endpoint, s3!, request)
      const sent = sendRaw(s3!.endpoint, { ...request, headers }, ca)
      return await Promise.race([sent, sleep(timeoutMs, undefined, { ref: false }).then(unknownOutcome)]).catch(
        (error: NodeJS.ErrnoException) => (error.code === 'ECONNREFUSED' ? Promise.reject(error) : unknownOutcome()),
      )
    },
  }
}

const gateways = process.argv.slice(2).map(gatewayOf)
const clients = new S3HistoryClients(gateways, 'history', 1)

async function finish(): Promise<HistoryResult> {
  const failed = await clients.stop().then(() => [], String)
  const { violations, undecided } = checkLinearizable(clients.operations)
  return { faults: [failed, violations, undecided].flat(), writes: gateways.map((one) => clients.writesOf(one)) }
}

// oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
process.once('message', () => void finish().then((result) => process.send!(result)))
