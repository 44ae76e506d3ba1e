/** Creates an SDK client with the real drivers, for addresses and security settings that are already chosen. */

import { randomUUID } from 'node:crypto'
import { type SecuritySettings, usesTls } from '../config/client-security.ts'
import { readWebIdentityToken, type WebIdentitySettings } from '../config/credentials/web-identity.ts'
import { createNodeClock } from '../drivers/system/clock.ts'
import type { ClientSecurity } from '../drivers/tls/types.ts'
import type { Store } from '../sdk/api/types.ts'
import { type ClientOptions, createClient } from '../sdk/client.ts'
import { MemberAddresses } from '../sdk/meta/member-addresses.ts'
import { RenewingKey } from '../sdk/roles/renewing-key.ts'
import { createNodeEnv } from './compose.ts'
import type { Connection } from './find-cluster.ts'

export interface StoreOptions {
  /** How long failed calls are retried, in milliseconds. Default 20,000. */
  readonly retryMs?: number | undefined
  /** Use a client session for exactly-once calls (see ClientOptions). Default true. */
  readonly sessions?: boolean | undefined
  /** Reads of metadata go to the leader (default), or to any of the nodes that `meta` names. Both are linearizable. */
  readonly reads?: 'leader' | 'any' | undefined
  /** The client's zone. Reads prefer replicas in this zone. */
  readonly zone?: string | undefined
  /**
   * Bounds the memory of chunks that are being gathered from streams, for a server with many slow uploads. Chunks get
   * smaller as it runs low, so etags may differ from `contentTag`. Default: each stream may hold one full chunk.
   */
  readonly gatherBytes?: number | undefined
  /** Lowest level that is logged to stderr. Default error. */
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error' | undefined
}

/** Reads and checks the files that the settings name. Undefined: the client uses plain text. */
export async function loadClientSecurity(settings: SecuritySettings): Promise<ClientSecurity | undefined> {
  if (!usesTls(settings)) return undefined
  const { ca, certificate, credentials } = settings
  const { loadMaterial } = await import('../drivers/tls/material.ts')
  const material = await loadMaterial({ ca, ...certificate })
  return { material: () => material, allowsPlainText: () => false, credentials }
}

/** Each exchange has a client of its own, because nodes close connections that show no credential. */
function renewingKey(
  { tokenFile, role }: WebIdentitySettings,
  clientSecurity: ClientSecurity,
  options: ClientOptions,
): RenewingKey {
  const renewalSecret = randomUUID()
  return new RenewingKey(createNodeClock(), async (signal) => {
    const token = readWebIdentityToken(tokenFile)
    const store = createClient(await createNodeEnv({ level: 'error', clientSecurity }), options)
    try {
      return await store.access.roles.exchange(token, { role, renewalSecret, signal })
    } finally {
      await store.close()
    }
  })
}

/** Loaded on demand, because most programs never need the S3 client. */
const archiveChecks: ClientOptions['archiveChecks'] = async (store) => {
  const { createArchiveChecks } = await import('../replication/archive/admin/apply-checks.ts')
  return createArchiveChecks(store, (await import('./replicator/s3-env.ts')).s3Env())
}

/** Uses exactly the settings of `connection`: no variable, profile or directory adds to them. */
export async function openStore(
  connection: Connection,
  options: StoreOptions &
    Pick<ClientOptions, 'chunkBytes' | 'wan' | 'members'> &
    Partial<Pick<ClientSecurity, 'relayed' | 'material'>> = {},
): Promise<Store> {
  const loaded = await loadClientSecurity(connection)
  const { meta, webIdentity } = connection
  const { retryMs, sessions, reads, zone, gatherBytes, chunkBytes, wan, members = new MemberAddresses(meta) } = options
  const key = loaded && webIdentity && renewingKey(webIdentity, loaded, { meta, retryMs, members })
  const clientSecurity = loaded && {
    ...loaded,
    get credentials() {
      return key?.credentials ?? loaded.credentials
    },
    relayed: options.relayed,
    material: options.material ?? loaded.material,
  }
  const env = await createNodeEnv({ level: options.logLevel ?? 'error', clientSecurity })
  return createClient(env, {
    meta,
    key,
    reports: 'downloads',
    retryMs,
    sessions,
    reads,
    zone,
    gatherBytes,
    chunkBytes,
    wan,
    members,
    archiveChecks,
  })
}
