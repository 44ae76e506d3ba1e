/**
 * A directory of certificates: ca.pem, ca.key, master.key, and ROLE-NODE.pem and ROLE-NODE.key for each node.
 *
 * Invariants: a key file has mode 0600 from its first byte, and a new directory 0700. A file appears complete or not at
 * all. The CA and the master key are never overwritten.
 */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { link, mkdir, open, rename, rm } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { readMasterKey } from '../../config/secrets.ts'
import { changeNames } from '../../drivers/fs/files.ts'
import { validityOf, validityProblem } from '../../drivers/tls/identity.ts'
import {
  type CertificateAndKey,
  type CertificateRequest,
  clusterOfAuthority,
  createAuthority,
  issueCertificate,
} from '../../drivers/tls/issue.ts'
import { parseCertificates, parsePrivateKey, readPem, refused } from '../../drivers/tls/pem.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { NodeRole } from '../../model/access/security.ts'
import { makeDirectory } from '../process/directories.ts'
import { masterKeyBytes } from '../../model/access/key-ring.ts'

/** Absolute paths. */
export interface AuthorityFiles {
  readonly ca: string
  readonly caKey: string
  readonly masterKey: string
}

/** Absolute paths, for --tls-ca, --tls-cert and --tls-key. */
export interface NodeFiles {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

export interface InitOptions {
  /** Default: a random name. */
  readonly cluster?: string | undefined
  readonly notAfterMs?: number | undefined
  /** False if the caller keeps the master key elsewhere. */
  readonly withMasterKey?: boolean
}

export interface IssueOptions {
  /** The directory for the certificate, its key and a copy of ca.pem. Default: that of the CA. */
  readonly out?: string | undefined
  /** Replace existing files, to renew a certificate. */
  readonly replace?: boolean | undefined
}

export function authorityFiles(directory: string): AuthorityFiles {
  const path = resolve(directory)
  return { ca: join(path, 'ca.pem'), caKey: join(path, 'ca.key'), masterKey: join(path, 'master.key') }
}

export function nodeFiles(directory: string, role: NodeRole, node: string): NodeFiles {
  const stem = resolve(directory, `${role}-${node}`)
  return { ca: authorityFiles(directory).ca, cert: `${stem}.pem`, key: `${stem}.key` }
}

/** Writes atomically and durably. Others can read only a .pem file. Throws ALREADY_EXISTS or IO. */
export async function writeFile(path: string, text: string, replace: boolean): Promise<void> {
  const directory = dirname(path)
  const temporary = `${path}.${randomBytes(4).toString('hex')}.tmp`
  try {
    makeDirectory(dirname(directory))
    if (!existsSync(directory)) await mkdir(directory, { mode: 0o700, recursive: true })
    const file = await open(temporary, 'wx', path.endsWith('.pem') ? 0o644 : 0o600)
    try {
      await file.writeFile(text)
      await file.sync()
    } finally {
      await file.close()
    }
    // Unlike rename, link fails if the name exists.
    await changeNames(directory, () => (replace ? rename : link)(temporary, path))
  } catch (error) {
    if (isStoreError(error)) throw error
    const { code } = error as NodeJS.ErrnoException
    const message = `write ${JSON.stringify(path)}: ${code === 'EEXIST' ? 'it already exists' : code}`
    throw new StoreError(code === 'EEXIST' ? 'ALREADY_EXISTS' : 'IO', message, { cause: error, outcome: 'definite' })
  } finally {
    await rm(temporary, { force: true }).catch(() => undefined)
  }
}

function masterKeyText(key: Uint8Array): string {
  return `${Buffer.from(key).toString('hex')}\n`
}

function refuseExisting(paths: readonly string[], advice: string): void {
  const found = paths.find((path) => existsSync(path))
  if (found !== undefined) throw new StoreError('ALREADY_EXISTS', `${JSON.stringify(found)} already exists: ${advice}`)
}

async function writeAuthority(
  directory: string,
  texts: Record<keyof AuthorityFiles, string | undefined>,
): Promise<AuthorityFiles> {
  const files = authorityFiles(directory)
  refuseExisting(Object.values(files), 'a CA or a master key is never overwritten, so name another directory')
  for (const name of ['caKey', 'masterKey', 'ca'] as const) {
    const text = texts[name]
    if (text !== undefined) await writeFile(files[name], text, false)
  }
  return files
}

/** Creates a CA and a master key. Throws ALREADY_EXISTS, USAGE or IO. */
export async function initCertificates(
  directory: string,
  { cluster = `holdfast-${randomBytes(4).toString('hex')}`, notAfterMs, withMasterKey = true }: InitOptions = {},
): Promise<AuthorityFiles & { readonly cluster: string }> {
  const { cert: ca, key: caKey } = await createAuthority(cluster, notAfterMs === undefined ? {} : { notAfterMs })
  const masterKey = withMasterKey ? masterKeyText(randomBytes(masterKeyBytes)) : undefined
  return { ...(await writeAuthority(directory, { ca, caKey, masterKey })), cluster }
}

/**
 * Creates the successor of the CA in `previous`, for the same cluster and with a copy of its master key. ca.pem lists
 * both CAs, and ca-new.pem only the new one. The old CA's key is not needed. Throws ALREADY_EXISTS, USAGE or IO.
 */
export async function rotateAuthority(
  previous: string,
  directory: string,
  notAfterMs: number,
): Promise<AuthorityFiles & { readonly cluster: string; readonly newCa: string }> {
  const old = authorityFiles(previous)
  const pem = await readPem('CA', old.ca)
  const trusted = parseCertificates(pem)
  const cluster = clusterOfAuthority(trusted[0])
  if (cluster === undefined) throw refused(pem, 'was not made by "holdfast cert init": use --cluster instead')
  const key = existsSync(old.masterKey) ? readMasterKey(old.masterKey, {}) : undefined
  const { cert, key: caKey } = await createAuthority(cluster, { notAfterMs })
  const masterKey = key && masterKeyText(key)
  const files = await writeAuthority(directory, { ca: cert + trusted.join(''), caKey, masterKey })
  const newCa = resolve(directory, 'ca-new.pem')
  await writeFile(newCa, cert, true)
  return { ...files, cluster, newCa }
}

/** The CA that ca.key belongs to. During a rotation ca.pem lists another one too. Throws USAGE. */
export async function readAuthority(directory: string): Promise<CertificateAndKey> {
  const files = authorityFiles(directory)
  if (!existsSync(files.caKey)) {
    const advice = 'run "holdfast cert init" first, or name its directory with --dir'
    throw new StoreError('USAGE', `the CA key ${JSON.stringify(files.caKey)} does not exist: ${advice}`)
  }
  const ca = await readPem('CA', files.ca)
  const key = await readPem('CA key', files.caKey)
  const privateKey = parsePrivateKey(key)
  const certificate = parseCertificates(ca).find((one) => one.checkPrivateKey(privateKey))
  if (certificate === undefined) throw refused(key, `does not match ${ca.name}`)
  const problem = validityProblem(validityOf(certificate), Date.now())
  if (problem !== undefined) throw refused(ca, problem)
  return { cert: certificate.toString(), key: key.text }
}

/** Issues a certificate with the CA in `directory`, and writes it and its key. Throws ALREADY_EXISTS, USAGE or IO. */
export async function issueNodeFiles(
  directory: string,
  request: CertificateRequest & { readonly role: NodeRole },
  { out = directory, replace = false }: IssueOptions = {},
): Promise<NodeFiles> {
  const issued = await issueCertificate(await readAuthority(directory), request)
  const files = nodeFiles(out, request.role, request.node)
  const { text: ca } = await readPem('CA', authorityFiles(directory).ca)
  const copiesCa = !existsSync(files.ca) || (await readPem('CA', files.ca)).text !== ca
  if (copiesCa) refuseExisting([authorityFiles(out).caKey], 'that directory has its own CA, so name another one')
  if (!replace)
    refuseExisting([files.cert, files.key, ...(copiesCa ? [files.ca] : [])], 'to renew the certificate, add --force')
  if (copiesCa) await writeFile(files.ca, ca, replace)
  await writeFile(files.key, issued.key, replace)
  await writeFile(files.cert, issued.cert, replace)
  return files
}
