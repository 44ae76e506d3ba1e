/** Connects a live drill on `holdfast server` to the real clock and network, for the command line and the console. */

import { readFile } from 'node:fs/promises'
import { rootCertificates } from 'node:tls'
import { BalancedClient } from '../../drills/clients/balanced-client.ts'
import { planServerDrill, runServerDrill } from '../../drills/live/server-drill.ts'
import type { LiveRun } from '../../drills/live/session.ts'
import type { DrillReport } from '../../drills/types.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Connection } from '../find-cluster.ts'
import { cpuOf, httpOf } from '../local/node-http.ts'

type Security = Pick<Connection, 'ca' | 'credentials'>

/** A gateway reports its host name, which other machines may not resolve. The address of its nodes is known to work. */
function endpointsOf({ gateways, nodes }: ClusterStatus): string[] {
  return gateways
    .filter(({ state }) => state === 'up')
    .map(({ address, machine }) => {
      const url = new URL(address)
      const node = nodes.find((one) => one.machine === machine)
      if (node !== undefined) url.hostname = node.address.slice(0, node.address.lastIndexOf(':'))
      return url.origin
    })
}

async function gatewayClient(
  clock: Clock,
  status: ClusterStatus,
  { ca = '', credentials }: Security,
): Promise<BalancedClient> {
  const refusal = (why: string): StoreError =>
    new StoreError(
      'CONDITION_FAILED',
      `kill-gateway is refused, nothing was touched: ${why}: lose-machine also kills a gateway`,
    )
  if (credentials === undefined) throw refusal('its S3 load needs an access key')
  const endpoints = endpointsOf(status)
  const pem = ca === '' || ca.includes('-----BEGIN') ? ca : await readFile(ca, 'utf8')
  const trusted = endpoints[0]?.startsWith('https:') === true ? [pem, ...rootCertificates].join('\n') : undefined
  const client = new BalancedClient(clock, { endpoints, credentials, ca: trusted })
  const problem = await client.firstUnreachable()
  if (problem === undefined) return client
  client.close()
  throw refusal(`its S3 load cannot use ${problem}`)
}

/** Rejects with CONDITION_FAILED, before any fault, if the drill is refused. */
export async function drillOnLiveServers(store: Store, security: Security, run: LiveRun): Promise<DrillReport> {
  const clock = createNodeClock()
  const { scenario } = await planServerDrill(store, run.request, run.signal)
  const status = await store.admin.status({ signal: run.signal })
  const http = new Map([...status.meta, ...status.nodes].map(({ address }) => [address, httpOf(address)]))
  const client = scenario.gateways === undefined ? undefined : await gatewayClient(clock, status, security)
  try {
    return await runServerDrill({ clock, store, client, cpuMs: () => cpuOf(http) }, scenario, run)
  } finally {
    client?.close()
  }
}
