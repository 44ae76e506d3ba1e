/**
 * `--init` and `--restore`: starts the only member of a cluster, and then joins that cluster like any other machine.
 *
 * Invariants: the CA's key is never written to a file in clear. Both can be repeated after a crash at any step.
 */

import { randomBytes } from 'node:crypto'
import { linkSync, renameSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { writePrivate } from '../../config/private-file.ts'
import { masterKeyBytes } from '../../config/secrets.ts'
import { syncDirectory } from '../../drivers/fs/files.ts'
import { type CertificateAndKey, createAuthority, issueCertificate } from '../../drivers/tls/issue.ts'
import type { Credentials } from '../../model/access/security.ts'
import { addressOf } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { Enrollment } from '../enrollment/enrollment.ts'
import type { JoinRequest } from '../enrollment/join.ts'
import { serverStateName } from '../local/cluster-file.ts'
import { httpOf, isReady } from '../local/node-http.ts'
import { securityFiles } from '../local/security-files.ts'
import { openStore } from '../open-store.ts'
import { startFailureOf } from '../supervisor/supervisor.ts'
import { localHost } from './addresses.ts'
import { certificateOf, type Layout } from './child-arguments.ts'
import type { MetaMember } from './meta-member.ts'

export interface Setup {
  readonly layout: Layout
  readonly member: MetaMember
  readonly request: JoinRequest
  readonly signal: AbortSignal
}

const pollMs = 10
const tokenName = 'join-token'
/** All that an unfinished `--init` can leave in the data directory. The state goes last, because it marks the rest as ours. */
export const initNames: readonly string[] = ['meta', 'security', 'logs', tokenName, serverStateName]

export function tokenPath(dir: string): string {
  return join(dir, tokenName)
}

export async function removeInit(dir: string, names: readonly string[] = initNames): Promise<void> {
  for (const name of names) await rm(join(dir, name), { recursive: true, force: true })
}

export async function writeMasterKey(dir: string, key: Uint8Array): Promise<void> {
  writePrivate(securityFiles(dir).masterKey, `${Buffer.from(key).toString('hex')}\n`, linkSync)
  await syncDirectory(join(dir, 'security'))
}

/** Starts the member `metaId`, calls `prepare` with all rights, and joins. */
export async function joinOwnCluster(
  { layout, member, request, signal }: Setup,
  { authority, metaId }: { readonly authority: CertificateAndKey; readonly metaId: string },
  prepare: (store: Store) => Promise<void>,
): Promise<Enrollment> {
  const { dir } = layout.settings
  const { host, port, nodeListen } = layout.addresses
  const address = addressOf(host, port)
  const files = certificateOf(layout.settings, 'meta', metaId)
  const issued = await issueCertificate(authority, { role: 'meta', node: metaId, hosts: [host] })
  writePrivate(files.ca, authority.cert, renameSync)
  writePrivate(files.key, issued.key, renameSync)
  writePrivate(files.cert, issued.cert, renameSync)
  const child = member.startFirst(metaId, request.name)
  const store = await openStore({ meta: [address], ca: files.ca, certificate: files }, { sessions: false })
  try {
    while (!(await isReady(httpOf(addressOf(localHost(nodeListen), port))))) {
      if (!child.alive) throw new StoreError('UNAVAILABLE', `meta node ${metaId} ${startFailureOf(child)}`)
      await sleep(pollMs, undefined, { signal })
    }
    await prepare(store)
    const { token } = await store.admin.tokens.create({ uses: 1, ttlMs: 600_000, signal })
    return await Enrollment.join(dir, {
      address,
      token,
      request: { ...request, metaId },
      listenHost: nodeListen,
      signal,
    })
  } finally {
    await store.close()
  }
}

/** Without `rootKey`, applications get a key that cannot manage the cluster. */
async function addUsers(
  { access }: Store,
  rootKey: Credentials | undefined,
  signal: AbortSignal,
): Promise<{ adminKeyId: string; s3KeyId: string }> {
  const [admin, s3] = await Promise.all([
    access.users.add('admin', { policies: ['admin'], credentials: rootKey, allowShortSecret: true, signal }),
    rootKey ?? access.users.add('s3', { policies: ['readwrite'], signal }),
  ])
  return { adminKeyId: admin.accessKeyId, s3KeyId: s3.accessKeyId }
}

/** Creates a cluster in an empty data directory. */
export async function createCluster(
  setup: Setup,
  given: { readonly rootKey: Credentials | undefined; readonly masterKey: Uint8Array | undefined },
): Promise<Enrollment> {
  const { signal, layout } = setup
  const { dir, certificateMs, single } = layout.settings
  await writeMasterKey(dir, given.masterKey ?? randomBytes(masterKeyBytes))
  const authority = await createAuthority(`holdfast-${randomBytes(4).toString('hex')}`)
  return joinOwnCluster(setup, { authority, metaId: setup.request.name }, async (store) => {
    const { admin } = store
    const [keyIds] = await Promise.all([
      addUsers(store, given.rootKey, signal),
      admin.defaults.set({ replicas: 'grow', objectOwnership: 'BucketOwnerEnforced' }, { signal }),
    ])
    await admin.authority.import({ ca: authority.cert, caKey: authority.key, ...keyIds, certificateMs, signal })
    if (!single) writePrivate(tokenPath(dir), `${(await admin.tokens.create({ signal })).token}\n`, renameSync)
  })
}
