/**
 * The temporary cluster of a rehearsal: a meta node, a storage node and a gateway, which end with this process.
 *
 * Invariant: it has a CA of its own, so it and the live cluster reject each other's certificates.
 */

import { randomBytes, randomInt } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { OnProgress, StartCluster, TemporaryCluster } from '../../../archive/rehearse/types.ts'
import { restorePoint } from '../../../archive/restore/restore-point.ts'
import type { ArchiveEnv, Point } from '../../../archive/types.ts'
import { toHex } from '../../../base/bytes.ts'
import { loadConfig } from '../../../config/load.ts'
import { metaConfig, storageConfig } from '../../../config/node-config.ts'
import { securityConfig } from '../../../config/node-security.ts'
import { metaOptions, storageOptions } from '../../../config/options.ts'
import { masterKeyVariable } from '../../../config/secrets.ts'
import { alwaysValid, type CertificateAndKey, createAuthority, issueCertificate } from '../../../drivers/tls/issue.ts'
import type { NodeRole } from '../../../model/access/security.ts'
import { S3Connection } from '../../../replication/s3/connection.ts'
import { createClient } from '../../../sdk/client.ts'
import { createNodeEnv } from '../../compose.ts'
import { startServing } from '../../gateway/serving.ts'
import { httpOf, isReady } from '../../local/node-http.ts'
import { findPorts } from '../../local/ports.ts'
import { runMetaNode } from '../../node/meta-node.ts'
import { metaStores } from '../../node/meta-stores.ts'
import type { SecurityOptions } from '../../node/node-env.ts'
import { runStorageNode } from '../../node/storage-node.ts'
import { loadClientSecurity } from '../../open-store.ts'
import { s3Env } from '../../replicator/s3-env.ts'

interface Setup {
  readonly env: ArchiveEnv
  readonly directory: string
  readonly point: Point
  readonly onProgress: OnProgress
  /** Is told the error that ends a node. */
  readonly onFailure: (error: unknown) => void
  readonly signal: AbortSignal
}

const host = '127.0.0.1'
/** The meta node's port stays unbound while the metadata loads, so it is below the ephemeral range. */
const metaPorts = [12_000, 18_000] as const
const pollMs = 50
const never = new Promise<never>(() => undefined)

async function startGateway(address: string, ca: string, certificate: CertificateAndKey): Promise<string> {
  const connection = { meta: [address], ca, certificate }
  const site = { host, port: 0, domains: [], trustedProxies: [], region: 'us-east-1' }
  const rest = { startedMs: Date.now(), hasAccessLog: false, showsMetrics: false, drainMs: 0 }
  const gateway = await startServing({ connection, ...site, ...rest }, { by: 'gateway' })
  await gateway.ready(undefined)
  return `http://${host}:${gateway.port}`
}

export async function startCluster(
  { env, directory, point, onProgress, onFailure, signal }: Setup,
  ...[archive, volumeObjects]: Parameters<StartCluster>
): Promise<TemporaryCluster> {
  const name = `rehearsal-${randomBytes(4).toString('hex')}`
  const [id, data] = [`${name}-meta`, join(directory, 'meta')]
  const address = `${host}:${(await findPorts(host, randomInt(...metaPorts), 1))[0]}`
  const member = { node: id, addresses: [address], replicas: 1, isRehearsal: true }
  const restored = await restorePoint(env, metaStores(data), { archive, point, ...member, onWork: onProgress, signal })
  const authority = await createAuthority(name, alwaysValid)
  const ca = authority.cert
  const issue = (role: NodeRole): Promise<CertificateAndKey> =>
    issueCertificate(authority, { role, node: `${name}-${role}`, hosts: [host], ...alwaysValid })
  const meta = loadConfig(metaOptions, {
    flags: { id, data, listen: address, peers: `${id}=${address}` },
    environment: {},
  })
  const disk = { disk: join(directory, 'disk'), preallocation: 'low', zone: name }
  const flags = { id: `${name}-storage`, listen: `${host}:0`, meta: address, ...disk }
  const storage = loadConfig(storageOptions, { flags, environment: {} })
  const masterKeys = new Set([restored.masterKey, ...archive.masterKeys()].map((key) => toHex(key)))
  const secured = (certificate: CertificateAndKey): SecurityOptions => ({
    config: { ...securityConfig(meta), mode: 'required', tls: { ca, ...certificate } },
    environment: { [masterKeyVariable]: [...masterKeys].join('\n') },
    sharesProcess: true,
  })
  const certificate = await issue('meta')
  runMetaNode(metaConfig(meta), secured(certificate), never).catch(onFailure)
  while (!(await isReady(httpOf(address)))) await sleep(pollMs)
  runStorageNode(storageConfig(storage), secured(await issue('storage')), never).catch(onFailure)
  const clientSecurity = await loadClientSecurity({ ca, certificate })
  const client = await createNodeEnv({ level: 'error', clientSecurity })
  const store = createClient(client, { meta: [address], sessions: false, volumeObjects })
  const credentials = await store.access.users.add(name, { policies: ['admin'], signal })
  while (!(await store.admin.status({ signal })).nodes.some(({ health }) => health === 'up')) await sleep(pollMs)
  const origin = await startGateway(address, ca, await issue('gateway'))
  return { store, s3: new S3Connection(s3Env(), { origin, credentials }) }
}
