/**
 * A client's security settings, and their precedence: options, then the environment, then what is stored with the
 * cluster (docs/operating/configuration.md).
 *
 * Invariant: no message repeats a key or a secret, because the two are easily swapped.
 */

import { StoreError } from '../model/errors.ts'
import type { Credentials } from '../model/access/security.ts'

export interface ClientCertificate {
  /** A path or PEM text. */
  readonly cert: string
  /** A path or PEM text. */
  readonly key: string
}

/** A client with any of these speaks only TLS. */
export interface SecuritySettings {
  /** The CA that signed the nodes' certificates, as a path or PEM text. Default: HOLDFAST_CA. */
  readonly ca?: string | undefined
  /** A user's access key. Default: HOLDFAST_ACCESS_KEY and HOLDFAST_SECRET_KEY. */
  readonly credentials?: Credentials | undefined
  /** A node's certificate, in place of an access key. */
  readonly certificate?: ClientCertificate | undefined
}

/** The settings of a profile or of the directory of `holdfast up`. */
export interface StoredSecurity {
  readonly ca?: string | undefined
  /** Called only if nothing else identifies the caller, who may have no right to read the stored key. */
  identity(): Omit<SecuritySettings, 'ca'>
}

export interface SecurityFlags {
  readonly ca?: string | undefined
  readonly cert?: string | undefined
  readonly certKey?: string | undefined
}

type Variables = Readonly<Record<string, string | undefined>>

export const caVariable = 'HOLDFAST_CA'
export const accessKeyVariable = 'HOLDFAST_ACCESS_KEY'
export const secretKeyVariable = 'HOLDFAST_SECRET_KEY'

/** What gRPC metadata can carry. The cluster checks the exact form. */
const keyPattern = /^[!-~]{1,256}$/

function checkedHalf(value: unknown, name: string, otherName: string): string {
  const text = typeof value === 'string' ? value.trim() : (value ?? '')
  if (text === '') {
    throw new StoreError('UNAUTHENTICATED', `${name} is missing: an access key needs it together with ${otherName}`)
  }
  if (typeof text === 'string' && keyPattern.test(text)) return text
  throw new StoreError('UNAUTHENTICATED', `${name} is not valid: it must be up to 256 ASCII characters without spaces`)
}

/** Throws UNAUTHENTICATED, with the name of the half that is missing or malformed. */
export function checkedCredentials(id: unknown, secret: unknown, idName: string, secretName: string): Credentials {
  return { accessKeyId: checkedHalf(id, idName, secretName), secretAccessKey: checkedHalf(secret, secretName, idName) }
}

/** An empty value is what an unset shell variable gives. Ignoring it could mean plain text or another identity. */
function checkedSource(value: unknown, name: string): string {
  if (typeof value === 'string' && value !== '') return value
  throw new StoreError('USAGE', `${name} is missing or empty: give the path of a PEM file`)
}

/** Throws USAGE. */
export function securityOfFlags({ ca, cert, certKey }: SecurityFlags): SecuritySettings {
  const hasCertificate = cert !== undefined || certKey !== undefined
  return {
    ...(ca === undefined ? {} : { ca: checkedSource(ca, '--ca') }),
    ...(hasCertificate
      ? { certificate: { cert: checkedSource(cert, '--cert'), key: checkedSource(certKey, '--cert-key') } }
      : {}),
  }
}

/** Checks settings from a program or a file. Throws USAGE or UNAUTHENTICATED. */
export function checkedSecurity({ ca, credentials, certificate }: SecuritySettings): SecuritySettings {
  // JavaScript callers may pass null.
  const { accessKeyId, secretAccessKey } = { ...credentials }
  const { cert, key } = { ...certificate }
  const names = ['credentials.accessKeyId', 'credentials.secretAccessKey'] as const
  return {
    ...(ca === undefined ? {} : { ca: checkedSource(ca, 'ca') }),
    ...(credentials === undefined ? {} : { credentials: checkedCredentials(accessKeyId, secretAccessKey, ...names) }),
    ...(certificate === undefined
      ? {}
      : { certificate: { cert: checkedSource(cert, 'certificate.cert'), key: checkedSource(key, 'certificate.key') } }),
  }
}

/** Undefined if neither variable is set. Throws UNAUTHENTICATED. */
export function credentialsOfEnvironment(environment: Variables): Credentials | undefined {
  const { [accessKeyVariable]: id = '', [secretKeyVariable]: secret = '' } = environment
  if (id === '' && secret === '') return undefined
  return checkedCredentials(id, secret, accessKeyVariable, secretKeyVariable)
}

export function caOfEnvironment(environment: Variables): string | undefined {
  return environment[caVariable] === '' ? undefined : environment[caVariable]
}

/** The CA and the identity are chosen separately. A key and a certificate from different sources are never mixed. */
export function chooseSecurity(
  options: SecuritySettings,
  environment: Variables,
  stored: StoredSecurity | undefined,
): SecuritySettings {
  const given = checkedSecurity(options)
  const ca = given.ca ?? caOfEnvironment(environment) ?? stored?.ca
  if (given.credentials !== undefined || given.certificate !== undefined) return { ...given, ca }
  const credentials = credentialsOfEnvironment(environment)
  return credentials === undefined ? { ...stored?.identity(), ca } : { ca, credentials }
}

export function usesTls({ ca, credentials, certificate }: SecuritySettings): boolean {
  return ca !== undefined || credentials !== undefined || certificate !== undefined
}
