/** Checks the flags of `holdfast s3`. The result is plain data, so that it can be sent to a worker process. */

import { type CommonOptions, parseTime } from '../../cli/context.ts'
import { securityOfFlags } from '../../config/client-security.ts'
import type { Environment } from '../../config/environment.ts'
import { readMetricsToken } from '../../config/secrets.ts'
import { parseBoolean, parseDuration } from '../../config/units.ts'
import { parseRange } from '../../core/auth/ip-address.ts'
import { checkAddress } from '../../drivers/grpc/server.ts'
import type { WebCertificate } from '../../drivers/net/http-web.ts'
import { adminPortOffset } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { gatewayIdRule } from '../../model/gateways/gateways.ts'
import { isNodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import { type WriteConcern, writeConcerns } from '../../model/states.ts'
import { type Connection, findConnection } from '../find-cluster.ts'

const workersMax = 64

export interface GatewayFlags extends CommonOptions {
  readonly id?: string
  readonly listen: string
  readonly grpcListen?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly domain?: readonly string[]
  readonly trustedProxy?: readonly string[]
  readonly region: string
  readonly zone?: string
  readonly write: string
  readonly workers: string
  readonly accessLog: string
  readonly adminPort?: string
  readonly metricsTokenFile?: string
  readonly drain: string
  readonly drainDelay: string
}

/** What one process needs to serve S3. */
export interface ServingSettings {
  readonly connection: Connection
  /** Undefined: made from the host name and the port. */
  readonly id?: string | undefined
  readonly startedMs: number
  readonly host: string
  readonly port: number
  /** The address of the Objects service, if it is served. */
  readonly grpcListen?: string | undefined
  /** Paths. */
  readonly tls?: WebCertificate | undefined
  readonly domains: readonly string[]
  readonly trustedProxies: readonly string[]
  readonly region: string
  readonly zone?: string | undefined
  readonly write?: WriteConcern | undefined
  readonly hasAccessLog: boolean
  /** Whether a client on this machine may read /metrics on the S3 port. */
  readonly showsMetrics: boolean
  readonly drainMs: number
}

export interface GatewaySettings extends ServingSettings {
  readonly workers: number
  /** How long the port stays open after a stop signal. */
  readonly drainDelayMs: number
  /** Undefined: the S3 port + 1000. */
  readonly adminPort: number | 'off' | undefined
  readonly metricsToken: string | undefined
  /** How long the start waits for the cluster. Undefined: without a limit. */
  readonly waitMs: number | undefined
}

function usage(flag: string, value: string, advice: string): StoreError {
  return new StoreError('USAGE', `--${flag} ${quote(value)} is not valid: ${advice}`)
}

function numberOf(flag: string, text: string, min: number, max: number): number {
  const value = /^\d{1,5}$/.test(text) ? Number(text) : Number.NaN
  if (value >= min && value <= max) return value
  throw usage(flag, text, `use ${min} to ${max}`)
}

function listOf(
  flag: string,
  given: readonly string[] = [],
  isValid: (item: string) => boolean,
  advice: string,
): string[] {
  const items = given.flatMap((list) => list.split(',')).map((item) => item.trim().toLowerCase())
  const bad = items.find((item) => !isValid(item))
  if (bad !== undefined) throw usage(flag, bad, advice)
  return items
}

/** A name that ends in a digit could match an IP address. */
function isDomain(name: string): boolean {
  return /^([a-z\d-]+\.)*[a-z][a-z\d-]*$/.test(name)
}

function isZero(time: string): boolean {
  return time === '0' || parseDuration(time) === 0
}

/** Throws USAGE. */
export function gatewaySettings(flags: GatewayFlags, environment: Environment): GatewaySettings {
  const { meta, dir, profile, tlsCert: cert, tlsKey: key, region, metricsTokenFile } = flags
  const { host, port } = checkAddress(flags.listen)
  if (flags.adminPort === undefined && port + adminPortOffset > 65_535) {
    throw usage(
      'listen',
      flags.listen,
      `/metrics is on the port + ${adminPortOffset}, so use a lower port or --admin-port`,
    )
  }
  if ((cert !== undefined || key !== undefined) && !(cert && key)) {
    throw new StoreError('USAGE', 'HTTPS needs both --tls-cert and --tls-key')
  }
  if (metricsTokenFile !== undefined && cert === undefined) {
    throw new StoreError(
      'USAGE',
      '--metrics-token-file needs --tls-cert, because the token is accepted only over HTTPS',
    )
  }
  if (flags.id !== undefined && !isNodeId(flags.id)) throw usage('id', flags.id, gatewayIdRule)
  if (meta === '') throw new StoreError('USAGE', '--meta is empty: give host:port, or leave it out')
  if (!/^[\w-]{1,64}$/.test(region)) throw usage('region', region, 'use letters, digits and dashes')
  const hasAccessLog = parseBoolean(flags.accessLog)
  if (hasAccessLog === undefined) throw usage('access-log', flags.accessLog, 'use on or off')
  const write = writeConcerns.find((concern) => concern === flags.write)
  if (write === undefined) throw usage('write', flags.write, `use ${writeConcerns.join(', ')}`)
  const workers = numberOf('workers', flags.workers, 1, workersMax)
  const isRange = (text: string): boolean => parseRange(text) !== undefined
  const { adminPort, grpcListen } = flags
  if (grpcListen !== undefined && checkAddress(grpcListen).port === 0)
    throw usage('grpc-listen', grpcListen, 'give a port')
  return {
    id: flags.id,
    startedMs: Date.now(),
    host,
    port,
    grpcListen,
    tls: cert && key ? { cert, key } : undefined,
    domains: listOf('domain', flags.domain, isDomain, 'give a host name without a port, such as s3.example.com'),
    trustedProxies: listOf('trusted-proxy', flags.trustedProxy, isRange, 'give an IP address or a CIDR range'),
    region,
    zone: flags.zone,
    write,
    hasAccessLog,
    showsMetrics: workers === 1 && metricsTokenFile === undefined,
    drainMs: parseTime(flags.drain, '--drain'),
    drainDelayMs: isZero(flags.drainDelay) ? 0 : parseTime(flags.drainDelay, '--drain-delay'),
    workers,
    adminPort:
      adminPort === undefined || adminPort === 'off' ? adminPort : numberOf('admin-port', adminPort, 0, 65_535),
    metricsToken: metricsTokenFile === undefined ? undefined : readMetricsToken(metricsTokenFile),
    waitMs: flags.timeout === undefined ? undefined : parseTime(flags.timeout, '--timeout'),
    connection: findConnection({ meta, dir, profile, ...securityOfFlags(flags) }, environment),
  }
}
