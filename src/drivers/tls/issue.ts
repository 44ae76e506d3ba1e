/**
 * Creates a cluster's CA and issues node certificates, with P-256 keys.
 *
 * Invariant: a revocation rejects the certificates that were issued before it. That time is a certificate's start, unless
 * it names another.
 */

import { createHash, createPrivateKey, KeyObject, randomBytes, webcrypto, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { domainToASCII } from 'node:url'
import type * as X509 from '@peculiar/x509'
import { withoutBrackets } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import type { CertificateRole } from '../../model/access/security.ts'
import { identityUri, isClusterName, uriPrefixes, urisOf, uriValue, type Validity, validityOf } from './identity.ts'

/** PEM texts. */
export interface CertificateAndKey {
  readonly cert: string
  readonly key: string
}

export interface CertificateRequest extends Partial<Validity> {
  readonly role: CertificateRole
  readonly node: string
  /** The DNS names and IP addresses at which others reach the node. */
  readonly hosts: readonly string[]
  /** Default: the cluster that the CA names. */
  readonly cluster?: string | undefined
  /** For a certificate that starts before its time of issue. */
  readonly issuedMs?: number
}

export const dayMs = 86_400_000
export const authorityDaysDefault = 3650
export const certificateDaysDefault = 365
/** Valid by any clock. RFC 5280 defines this end as no expiry. */
export const alwaysValid: Validity = { notBeforeMs: 0, notAfterMs: Date.UTC(9999, 11, 31, 23, 59, 59) }
const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const

/** The library takes longer to load than most commands take to run. It needs the Reflect polyfill first. */
async function loadLibrary(): Promise<typeof X509> {
  await import('@abraham/reflection')
  return import('@peculiar/x509')
}

async function generateKeys(): Promise<webcrypto.CryptoKeyPair & { readonly pem: string }> {
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify'])
  return { ...keys, pem: KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }).toString() }
}

function checkName(kind: string, name: string, isValid: boolean): void {
  if (isValid) return
  throw new StoreError('USAGE', `${quote(name)} is not a ${kind} name: use at most 63 of a-z, 0-9, ".", "_" and "-"`)
}

function alternativeNameOf(host: string): X509.JsonGeneralName | undefined {
  const address = withoutBrackets(host)
  if (isIP(address) === 4) return { type: 'ip', value: address }
  // The URL parser rewrites an embedded IPv4 address, which the library would encode wrongly.
  if (isIP(address) === 6 && !address.includes('%')) {
    return { type: 'ip', value: new URL(`http://[${address}]`).hostname.slice(1, -1) }
  }
  const name = /^[\p{L}\p{M}\p{N}*._-]+$/u.test(host) ? domainToASCII(host) : ''
  if (name.length <= 253 && isIP(name) === 0 && /^(\*\.)?[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name)) {
    return { type: 'dns', value: name }
  }
  return undefined
}

export function isCertificateHost(host: string): boolean {
  return alternativeNameOf(host) !== undefined
}

function alternativeName(host: string): X509.JsonGeneralName {
  const name = alternativeNameOf(host)
  if (name !== undefined) return name
  throw new StoreError('USAGE', `${quote(host)} is not a host name or an IP address: give it without a port`)
}

/** SHA-256 of the certificate in DER, in hex digits. */
export function hashOfCertificate(certificate: X509Certificate): string {
  return createHash('sha256').update(certificate.raw).digest('hex')
}

/** The cluster that a CA of `createAuthority` names. */
export function clusterOfAuthority(authority: X509Certificate): string | undefined {
  return urisOf(authority)
    .map((uri) => /^spiffe:\/\/([^/]+)$/.exec(uri)?.[1] ?? '')
    .find(isClusterName)
}

/** A self-signed CA that names `cluster`. Throws USAGE. */
export async function createAuthority(cluster: string, validity: Partial<Validity> = {}): Promise<CertificateAndKey> {
  checkName('cluster', cluster, isNodeId(cluster))
  const x509 = await loadLibrary()
  const keys = await generateKeys()
  const { notBeforeMs = Date.now() - dayMs, notAfterMs = Date.now() + authorityDaysDefault * dayMs } = validity
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    // The suffix tells the two CAs of a rotation apart.
    name: [{ O: [cluster] }, { CN: [`Holdfast CA ${randomBytes(4).toString('hex')}`] }],
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(notAfterMs),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      new x509.SubjectAlternativeNameExtension([{ type: 'url', value: `spiffe://${cluster}` }]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return { cert: `${certificate.toString('pem')}\n`, key: keys.pem }
}

/** Throws USAGE for a CA that this file cannot issue with. */
export function issuerOf(
  authority: CertificateAndKey,
  named?: string,
): { readonly issuer: X509Certificate; readonly issuerKey: KeyObject; readonly cluster: string } {
  const issuer = new X509Certificate(authority.cert)
  const cluster = named ?? clusterOfAuthority(issuer)
  const issuerKey = createPrivateKey(authority.key)
  if (cluster === undefined || issuerKey.asymmetricKeyDetails?.namedCurve !== 'prime256v1') {
    throw new StoreError('USAGE', 'this CA was not made by "holdfast cert init": issue with the tools of that CA')
  }
  return { issuer, issuerKey, cluster }
}

/**
 * A certificate with the CA's name and key that is always valid, so either of the two verifies the same node
 * certificates. It contains the original, whose hash is in the join tokens. Throws USAGE.
 */
export async function renewAuthority(authority: CertificateAndKey): Promise<string> {
  const { issuer, issuerKey, cluster } = issuerOf(authority)
  const x509 = await loadLibrary()
  const { subjectName, publicKey, extensions } = new x509.X509Certificate(authority.cert)
  const names = new x509.SubjectAlternativeNameExtension([
    { type: 'url', value: `spiffe://${cluster}` },
    { type: 'url', value: `${uriPrefixes.renews}${issuer.raw.toString('base64url')}` },
  ])
  const certificate = await x509.X509CertificateGenerator.create({
    subject: subjectName,
    issuer: subjectName,
    notBefore: new Date(alwaysValid.notBeforeMs),
    notAfter: new Date(alwaysValid.notAfterMs),
    signingAlgorithm: algorithm,
    publicKey,
    signingKey: await signingKeyOf(issuerKey),
    extensions: extensions.map((one) => (one.type === names.type ? names : one)),
  })
  return `${certificate.toString('pem')}\n`
}

/** The hash of the CA that `certificate` renews. Undefined unless that CA has signed it. */
export function hashOfRenewed(certificate: X509Certificate): string | undefined {
  const encoded = uriValue(certificate, 'renews')
  if (encoded === undefined || !certificate.ca) return undefined
  try {
    const original = new X509Certificate(Buffer.from(encoded, 'base64url'))
    return certificate.verify(original.publicKey) ? hashOfCertificate(original) : undefined
  } catch {
    return undefined
  }
}

function signingKeyOf(key: KeyObject): Promise<webcrypto.CryptoKey> {
  return webcrypto.subtle.importKey('pkcs8', key.export({ type: 'pkcs8', format: 'der' }), algorithm, false, ['sign'])
}

/** Like `certifyKey`, with a new key. */
export async function issueCertificate(
  authority: CertificateAndKey,
  request: CertificateRequest,
): Promise<CertificateAndKey> {
  const keys = await generateKeys()
  const publicKey = KeyObject.from(keys.publicKey).export({ type: 'spki', format: 'der' })
  return { cert: await certifyKey(authority, { ...request, publicKey }), key: keys.pem }
}

/**
 * A certificate for servers and clients, in PEM. `publicKey` is a P-256 SubjectPublicKeyInfo in DER. The certificate
 * ends no later than its CA. Throws USAGE.
 */
export async function certifyKey(
  authority: CertificateAndKey,
  request: CertificateRequest & { readonly publicKey: Uint8Array },
): Promise<string> {
  const { issuer, issuerKey, cluster } = issuerOf(authority, request.cluster)
  const { role, node, notBeforeMs = Date.now(), notAfterMs = notBeforeMs + certificateDaysDefault * dayMs } = request
  checkName('node', node, isNodeId(node))
  const names = [...new Set(request.hosts)].map(alternativeName)
  const { issuedMs = notBeforeMs } = request
  if (issuedMs > notBeforeMs) names.push({ type: 'url', value: `${uriPrefixes.issued}${issuedMs}` })
  const x509 = await loadLibrary()
  const publicKey = await webcrypto.subtle.importKey('spki', Buffer.from(request.publicKey), algorithm, true, [
    'verify',
  ])
  const parent = new x509.X509Certificate(authority.cert)
  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ O: [cluster] }, { OU: [role] }, { CN: [`${role}:${node}`.slice(0, 64)] }],
    issuer: parent.subjectName,
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(Math.min(notAfterMs, validityOf(issuer).notAfterMs)),
    signingAlgorithm: algorithm,
    publicKey,
    signingKey: await signingKeyOf(issuerKey),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
      new x509.SubjectAlternativeNameExtension([{ type: 'url', value: identityUri(cluster, role, node) }, ...names]),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(parent.publicKey),
    ],
  })
  return `${certificate.toString('pem')}\n`
}
