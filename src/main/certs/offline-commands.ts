/** The bodies of `holdfast cert init`, `issue` and `show`, which work on files only. */

import type { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Surroundings, warn } from '../../cli/context.ts'
import { plural, showName, table } from '../../cli/format.ts'
import { quoted } from '../../drills/schedule.ts'
import { formatTime, hostsOf, identityOf, validityOf, validityProblem } from '../../drivers/tls/identity.ts'
import { authorityDaysDefault, certificateDaysDefault, clusterOfAuthority, dayMs } from '../../drivers/tls/issue.ts'
import { nameOf } from '../../drivers/tls/material.ts'
import { parseCertificates, readPem } from '../../drivers/tls/pem.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import type { CertificateRole, NodeRole } from '../../model/access/security.ts'
import { authorityFiles, initCertificates, issueNodeFiles, type NodeFiles, rotateAuthority } from './directory.ts'
import { inheritIssued, lastIssued, rememberIssued } from './issued.ts'

export interface ShowFlags {
  readonly dir: string
  readonly json?: boolean
}

export interface InitFlags extends ShowFlags {
  readonly cluster?: string
  readonly days?: string
  readonly rotate?: string
}

export interface IssueFlags extends ShowFlags {
  /** False with --no-host. */
  readonly host?: readonly string[] | false
  readonly days?: string
  readonly out?: string
  readonly force?: boolean
}

type Output = Pick<Surroundings, 'stdout' | 'stderr' | 'promptSecret'>

interface Description {
  readonly file: string
  readonly kind: 'ca' | 'node' | 'other'
  readonly cluster: string | null
  readonly role: CertificateRole | null
  readonly node: string | null
  readonly hosts: readonly string[]
  readonly subject: string
  readonly issuer: string
  readonly fingerprint: string
  readonly notBeforeMs: number
  readonly notAfterMs: number
  readonly state: 'valid' | 'expiring' | 'expired' | 'not-yet-valid'
}

const daysMax = 36_500
/** Longer than the notice of CERT_EXPIRING, because an operator runs `show` only now and then. */
const expiringMs = 30 * dayMs

function validForMs(text: string | undefined, fallback: number): number {
  const days = text === undefined ? fallback : /^\d+$/.test(text) ? Number(text) : 0
  if (days >= 1 && days <= daysMax) return days * dayMs
  throw new StoreError('USAGE', `--days ${quote(text ?? '')} is not a whole number from 1 to ${daysMax}`)
}

function print({ stdout }: Output, { json }: ShowFlags, value: unknown, text: string): void {
  stdout.write(`${json === true ? JSON.stringify(value) : text}\n`)
}

function describe(file: string, certificate: X509Certificate, nowMs: number): Description {
  const identity = identityOf(certificate)
  const validity = validityOf(certificate)
  const leftMs = validity.notAfterMs - nowMs
  const aging = leftMs < 0 ? 'expired' : leftMs < expiringMs ? 'expiring' : 'valid'
  return {
    file,
    kind: identity !== undefined ? 'node' : certificate.ca ? 'ca' : 'other',
    cluster: identity?.cluster ?? clusterOfAuthority(certificate) ?? null,
    role: identity?.role ?? null,
    node: identity?.node ?? null,
    hosts: hostsOf(certificate),
    subject: nameOf(certificate.subject),
    issuer: nameOf(certificate.issuer),
    fingerprint: certificate.fingerprint256,
    ...validity,
    state: nowMs < validity.notBeforeMs ? 'not-yet-valid' : aging,
  }
}

async function describeFile(file: string): Promise<[Description, ...Description[]]> {
  const [first, ...rest] = parseCertificates(await readPem('certificate', file))
  return [describe(file, first, Date.now()), ...rest.map((one) => describe(file, one, Date.now()))]
}

function identityText({ kind, cluster, role, node }: Description): string {
  if (kind === 'node') return `${role} node ${node} of cluster ${cluster}`
  if (kind === 'other') return 'none: a node needs the URI SAN spiffe://CLUSTER/ROLE/NODE'
  return cluster === null ? 'CA' : `CA of cluster ${cluster}`
}

function descriptionText(one: Description): string {
  const rows = [
    ['  identity', identityText(one)],
    ...(one.kind === 'ca' ? [['  subject', one.subject]] : [['  hosts', one.hosts.join(', ') || 'none']]),
    ['  issuer', one.issuer],
    ['  valid', `${formatTime(one.notBeforeMs)} to ${formatTime(one.notAfterMs)}`],
    ['  SHA-256', one.fingerprint],
  ]
  return `${showName(one.file)}\n${table([], rows)}`
}

function warnOfExpiry(output: Output, one: Description): void {
  if (one.state === 'valid') return
  const left = plural(Math.ceil((one.notAfterMs - Date.now()) / dayMs), 'day')
  const advice = one.kind === 'ca' ? 'rotate the CA' : 'renew it'
  const soon = `expires within ${left}, at ${formatTime(one.notAfterMs)}: ${advice} (see "holdfast help certificates")`
  const subject = one.kind === 'ca' ? `the CA ${quote(one.subject)} in` : 'the certificate'
  warn(output, showName(`${subject} ${one.file} ${validityProblem(one, Date.now()) ?? soon}`))
}

export async function runInit(flags: InitFlags, output: Output): Promise<void> {
  const { dir, cluster, rotate } = flags
  const notAfterMs = Date.now() + validForMs(flags.days, authorityDaysDefault)
  if (rotate !== undefined && cluster !== undefined) {
    throw new StoreError('USAGE', '--rotate keeps the name of the cluster: leave out --cluster')
  }
  const made = await (rotate === undefined
    ? initCertificates(dir, { cluster, notAfterMs })
    : rotateAuthority(rotate, dir, notAfterMs))
  if (rotate !== undefined) await inheritIssued(rotate, dir)
  const files = [
    [`  ${made.ca}`, rotate === undefined ? 'for every node and client' : 'both CAs: for every node and client, now'],
    ...('newCa' in made ? [[`  ${String(made.newCa)}`, 'the new CA alone: for the end of the rotation']] : []),
    [`  ${made.caKey}`, 'secret: needed only to issue certificates, so keep it off the nodes'],
    ...(existsSync(made.masterKey)
      ? [[`  ${made.masterKey}`, 'secret: for the meta nodes; keep a copy, because a restore needs it']]
      : []),
  ]
  const next =
    rotate === undefined
      ? `Next, for each node:\n  ${quoted(['holdfast', 'cert', 'issue', 'ROLE', 'NODE', '--dir', dir, '--host', 'ADDRESS'])}`
      : 'Next: holdfast help certificates/rotate-the-ca'
  const text = `created a CA for cluster ${made.cluster}, valid until ${formatTime(notAfterMs)}\n${table([], files)}\n\n${next}`
  const masterKey = existsSync(made.masterKey) ? made.masterKey : null
  print(output, flags, { ...made, masterKey, notAfterMs: notAfterMs - (notAfterMs % 1000) }, text)
}

/** Throws USAGE if a node would get a certificate without hosts by accident. */
async function hostsFor(role: NodeRole, node: string, flags: IssueFlags, output: Output): Promise<readonly string[]> {
  if (flags.host === false) return []
  if (flags.host !== undefined) return flags.host.flatMap((list) => list.split(','))
  // A missing CA or a bad name is the better explanation, and issuing reports both.
  if (!existsSync(authorityFiles(flags.dir).caKey) || !isNodeId(node)) return []
  const last = await lastIssued(flags.dir, role, node, flags.out)
  if (last !== undefined && last.hosts.length > 0) return last.hosts
  const isBlindRenewal = flags.force === true && last === undefined
  // A replicator has the role gateway and no port. Scripts older than --no-host make an admin's certificate without hosts.
  const mayBeClient = role === 'gateway' || (role === 'meta' && output.promptSecret === undefined)
  if (mayBeClient && !isBlindRenewal) return []
  const advice = 'give --host with every name and address of the node, or --no-host for the certificate of a client'
  throw new StoreError(
    'USAGE',
    `the hosts of ${role} node ${node} are not known from an earlier certificate: ${advice}`,
  )
}

function usageOf(role: NodeRole, hosts: readonly string[], { ca, cert, key }: NodeFiles, dir: string): string {
  const asClient = ['--ca', ca, '--cert', cert, '--cert-key', key]
  if (hosts.length === 0) return `Give a client these options:\n  ${quoted(asClient)}`
  const options = [...(role === 'gateway' ? asClient : ['--tls-ca', ca]), '--tls-cert', cert, '--tls-key', key]
  if (role === 'meta') options.push('--master-key-file', authorityFiles(dir).masterKey)
  return `Copy these files to the node, and start it with:\n  ${quoted(options)}`
}

export async function runIssue(role: NodeRole, node: string, flags: IssueFlags, output: Output): Promise<void> {
  const { dir, out, force: replace } = flags
  const validMs = validForMs(flags.days, certificateDaysDefault)
  const hosts = await hostsFor(role, node, flags, output)
  // Certificates store whole seconds. Rounding down could date this one before a revocation that has just happened.
  const notBeforeMs = Math.ceil(Date.now() / 1000) * 1000
  const request = { role, node, hosts, notBeforeMs, notAfterMs: notBeforeMs + validMs }
  const files = await issueNodeFiles(dir, request, { out, replace })
  // The CA may be on a read-only medium.
  await rememberIssued(dir, role, node, files.cert).catch((error: unknown) =>
    warn(output, `${asStoreError(error, 'keep a copy').message}: a renewal will need the same --out, or --host`),
  )
  await sleep(Math.max(0, notBeforeMs - Date.now()) + 1)
  const [issued] = await describeFile(files.cert)
  if (hosts.length === 0 && flags.host !== false) {
    warn(output, 'without --host the certificate serves only a client: nobody can connect to it')
  }
  if (issued.notAfterMs < request.notAfterMs) {
    warn(output, `the certificate ends with its CA, at ${formatTime(issued.notAfterMs)}: rotate the CA before then`)
  }
  const next = usageOf(role, hosts, files, dir)
  print(output, flags, { ...issued, ...files }, `${descriptionText(issued)}\n\n${next}`)
}

async function certificatesIn(directory: string): Promise<string[]> {
  const names = (await readdir(directory).catch(() => [])).filter((name) => /\.(pem|crt)$/.test(name))
  if (names.length > 0) return names.sort().map((name) => join(directory, name))
  throw new StoreError('NOT_FOUND', `no certificate was found in ${quote(directory)}: name a file, or give --dir`)
}

export async function runShow(files: readonly string[], flags: ShowFlags, output: Output): Promise<void> {
  const certificates: Description[] = []
  for (const file of files.length > 0 ? files : await certificatesIn(flags.dir)) {
    certificates.push(...(await describeFile(file)))
  }
  print(output, flags, { certificates }, certificates.map(descriptionText).join('\n\n'))
  for (const one of certificates) warnOfExpiry(output, one)
}
