/**
 * Loads and checks the CAs, the certificate and the key of a node or a client.
 *
 * The TLS handshake decides whom to trust. These checks report a faulty set on the machine that has it, with the
 * reason, before a peer rejects it with a bare TLS alert.
 */

import type { X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import type { CertificateValidity } from '../../model/access/certificate-expiry.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { type NodeIdentity, type NodeRole, nodeRoleOf } from '../../model/access/security.ts'
import { hostsOf, identityOf, identityUri, namesHost, urisOf, validityOf, validityProblem } from './identity.ts'
import { type Pem, parseCertificates, parsePrivateKey, readPem, refused } from './pem.ts'
import { handshakeProblem } from './trial-handshake.ts'
import type { TlsMaterial } from './types.ts'

/** Each is a path or PEM text. */
export interface MaterialSources {
  /** Undefined: the system's CAs. */
  readonly ca?: string | undefined
  readonly cert?: string | undefined
  readonly key?: string | undefined
}

export interface ExpectedNode {
  readonly role: NodeRole
  readonly node: string
  /** A witness may have a certificate with the role `witness` too. */
  readonly isWitness?: boolean
  /** If given, the certificate must name each of these hosts, and in any case at least one host. */
  readonly hosts?: readonly string[]
}

export interface MaterialChecks {
  /** Set for a node. The certificate must name this node, and must also be usable by a server. */
  readonly node?: ExpectedNode | undefined
  readonly nowMs?: number | undefined
}

export interface MaterialTexts {
  readonly ca: Pem | undefined
  readonly own: { readonly cert: Pem; readonly key: Pem } | undefined
}

export interface CheckedMaterial extends TlsMaterial {
  /** The earliest expiry of the own certificate and the CAs above it. Undefined without a certificate. */
  readonly expiresMs: number | undefined
  /** Of the own certificate and the CAs above it. Without a certificate, of the trusted CA that lasts longest. */
  readonly validities: readonly CertificateValidity[]
}

const chainLengthMax = 8
const usageIds = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const

/** A distinguished name on one line. */
export function nameOf(name: string | undefined): string {
  return (name ?? '').replaceAll('\n', ', ')
}

function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

function checkIdentity(cert: Pem, leaf: X509Certificate, expected: MaterialChecks['node']): NodeIdentity {
  const identity = identityOf(leaf)
  if (identity === undefined) {
    const uris = urisOf(leaf)
    const found = uris.length === 0 ? 'has no URI SAN' : `has the URI SAN ${quote(uris.join(' '))}`
    const wanted = expected ? identityUri('CLUSTER', expected.role, expected.node) : 'spiffe://CLUSTER/ROLE/NODE'
    throw refused(cert, `${found}: it needs exactly one of the form ${wanted}`)
  }
  const role = expected?.isWitness === true ? nodeRoleOf(identity.role) : identity.role
  if (expected !== undefined && (role !== expected.role || identity.node !== expected.node)) {
    const names = `is for ${identity.role} node ${identity.node}, but this is ${expected.role} node ${expected.node}`
    throw refused(cert, `${names}: give this node its own certificate`)
  }
  return identity
}

function checkHosts(cert: Pem, leaf: X509Certificate, { role, node, hosts }: ExpectedNode): void {
  if (hosts === undefined) return
  const missing = hosts.filter((host) => !namesHost(leaf, host))
  if (missing.length === 0 && hostsOf(leaf).length > 0) return
  const problem = missing.length === 0 ? 'names no host' : `does not name ${missing.join(' and ')}`
  const wanted = hosts.length === 0 ? 'ADDRESS' : [...new Set([...hostsOf(leaf), ...hosts])].join(' ')
  const advice = `run "holdfast cert issue ${role} ${node} --host ${wanted} --force". With holdfast server, give that host as --advertise instead`
  throw refused(cert, `${problem}, so connections to this node would fail: ${advice}`)
}

function checkUsages(cert: Pem, leaf: X509Certificate, isServer: boolean): void {
  // Despite its name this is the extended key usage. A certificate without that extension allows every use.
  const allowed = leaf.keyUsage as readonly string[] | undefined
  const needed = isServer ? (['serverAuth', 'clientAuth'] as const) : (['clientAuth'] as const)
  const missing = needed.filter((usage) => allowed?.includes(usageIds[usage]) === false)
  if (missing.length === 0) return
  throw refused(cert, `lacks the extended key usage ${missing.join(' and ')}: issue it with ${needed.join(' and ')}`)
}

/** The CAs above the first certificate, up to a trusted root. Throws UNAUTHENTICATED. */
function issuersOf(cert: Pem, ca: Pem, nowMs: number): X509Certificate[] {
  const [leaf, ...intermediates] = parseCertificates(cert)
  const trusted = parseCertificates(ca)
  const isValid = (one: X509Certificate): boolean => validityProblem(validityOf(one), nowMs) === undefined
  // A CA that was renewed with the same key may be listed twice.
  const candidates = [...trusted, ...intermediates].sort((a, b) => Number(isValid(b)) - Number(isValid(a)))
  const issuers: X509Certificate[] = []
  for (let last = leaf; issuers.length < chainLengthMax;) {
    const issuer = candidates.find((one) => one.ca && isSignedBy(last, one))
    if (issuer === undefined || issuers.includes(issuer)) break
    issuers.push(issuer)
    if (trusted.includes(issuer) && isSignedBy(issuer, issuer)) return issuers
    last = issuer
  }
  const top = issuers.at(-1) ?? leaf
  const advice = trusted.includes(top)
    ? 'add that root CA to the CA file'
    : 'use the CA that issued it, and append any intermediate CA to the certificate'
  const problem = `is not signed by a root CA in ${ca.name}: its chain leads to ${quote(nameOf(top.issuer))}`
  throw new StoreError('UNAUTHENTICATED', `${cert.name} ${problem}: ${advice}`)
}

function checkValidity(name: string, certificate: X509Certificate, nowMs: number): void {
  const problem = validityProblem(validityOf(certificate), nowMs)
  if (problem !== undefined) throw new StoreError('UNAUTHENTICATED', `${name} ${problem}`)
}

function authorityValidity(authority: X509Certificate): CertificateValidity {
  return { use: 'ca', ...validityOf(authority) }
}

/** One valid CA is enough: the old CA of a rotation may expire while it is still listed. */
function checkAuthorities(ca: Pem, nowMs: number): string {
  const trusted = parseCertificates(ca)
  const problems = trusted.map((one) => validityProblem(validityOf(one), nowMs))
  if (!problems.includes(undefined)) throw new StoreError('TLS_FAILED', `${ca.name} ${problems[0]}`)
  return trusted.join('')
}

/** Rejects with USAGE for an unusable text, and UNAUTHENTICATED or TLS_FAILED for what is untrusted or out of date. */
export async function checkMaterial(
  texts: MaterialTexts,
  { node, nowMs = Date.now() }: MaterialChecks,
): Promise<CheckedMaterial> {
  const ca = texts.ca && checkAuthorities(texts.ca, nowMs)
  if (texts.own === undefined) {
    const trusted = texts.ca === undefined ? [] : parseCertificates(texts.ca).map(authorityValidity)
    const validities = trusted.sort((a, b) => b.notAfterMs - a.notAfterMs).slice(0, 1)
    return { ca, own: undefined, expiresMs: undefined, validities }
  }
  const { cert } = texts.own
  const certificates = parseCertificates(cert)
  const [leaf] = certificates
  const privateKey = parsePrivateKey(texts.own.key)
  if (!leaf.checkPrivateKey(privateKey)) throw refused(texts.own.key, `does not match ${cert.name}`)
  const identity = checkIdentity(cert, leaf, node)
  if (node !== undefined) checkHosts(cert, leaf, node)
  checkUsages(cert, leaf, node !== undefined)
  checkValidity(cert.name, leaf, nowMs)
  const issuers = texts.ca === undefined ? [] : issuersOf(cert, texts.ca, nowMs)
  for (const issuer of issuers) checkValidity(`the CA ${quote(nameOf(issuer.subject))} of ${cert.name}`, issuer, nowMs)
  const chain = certificates.join('')
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
  try {
    createSecureContext({ cert: chain, key, ca })
  } catch (error) {
    throw refused(cert, `cannot be used for TLS: ${(error as Error).message}`, error)
  }
  const expiresMs = Math.min(...[leaf, ...issuers].map((one) => validityOf(one).notAfterMs))
  const validities = [{ use: 'cluster', ...validityOf(leaf) } as const, ...issuers.map(authorityValidity)]
  const material = { ca, own: { chain, key, identity }, expiresMs, validities }
  const problem = node && (await handshakeProblem(material))
  if (problem === undefined) return material
  const advice =
    problem === 'INVALID_PURPOSE'
      ? ': it needs the key usage digitalSignature, and its CAs must allow serverAuth and clientAuth'
      : ''
  throw refused(cert, `is rejected in a TLS handshake (${problem})${advice}`)
}

/** Throws USAGE. */
export async function readMaterial({ ca, cert, key }: MaterialSources): Promise<MaterialTexts> {
  if ((cert === undefined) !== (key === undefined)) {
    throw new StoreError('USAGE', 'a certificate and its key belong together: give both or neither')
  }
  return {
    ca: ca === undefined ? undefined : await readPem('CA', ca),
    own:
      cert === undefined || key === undefined
        ? undefined
        : { cert: await readPem('certificate', cert), key: await readPem('key', key) },
  }
}

/** Reads and checks. Rejects as `checkMaterial` does. */
export async function loadMaterial(sources: MaterialSources, checks: MaterialChecks = {}): Promise<CheckedMaterial> {
  return checkMaterial(await readMaterial(sources), checks)
}
