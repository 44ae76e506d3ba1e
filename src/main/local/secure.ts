/**
 * Creates and renews the certificates, the master key and the admin key of a local cluster.
 *
 * Invariants: every step can be repeated after a crash. The master key is never replaced. An admin key that the cluster
 * has accepted once is not registered again, because it may have been revoked on purpose.
 */

import { randomBytes } from 'node:crypto'
import { existsSync, linkSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import type { SecuritySettings } from '../../config/client-security.ts'
import { type Environment, environmentName } from '../../config/environment.ts'
import { writePrivate } from '../../config/private-file.ts'
import { masterKeyVariable } from '../../config/secrets.ts'
import { changeNames } from '../../drivers/fs/files.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { hostsOf } from '../../drivers/tls/identity.ts'
import { dayMs } from '../../drivers/tls/issue.ts'
import { loadMaterial } from '../../drivers/tls/material.ts'
import { parseCertificates, readPem } from '../../drivers/tls/pem.ts'
import { hostOf } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { Credentials, NodeRole } from '../../model/access/security.ts'
import { generateKey } from '../../sdk/access/keys.ts'
import type { UserEntry } from '../../sdk/api/access-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { authorityFiles, initCertificates, issueNodeFiles, nodeFiles } from '../certs/directory.ts'
import type { ClusterSecurity } from './cluster-file.ts'
import { type AdminKey, readAdminKey, securityFiles } from './security-files.ts'
import { type UpPlan, upHost } from './up-plan.ts'
import { masterKeyBytes } from '../../model/access/key-ring.ts'

/** Names the gateway's certificate and log. `s3` is the id of the third storage node. */
export const gatewayId = 'gateway'
/** The node name in the meta certificate with which `holdfast up` itself calls the cluster. */
const supervisor = 'holdfast-up'
/** Earlier than the warning CERT_EXPIRING, so that a restart always clears that warning. */
const renewalMs = 60 * dayMs

interface Subject {
  readonly role: NodeRole
  readonly node: string
  readonly hosts: readonly string[]
}

function writeDurably(path: string, text: string, publish: typeof renameSync): Promise<void> {
  writePrivate(path, text, publish)
  // The new name must reach the disk too.
  return changeNames(dirname(path), async () => undefined)
}

/** The path of the master key, or undefined if the environment gives the nodes one. */
async function ensureMasterKey(plan: UpPlan, environment: Environment): Promise<string | undefined> {
  if ([masterKeyVariable, environmentName('master-key-file')].some((name) => (environment[name] ?? '') !== '')) {
    return undefined
  }
  const { masterKey, adminKey, s3Key } = securityFiles(plan.dir)
  if (existsSync(masterKey)) return masterKey
  if ((readAdminKey(adminKey) ?? readAdminKey(s3Key, 's3'))?.clusterId !== undefined) {
    const advice = `restore the file, or set ${masterKeyVariable}`
    throw new StoreError('USAGE', `the cluster's master key ${masterKey} is missing: ${advice}`)
  }
  await writeDurably(masterKey, `${randomBytes(masterKeyBytes).toString('hex')}\n`, linkSync)
  return masterKey
}

function subjectsOf({ meta, storage }: UpPlan): Subject[] {
  const subjectOf = (role: NodeRole, { id, address }: { id: string; address: string }): Subject => ({
    role,
    node: id,
    hosts: [hostOf(address), 'localhost'],
  })
  return [
    ...meta.map((node) => subjectOf('meta', node)),
    ...storage.map((node) => subjectOf('storage', node)),
    { role: 'gateway', node: gatewayId, hosts: [upHost, 'localhost'] },
    { role: 'meta', node: supervisor, hosts: [] },
  ]
}

/** False if the certificate is missing, unusable, from another CA, near its end, or lacks a host. */
async function isCurrent(directory: string, { role, node, hosts }: Subject): Promise<boolean> {
  const files = nodeFiles(directory, role, node)
  try {
    const { expiresMs = 0 } = await loadMaterial(files, { node: { role, node } })
    const named = hostsOf(parseCertificates(await readPem('certificate', files.cert))[0])
    return expiresMs > Date.now() + renewalMs && hosts.every((host) => named.includes(host))
  } catch {
    return false
  }
}

async function ensureCertificates(plan: UpPlan, notes: string[]): Promise<void> {
  const { certificates } = securityFiles(plan.dir)
  const { ca, caKey } = authorityFiles(certificates)
  if (!existsSync(ca)) {
    // A key without its certificate is left by a crash, and is of no use.
    rmSync(caKey, { force: true })
    await initCertificates(certificates, { withMasterKey: false })
    if (plan.wasSecure) notes.push(`${ca} was missing, so there is a new CA: give it to the cluster's clients`)
  }
  for (const subject of subjectsOf(plan)) {
    if (await isCurrent(certificates, subject)) continue
    const { cert } = nodeFiles(certificates, subject.role, subject.node)
    if (existsSync(cert)) notes.push(`renewed the certificate ${cert}`)
    await issueNodeFiles(certificates, subject, { replace: true })
  }
  for (const { id } of plan.wasSecure ? [] : plan.meta.filter((node) => node.external === true)) {
    notes.push(`restart meta node ${id} with these flags: ${securityFlags(plan.dir, 'meta', id).join(' ')}`)
  }
}

function securityFlags(dir: string, role: NodeRole, node: string): string[] {
  const { ca, cert, key } = nodeFiles(securityFiles(dir).certificates, role, node)
  return ['--security', 'required', '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key]
}

/** The gateway shows the same certificate to the cluster and to its clients. */
export function gatewayFlags({ dir, secure }: UpPlan): string[] {
  if (!secure) return []
  const { ca, cert, key } = nodeFiles(securityFiles(dir).certificates, 'gateway', gatewayId)
  return ['--ca', ca, '--cert', cert, '--cert-key', key, '--tls-cert', cert, '--tls-key', key]
}

/** The flags with which a gateway reaches the cluster. Unlike `gatewayFlags`, they leave its own port without TLS. */
export function gatewayIdentityFlags({ dir, secure }: UpPlan): string[] {
  if (!secure) return []
  const { ca, cert, key } = nodeFiles(securityFiles(dir).certificates, 'gateway', gatewayId)
  return ['--ca', ca, '--cert', cert, '--cert-key', key]
}

/**
 * Creates the files that the nodes of `plan` need, and returns the plan with the flags for them. An open cluster gets a
 * master key too, because the secrets of its access keys are stored under it. Throws USAGE or IO.
 */
export async function prepareSecurity(plan: UpPlan, environment: Environment): Promise<UpPlan> {
  const notes = [...plan.notes]
  const masterKey = await ensureMasterKey(plan, environment)
  if (plan.secure) await ensureCertificates(plan, notes)
  const securityFlagsOf = (role: NodeRole, node: string): string[] => [
    ...(role === 'meta' && masterKey !== undefined ? ['--master-key-file', masterKey, '--store-master-key', 'on'] : []),
    ...(plan.secure ? securityFlags(plan.dir, role, node) : []),
  ]
  return { ...plan, notes, securityFlagsOf }
}

/**
 * Gives each node whose certificate was revoked a new key and certificate. The old ones stay revoked, and a removed
 * node stays removed. Resolves to the ids of these nodes.
 */
export async function renewRevoked({ access }: Store, plan: UpPlan, signal: AbortSignal): Promise<string[]> {
  const { certificates } = securityFiles(plan.dir)
  const { revoked } = await access.security.status({ signal })
  const renewed: string[] = []
  for (const subject of subjectsOf(plan)) {
    const entry = revoked.find(({ role, node }) => role === subject.role && node === subject.node)
    const files = nodeFiles(certificates, subject.role, subject.node)
    if (entry === undefined || ((await loadMaterial(files)).own?.identity.notBeforeMs ?? 0) > entry.revokedMs) continue
    await issueNodeFiles(certificates, subject, { replace: true })
    renewed.push(subject.node)
  }
  return renewed
}

/** The entry `security` of cluster.json. */
export function securityEntry(dir: string): ClusterSecurity {
  const { certificates, adminKey } = securityFiles(dir)
  return { ca: authorityFiles(certificates).ca, adminKey }
}

/** The settings of the process that runs the nodes. Unlike the admin key, users have no reason to revoke them. */
export function supervisorSecurity(plan: UpPlan): SecuritySettings {
  if (!plan.secure) return {}
  const { ca, cert, key } = nodeFiles(securityFiles(plan.dir).certificates, 'meta', supervisor)
  return { ca, certificate: { cert, key } }
}

function writeAdminKey(path: string, key: AdminKey): Promise<void> {
  return writeDurably(path, `${JSON.stringify(key, null, 2)}\n`, renameSync)
}

/** A user whose key `holdfast up` keeps in a file. */
export interface LocalUser {
  readonly name: string
  readonly policy: string
  readonly keyFile: string
}

export function adminUser(dir: string): LocalUser {
  return { name: 'admin', policy: 'admin', keyFile: securityFiles(dir).adminKey }
}

/** Its key is copied into the settings of other programs, so it cannot manage the cluster. */
export function s3User(dir: string): LocalUser {
  return { name: 's3', policy: 'readwrite', keyFile: securityFiles(dir).s3Key }
}

/**
 * Gives the user the key in its file, creating both if necessary. It never changes the policies of an existing user.
 * On a secure cluster, `store` must have a meta certificate. `note` is a line for the operator, if there is something to say.
 */
export async function ensureUser(
  { access }: Store,
  { name, policy, keyFile: path }: LocalUser,
  clusterId: string,
  signal: AbortSignal,
): Promise<{ readonly credentials: Credentials; readonly note?: string | undefined }> {
  const { clusterId: acceptedBy, ...credentials }: AdminKey =
    readAdminKey(path, name) ?? generateKey(createNodeEntropy())
  const users = await access.users.list({ signal })
  const holder = users.find(({ keys }) => keys.some(({ accessKeyId }) => accessKeyId === credentials.accessKeyId))
  if (acceptedBy === clusterId) {
    if (holder?.policies.includes(policy) === true) return { credentials }
    const problem = holder === undefined ? 'was revoked' : `no longer has the policy ${policy}`
    const advice = 'to get a new one, delete the file and restart "holdfast up"'
    return { credentials, note: `the ${name} key in ${path} ${problem}, and stays so: ${advice}` }
  }
  const owner = holder?.name ?? fittingName(users, name, policy)
  if (holder === undefined) {
    // The file comes first: a key that only the cluster knows would be lost in a crash.
    await writeAdminKey(path, credentials)
    if (users.some((user) => user.name === owner)) await access.keys.add(owner, { credentials, signal })
    else await access.users.add(owner, { credentials, policies: [policy], signal })
  }
  await writeAdminKey(path, { ...credentials, clusterId })
  if (owner === name) return { credentials }
  return {
    credentials,
    note: `the user ${name} has other policies, so the key in ${path} belongs to the user ${owner}`,
  }
}

/** The first of `name`, `name-2` and so on that is free, or whose user has `policy` and no other. */
function fittingName(users: readonly UserEntry[], name: string, policy: string): string {
  const taken = new Set(users.filter(({ policies }) => policies.join() !== policy).map((user) => user.name))
  let candidate = name
  for (let number = 2; taken.has(candidate); number++) candidate = `${name}-${number}`
  return candidate
}
