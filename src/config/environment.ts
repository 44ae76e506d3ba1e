/** Names of the HOLDFAST_* environment variables, and warnings for unknown ones. */

import { closest } from '../base/suggest.ts'
import { quote } from '../model/names.ts'
import { accessKeyVariable, caVariable, secretKeyVariable, sessionTokenVariable } from './client-security.ts'
import { metaOptions, storageOptions } from './options.ts'
import { serverOptions, serverVariables } from './options/server.ts'
import { masterKeyVariable } from './secrets.ts'
import { roleVariable, tokenFileVariable } from './credentials/web-identity.ts'

export type Environment = Readonly<Record<string, string | undefined>>

const prefix = 'HOLDFAST_'
/** The URL of the S3 gateway, for presigned links. */
export const s3EndpointVariable = 'HOLDFAST_S3_ENDPOINT'
export const serverSearchVariable = 'HOLDFAST_SERVER_SEARCH'
/** The cores that `holdfast server` plans for, in place of those that it finds. */
export const coresVariable = 'HOLDFAST_CORES'
/** bin/holdfast-launch sets it to the pid of the server. */
export const launchedVariable = 'HOLDFAST_LAUNCHED'
/** The signing secret for `holdfast webhook add`. */
export const webhookSecretVariable = 'HOLDFAST_WEBHOOK_SECRET'
/** The directory of the Unix sockets between the processes of one machine, or `off`. */
export const socketDirectoryVariable = 'HOLDFAST_SOCKET_DIR'
/** For the ageing test: `on` keeps the Raft log short, and lets pruning delete the archive's unused files after seconds. */
export const smallLimitsVariable = 'HOLDFAST_SMALL_LIMITS'
/** Variables that are not node options. */
const otherVariables = [
  'HOLDFAST_LANE',
  'HOLDFAST_PROFILE',
  serverSearchVariable,
  coresVariable,
  launchedVariable,
  socketDirectoryVariable,
  caVariable,
  accessKeyVariable,
  secretKeyVariable,
  sessionTokenVariable,
  tokenFileVariable,
  roleVariable,
  masterKeyVariable,
  s3EndpointVariable,
  webhookSecretVariable,
  ...serverVariables,
]
/** The tests and benchmarks read these, and the processes that they start inherit them. */
const developerVariables = ['HOLDFAST_SEED', 'HOLDFAST_BENCH_DIR', 'HOLDFAST_SMALL_LEVELDB', smallLimitsVariable]

/** `gc-grace` becomes `HOLDFAST_GC_GRACE`. */
export function environmentName(option: string): string {
  return prefix + option.toUpperCase().replaceAll('-', '_')
}

/** Kubernetes sets such variables in every pod when a service's name starts with "holdfast". */
export function isServiceLink(name: string, value: string): boolean {
  return /_SERVICE_(HOST|PORT)(_|$)|_PORT_\d+_(TCP|UDP)/.test(name) || (name.endsWith('_PORT') && value.includes('://'))
}

/** One warning for each unknown or wrongly cased variable, with the closest known name. */
export function unknownVariableWarnings(environment: Environment): string[] {
  const options = [...metaOptions, ...storageOptions, ...serverOptions]
  const known = [...options.map(({ name }) => environmentName(name)), ...otherVariables]
  const suffixes = known.map((name) => name.slice(prefix.length))
  return Object.keys(environment)
    .filter((name) => name.toUpperCase().startsWith(prefix) && !known.includes(name))
    .filter((name) => !developerVariables.includes(name) && !isServiceLink(name, environment[name] ?? ''))
    .sort()
    .map((name) => {
      const near = closest(name.slice(prefix.length).toUpperCase(), suffixes)
      const hint = near === undefined ? 'see "holdfast help configuration"' : `did you mean ${prefix}${near}?`
      return `unknown environment variable ${quote(name)} is ignored: ${hint}`
    })
}
