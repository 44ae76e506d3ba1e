/**
 * A client's security settings, and their precedence: options, then the environment, then what is stored with the
 * cluster (docs/operating/configuration.md).
 *
 * Invariant: no message repeats a key or a secret, because the two are easily swapped.
 */

import { enteredSecret, isKeyText, keyTextRule } from '../model/access/rules.ts'
import { StoreError } from '../model/errors.ts'
import { sessionLimits } from '../model/access/identity.ts'
import type { Credentials } from '../model/access/security.ts'
import { checkedWebIdentity, webIdentityOfEnvironment, type WebIdentitySettings } from './credentials/web-identity.ts'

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
  /** A user's access key. Default: HOLDFAST_ACCESS_KEY, HOLDFAST_SECRET_KEY and HOLDFAST_SESSION_TOKEN. */
  readonly credentials?: Credentials | undefined
  /** A node's certificate, in place of an access key. */
  readonly certificate?: ClientCertificate | undefined
  /** A token file, in place of an access key. Default: HOLDFAST_WEB_IDENTITY_TOKEN_FILE and HOLDFAST_ROLE_ARN. */
  readonly webIdentity?: WebIdentitySettings | undefined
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
export const sessionTokenVariable = 'HOLDFAST_SESSION_TOKEN'

function checkedHalf(value: unknown, name: string, otherName: string, clean: (text: string) => string): string {
  const text = typeof value === 'string' ? clean(value) : (value ?? '')
  if (text === '') {
    throw new StoreError('UNAUTHENTICATED', `${name} is missing: an access key needs it together with ${otherName}`)
  }
  if (typeof text === 'string' && isKeyText(text)) return text
  throw new StoreError('UNAUTHENTICATED', `${name} is not valid: it must be ${keyTextRule}`)
}

/** Throws UNAUTHENTICATED, with the name of the half that is missing or malformed. */
export function checkedCredentials(id: unknown, secret: unknown, idName: string, secretName: string): Credentials {
  return {
    accessKeyId: checkedHalf(id, idName, secretName, (text) => text.trim()),
    secretAccessKey: checkedHalf(secret, secretName, idName, enteredSecret),
  }
}

/** Throws UNAUTHENTICATED. An empty token counts as none. */
export function withToken(key: Credentials, token: unknown, name: string): Credentials {
  const text = typeof token === 'string' ? token.trim() : (token ?? '')
  if (text === '') return key
  const { tokenLengthMax: max } = sessionLimits
  if (typeof text === 'string' && text.length <= max && /^[\w-]+$/.test(text)) return { ...key, sessionToken: text }
  throw new StoreError('UNAUTHENTICATED', `${name} is not valid: it must be up to ${max} letters, digits, "-" and "_"`)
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
  const { accessKeyId, secretAccessKey, sessionToken } = { ...credentials }
  const { cert, key } = { ...certificate }
  const names = ['credentials.accessKeyId', 'credentials.secretAccessKey'] as const
  return {
    ...(ca === undefined ? {} : { ca: checkedSource(ca, 'ca') }),
    ...(credentials === undefined
      ? {}
      : {
          credentials: withToken(
            checkedCredentials(accessKeyId, secretAccessKey, ...names),
            sessionToken,
            'credentials.sessionToken',
          ),
        }),
    ...(certificate === undefined
      ? {}
      : { certificate: { cert: checkedSource(cert, 'certificate.cert'), key: checkedSource(key, 'certificate.key') } }),
  }
}

/** Undefined if none of the variables is set. Throws UNAUTHENTICATED. */
export function credentialsOfEnvironment(environment: Variables): Credentials | undefined {
  const {
    [accessKeyVariable]: id = '',
    [secretKeyVariable]: secret = '',
    [sessionTokenVariable]: token = '',
  } = environment
  if (id === '' && secret === '' && token === '') return undefined
  return withToken(checkedCredentials(id, secret, accessKeyVariable, secretKeyVariable), token, sessionTokenVariable)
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
  const isIdentified = given.credentials !== undefined || given.certificate !== undefined
  if (options.webIdentity !== undefined) {
    if (!isIdentified) return { ca, webIdentity: checkedWebIdentity(options.webIdentity) }
    throw new StoreError('USAGE', 'webIdentity replaces credentials and certificate: give only one of them')
  }
  if (isIdentified) return { ...given, ca }
  const credentials = credentialsOfEnvironment(environment)
  if (credentials !== undefined) return { ca, credentials }
  const webIdentity = webIdentityOfEnvironment(environment)
  return webIdentity === undefined ? { ...stored?.identity(), ca } : { ca, webIdentity }
}

export function usesTls({ ca, credentials, certificate, webIdentity }: SecuritySettings): boolean {
  return (ca ?? credentials ?? certificate ?? webIdentity) !== undefined
}
