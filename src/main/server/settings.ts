/** Checks the options of `holdfast server`, and completes them with those of earlier starts. */

import { isIPv6 } from 'node:net'
import { join, resolve } from 'node:path'
import { savedServerOptions } from '../../config/options/server.ts'
import { choiceOf, type ConfigValues, invalidValue, listOf, numberOf, switchOf, textOf } from '../../config/values.ts'
import type { WebCertificate } from '../../drivers/http/http-web.ts'
import { defaultPorts, isAddress, withDefaultPort, withoutBrackets } from '../../model/address.ts'
import { enrollmentLimits } from '../../model/enrollment/machines.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { gatewayWorkersMax } from '../../model/gateways/gateways.ts'
import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import { type OidcSettings, oidcSettings } from '../commands/console-oidc.ts'
import type { ServerState } from '../../server/start/state-file.ts'
import { checkedUrl } from '../../core/endpoint/checks.ts'
import type { PublicUrls } from '../../model/endpoint/setting.ts'

export interface ServerSettings {
  /** Absolute, like all paths here. */
  readonly dir: string
  readonly start: 'init' | 'join' | 'restore' | undefined
  /** `host:port` of a machine of the cluster. */
  readonly join: string | undefined
  readonly tokenFile: string | undefined
  readonly masterKeyFile: string | undefined
  readonly certificateMs: number
  readonly acceptsEmpty: boolean
  readonly disks: readonly string[]
  readonly single: boolean
  /** Undefined: the server chooses. */
  readonly gatewayWorkers: number | undefined
  readonly storageProcesses: number | undefined
  /** Hosts have no brackets. Undefined, here and below: the option was not given. */
  readonly listen: string | undefined
  readonly advertise: string | undefined
  readonly port: number | undefined
  readonly name: string | undefined
  readonly zone: string | undefined
  readonly s3Port: number | undefined
  readonly oidc?: OidcSettings | undefined
  readonly s3Tls: boolean
  readonly s3Names: readonly string[]
  readonly urls: PublicUrls
  readonly metricsTokenFile: string | undefined
  readonly s3Config: string | undefined
  /** Paths. */
  readonly certificate: WebCertificate | undefined
  readonly applyFile: string | undefined
  readonly backupMs: number
  /** What to save for the next start. */
  readonly saved: ServerState['options']
}

const pathOptions = new Set([
  'disk',
  'tls-cert',
  'tls-key',
  'oidc-client-secret-file',
  'oidc-ca',
  'metrics-token-file',
  's3-config',
  'apply',
])

export function optional<T>(
  values: ConfigValues,
  name: string,
  read: (values: ConfigValues, name: string) => T,
): T | undefined {
  return values.byName[name] === undefined ? undefined : read(values, name)
}

function hostOf(values: ConfigValues, name: string): string {
  const text = textOf(values, name)
  const host = withoutBrackets(text).toLowerCase()
  if (isIPv6(host) || (isAddress(`${host}:1`) && !/^\d+$/.test(host))) return host
  throw invalidValue(values, name, `${quote(text)} is not a host name or an IP address: ports are set with --port`)
}

function nameOf(values: ConfigValues, name: string): string {
  const text = textOf(values, name).toLowerCase()
  if (isNodeId(text)) return text
  throw invalidValue(values, name, `${quote(text)} is not a ${name} name: use at most 63 of a-z, 0-9, ".", "_" and "-"`)
}

function urlsOf(values: ConfigValues): PublicUrls {
  const urlOf = (name: string, service: Parameters<typeof checkedUrl>[1]): string => {
    const text = optional(values, name, textOf) ?? 'none'
    try {
      return text === 'none' ? '' : checkedUrl(text, service)
    } catch (error) {
      throw invalidValue(values, name, asStoreError(error, 'check it').message)
    }
  }
  const [url, consoleUrl] = [urlOf('public-url', 'S3'), urlOf('console-url', 'the console')]
  if (url === '' || url !== consoleUrl) return { url, consoleUrl }
  throw invalidValue(values, 'console-url', 'the console needs another name or port than S3')
}

function joinOf(values: ConfigValues, name: string): string {
  const address = withDefaultPort(textOf(values, name), defaultPorts.meta)
  if (isAddress(address)) return address
  throw invalidValue(values, name, `${quote(textOf(values, name))} is not HOST or HOST:PORT`)
}

/** Undefined for `auto`. Throws USAGE. */
export function processCountOf(values: ConfigValues, name: string, max: number): number | undefined {
  const text = textOf(values, name)
  if (text === 'auto') return undefined
  if (/^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= max) return Number(text)
  throw invalidValue(values, name, `${quote(text)} is not "auto" or a whole number from 1 to ${max}`)
}

function storageCountOf(values: ConfigValues, name: string, max: number): number | undefined {
  const count = processCountOf(values, name, max)
  if ((count ?? 1) === 1 || !switchOf(values, 'single')) return count
  const advice = `give --${name} auto, or turn --single off with HOLDFAST_SINGLE=off`
  throw new StoreError('USAGE', `--single runs its nodes in one process, so --${name} cannot be ${count}: ${advice}`)
}

function startOf(values: ConfigValues): ServerSettings['start'] {
  const given = (['init', 'join', 'restore'] as const).filter((name) =>
    name === 'join' ? values.byName[name] !== undefined : switchOf(values, name),
  )
  if (given.length <= 1) return given[0]
  throw new StoreError(
    'USAGE',
    `${given.map((name) => values.places[name]).join(' and ')} exclude each other: give one`,
  )
}

/** Throws USAGE for a flag of a restore that this command does not make. */
export function checkRestoreFlags(values: ConfigValues): void {
  const refuse = (names: readonly string[], problem: string): void => {
    const [place] = names.flatMap((name) => values.places[name] ?? [])
    if (place !== undefined) throw new StoreError('USAGE', `${place} ${problem}`)
  }
  if (!switchOf(values, 'restore')) refuse(['backup', 'replay', 'from'], 'needs --restore')
  if (values.places['from'] === undefined)
    refuse(['point', 'refill', 'aws-profile', 'remote-ca'], 'needs --restore --from')
  else refuse(['backup', 'replay'], 'and --from exclude each other: give one')
}

/** The data directory, which holds the saved options. */
export function directoryOf(values: ConfigValues): string {
  return resolve(textOf(values, 'data'))
}

const placeOptions: readonly string[] = ['disk', 'machine', 'listen', 'advertise', 'port']

/**
 * A command with --init or --join is complete, so leaving an option out of it resets that option. But a --join only says
 * where the cluster is now if it has no other option, or has no token and only options for the machine's place.
 */
function resets(given: ConfigValues, hasToken: boolean, name: string): boolean {
  const start = startOf(given)
  if (name === 'disk' || (start !== 'init' && start !== 'join')) return false
  const isGiven = (one: string): boolean => given.places[one] !== undefined
  const hasOthers = savedServerOptions.some((one) => isGiven(one.name) && !placeOptions.includes(one.name))
  const repeatsJoin = (hasToken || isGiven('token-file')) && savedServerOptions.some((one) => isGiven(one.name))
  if (start === 'init' || repeatsJoin || hasOthers) return true
  const hostOptions = ['listen', 'advertise']
  return hostOptions.includes(name) && hostOptions.some(isGiven)
}

function withSaved(
  given: ConfigValues,
  before: ServerState['options'],
  hasToken: boolean,
): [ConfigValues, ServerState['options']] {
  const saved: Record<string, string | number | readonly string[]> = {}
  for (const { name } of savedServerOptions) {
    const kept = resets(given, hasToken, name) ? undefined : before[name]
    const value = given.places[name] === undefined ? kept : given.byName[name]
    if (value === undefined) continue
    if (!pathOptions.has(name)) saved[name] = value
    else saved[name] = typeof value === 'object' ? value.map((path) => resolve(path)) : resolve(String(value))
  }
  return [{ ...given, byName: { ...given.byName, ...saved } }, saved]
}

/** `hasToken`: the environment holds a join token. Throws USAGE. */
export function serverSettings(given: ConfigValues, before: ServerState['options'], hasToken = false): ServerSettings {
  const [values, saved] = withSaved(given, before, hasToken)
  const dir = directoryOf(values)
  const disks = optional(values, 'disk', listOf) ?? [join(dir, 'disk')]
  // Storage nodes are given their disks as a list.
  const withComma = disks.find((path) => path.includes(','))
  if (withComma !== undefined)
    throw new StoreError('USAGE', `the disk ${quote(withComma)} has a comma: use another path`)
  if (new Set(disks).size !== disks.length) throw invalidValue(values, 'disk', 'a directory is named twice')
  const [cert, key] = [optional(values, 'tls-cert', textOf), optional(values, 'tls-key', textOf)]
  if ((cert === undefined) !== (key === undefined)) throw new StoreError('USAGE', 'give both --tls-cert and --tls-key')
  const advertise = optional(values, 'advertise', hostOf)
  if (advertise === '0.0.0.0' || advertise === '::') {
    throw invalidValue(
      values,
      'advertise',
      `${advertise} is a wildcard: give an address at which others reach this machine`,
    )
  }
  return {
    dir,
    start: startOf(values),
    join: optional(values, 'join', joinOf),
    tokenFile: optional(values, 'token-file', textOf),
    masterKeyFile: optional(values, 'master-key-file', textOf),
    certificateMs: numberOf(values, 'certificate-lifetime'),
    acceptsEmpty: choiceOf(values, 'empty-disk', ['accept', 'refuse']),
    disks,
    single: switchOf(values, 'single'),
    gatewayWorkers: processCountOf(values, 'gateway-workers', gatewayWorkersMax),
    storageProcesses: storageCountOf(values, 'storage-processes', enrollmentLimits.newStorageIdsMax),
    listen: optional(values, 'listen', hostOf),
    advertise,
    port: optional(values, 'port', numberOf),
    name: optional(values, 'machine', nameOf),
    zone: optional(values, 'zone', nameOf),
    s3Port: optional(values, 's3-port', numberOf),
    oidc: oidcSettings((name) => values.byName[name], true),
    s3Tls: switchOf(values, 's3-tls'),
    s3Names: optional(values, 's3-name', listOf) ?? [],
    urls: urlsOf(values),
    metricsTokenFile: optional(values, 'metrics-token-file', textOf),
    s3Config: optional(values, 's3-config', textOf),
    certificate: cert === undefined || key === undefined ? undefined : { cert, key },
    applyFile: optional(values, 'apply', textOf),
    backupMs: numberOf(values, 'backup-interval'),
    saved,
  }
}
