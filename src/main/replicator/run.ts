/** Runs `holdfast replicator`. Its HTTP port opens first, so that /livez answers while it waits for the cluster. */

import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import { type CommonOptions, parseTime } from '../../cli/context.ts'
import { securityOfFlags } from '../../config/client-security.ts'
import type { Environment } from '../../config/environment.ts'
import { checkAddress } from '../../drivers/grpc/server.ts'
import { listenAdmin } from '../../drivers/net/http-admin.ts'
import type { HttpServer } from '../../drivers/net/http-listen.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { Supervisor } from '../../replication/jobs/supervisor.ts'
import { createClient } from '../../sdk/client.ts'
import { findConnection } from '../find-cluster.ts'
import { openServerEnv } from '../process/server-env.ts'
import { runnersOf } from './runners.ts'

const fields = { by: 'replicator' }

export interface ReplicatorFlags extends CommonOptions {
  readonly id?: string
  readonly http?: string
}

export interface ReadyReplicator {
  readonly id: string
  /** The URL under which /livez, /readyz and /metrics are. */
  readonly http: string | undefined
}

function idOf({ id }: ReplicatorFlags): string {
  if (id === undefined)
    return `${hostname()
      .replaceAll(/[^\w.-]/g, '')
      .slice(0, 50)}-${randomBytes(4).toString('hex')}`
  if (/^[\w.-]{1,64}$/.test(id)) return id
  throw new StoreError('USAGE', `--id ${quote(id)} is not valid: use 1 to 64 letters, digits and "._-"`)
}

/** Resolves when the replicator has stopped. Throws USAGE or PORT_IN_USE, or the error with which the cluster refuses it. */
export async function runReplicator(
  flags: ReplicatorFlags,
  environment: Environment,
  stopped: Promise<NodeJS.Signals>,
  onReady: (ready: ReadyReplicator) => void,
): Promise<void> {
  const { meta, dir, profile } = flags
  if (meta === '') throw new StoreError('USAGE', '--meta is empty: give host:port, or leave it out')
  const id = idOf(flags)
  const address = flags.http === undefined ? undefined : checkAddress(flags.http)
  const waitMs = flags.timeout === undefined ? undefined : parseTime(flags.timeout, '--timeout')
  const connection = findConnection({ meta, dir, profile, ...securityOfFlags(flags) }, environment)
  const { env, close } = await openServerEnv(connection, { role: 'replicator', fields })
  const store = createClient(env, { meta: connection.meta })
  let http: string | undefined
  const runners = runnersOf(env, connection.meta)
  const supervisor = new Supervisor({ env, store, holder: id, runners, onReady: () => onReady({ id, http }) })
  env.metrics.onScrape(() => [
    { name: 'holdfast_replicator_jobs', value: supervisor.held },
    { name: 'holdfast_replicator_ready', value: Number(supervisor.notReady() === undefined) },
  ])
  const stopping = new AbortController()
  stopped.then(() => stopping.abort()).catch(() => undefined)
  let server: HttpServer | undefined
  try {
    if (address !== undefined) {
      const { host, port } = address
      server = await listenAdmin(host, port, {
        // The reason names nodes and addresses.
        notReady: () => supervisor.notReady() && 'see the log of the replicator',
        metrics: () => env.metrics.render(),
        cluster: () => undefined,
      })
      http = `http://${host.includes(':') ? `[${host}]` : host}:${server.port}`
    }
    await supervisor.run(stopping.signal, waitMs)
  } finally {
    await Promise.all([store.close(), server?.close()])
    close()
  }
  env.log.info('replicator stopped')
}
