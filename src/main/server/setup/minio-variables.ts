/** What a start does with the variables of a compose file that was written for MinIO, besides the key and the URLs. */

import type { Environment } from '../../../config/environment.ts'
import {
  minioEncryptionVariable,
  minioKmsVariable,
  minioPasswordVariable,
  minioRootAccessVariable,
  minioUserVariable,
  minioWebhookVariable,
  serverVariables,
} from '../../../config/options/server.ts'
import { parseBoolean } from '../../../config/units.ts'
import { minioOriginsVariable } from '../../../model/objects/origins.ts'

const keyVariables = [minioUserVariable, minioPasswordVariable].flatMap((name) => [name, `${name}_FILE`])

interface Restriction {
  readonly names: RegExp
  /** The value that restricts. Undefined: every value does. */
  readonly when?: boolean
  /** What is open here, and how to close it. */
  readonly advice: string
}

/** Variables that forbid or record something on MinIO. An operator must not believe that they still do. */
const restrictions: readonly Restriction[] = [
  { names: /^MINIO_BROWSER$/, when: false, advice: 'the console is on. Do not publish its port' },
  {
    names: /^MINIO_WORM$/,
    when: true,
    advice: 'objects can be overwritten and deleted. Give buckets object lock: see "holdfast help buckets"',
  },
  {
    names: /^MINIO_(POLICY_(PLUGIN|OPA)|IAM_OPA)_URL$/,
    advice: 'no plugin is asked, so only policies and grants decide. See "holdfast help users"',
  },
  { names: /^MINIO_API_REQUESTS_MAX$/, advice: 'limit requests with "holdfast user limit NAME RATE"' },
  { names: /^MINIO_API_OBJECT_MAX_VERSIONS$/, advice: 'limit versions with "holdfast bucket lifecycle BUCKET FILE"' },
  {
    names: /^MINIO_(STS|BROWSER_SESSION)_DURATION$/,
    advice: 'sessions last as long as Holdfast sets. See "holdfast help users"',
  },
  { names: /^MINIO_AUDIT_\w+_ENABLE/, when: true, advice: 'no audit event is sent there. Collect the logs instead' },
  {
    names: /^MINIO_CONFIG(_ENV_FILE)?$/,
    advice: `the file is not read. Set variables such as ${minioOriginsVariable} directly`,
  },
]

/** MinIO then refuses its root key, so that key may be weak or widely known. */
export function forbidsRootKey(environment: Environment): boolean {
  return parseBoolean(environment[minioRootAccessVariable] ?? '') === false
}

function lostRestrictions(environment: Environment, ignored: readonly string[]): string[] {
  return ignored.flatMap((name) => {
    const value = parseBoolean(environment[name] ?? '')
    const lost = restrictions.find(({ names, when = value }) => names.test(name) && when === value)
    return lost === undefined ? [] : `${name} does not protect this server: ${lost.advice}`
  })
}

export function wantsEncryption(environment: Environment): boolean {
  return parseBoolean(environment[minioEncryptionVariable] ?? '') === true
}

/** The warnings that name each variable without effect. `read` are those that the start has used, or has warned of. */
export function ignoredVariables(environment: Environment, read: readonly string[], readsKey: boolean): string[] {
  const known = [
    ...read,
    ...Object.keys(environment).filter((name) => minioWebhookVariable.test(name)),
    minioOriginsVariable,
    minioKmsVariable,
    `${minioKmsVariable}_FILE`,
    minioRootAccessVariable,
    ...(readsKey ? keyVariables : []),
    ...(wantsEncryption(environment) ? [minioEncryptionVariable] : []),
  ]
  const names = Object.keys(environment).filter(
    (name) => /^MINIO_\w+$/.test(name) && environment[name] && !known.includes(name),
  )
  if (names.length === 0) return []
  return [
    `these variables of MinIO are ignored: ${names.sort().join(', ')}. See "holdfast help minio-applications"`,
    ...lostRestrictions(environment, names),
  ]
}

/** The warning for `--systemd`, whose unit does not inherit the variables of the command. */
export function variablesLeftInShell(environment: Environment): string[] {
  const names = Object.keys(environment).filter(
    (name) => /^MINIO_\w+$/.test(name) && environment[name] && !serverVariables.includes(name),
  )
  if (names.length === 0) return []
  return [`the service does not get ${names.sort().join(', ')}: write them to /etc/holdfast/server.env, and restart it`]
}
