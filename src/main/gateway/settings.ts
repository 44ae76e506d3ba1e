/** Checks the flags of `holdfast s3`. The result is plain data, so that it can be sent to a worker process. */

import { parseTime } from '../../cli/context.ts'
import type { Environment } from '../../config/environment.ts'
import { parseBoolean, parseDuration } from '../../config/units.ts'
import { parseRange } from '../../core/auth/ip-address.ts'
import { adminPortOffset, isBeyondLoopback, parseListenAddress } from '../../model/address.ts'
import { isMachineName, machineNameRule } from '../../model/disks/machine.ts'
import { isDnsName } from '../../model/endpoint/names.ts'
import { gatewayIdRule, gatewayWorkersMax } from '../../model/gateways/gateways.ts'
import { isNodeId } from '../../model/ids.ts'
import { minioOriginsOf, minioOriginsVariable } from '../../model/objects/origins.ts'
import { type WriteConcern, writeConcerns } from '../../model/states.ts'
import {
  invalidFlag,
  numberOf,
  type ServiceFlags,
  type ServiceSettings,
  serviceSettings,
  withFallback,
} from '../service/settings.ts'

export interface GatewayFlags extends ServiceFlags {
  readonly id?: string
  readonly machine?: string
  readonly listen: string
  readonly grpcListen?: string
  readonly allowPlainText?: boolean
  readonly domain?: readonly string[]
  readonly trustedProxy?: readonly string[]
  readonly serverDir?: string | undefined
  readonly region: string
  readonly zone?: string
  readonly write: string
  readonly workers: string
  readonly initialWorkers?: string
  readonly accessLog: string
  readonly drain: string
  readonly drainDelay: string
}

/** What one process needs to serve S3. */
export interface ServingSettings extends Pick<ServiceSettings, 'connection' | 'tls' | 'sniCert' | 'localDisks'> {
  /** Undefined: made from the host name and the port. */
  readonly id?: string | undefined
  /** Undefined: detected. */
  readonly machine?: string | undefined
  readonly startedMs: number
  readonly host: string
  readonly port: number
  /** The address of the Objects service, if it is served. */
  readonly grpcListen?: string | undefined
  readonly domains: readonly string[]
  readonly trustedProxies: readonly string[]
  /** The patterns that limit buckets which would allow every origin. */
  readonly defaultOrigins?: readonly string[] | undefined
  readonly serverDir?: string | undefined
  readonly region: string
  readonly zone?: string | undefined
  readonly write?: WriteConcern | undefined
  readonly hasAccessLog: boolean
  /** Whether a client on this machine may read /metrics on the S3 port. */
  readonly showsMetrics: boolean
  readonly drainMs: number
  /** See GatewaySecurity. */
  readonly isExposed?: boolean
}

export interface GatewaySettings extends ServingSettings, ServiceSettings {
  readonly workers: number
  /** The least number. With 0, the gateway's own process serves while it has no worker. */
  readonly initialWorkers: number
  /** How long the port stays open after a stop signal. */
  readonly drainDelayMs: number
  /** True if it serves plain HTTP beyond loopback. */
  readonly isPlainText: boolean
  /** True if the admin port is the default one, the S3 port + 1000. */
  readonly hasPortPair: boolean
}

function listOf(
  flag: string,
  given: readonly string[] = [],
  isValid: (item: string) => boolean,
  advice: string,
): string[] {
  const items = given.flatMap((list) => list.split(',')).map((item) => item.trim().toLowerCase())
  const bad = items.find((item) => !isValid(item))
  if (bad !== undefined) throw invalidFlag(flag, bad, advice)
  return items
}

function isZero(time: string): boolean {
  return time === '0' || parseDuration(time) === 0
}

/** Throws USAGE. */
export function gatewaySettings(flags: GatewayFlags, environment: Environment): GatewaySettings {
  const { region, grpcListen } = flags
  const { host, port } = parseListenAddress(flags.listen)
  if (flags.adminPort === undefined && port + adminPortOffset > 65_535) {
    throw invalidFlag(
      'listen',
      flags.listen,
      `/metrics is on the port + ${adminPortOffset}, so use a lower port or --admin-port`,
    )
  }
  if (flags.id !== undefined && !isNodeId(flags.id)) throw invalidFlag('id', flags.id, gatewayIdRule)
  const machine = flags.machine?.toLowerCase()
  if (machine !== undefined && !isMachineName(machine)) throw invalidFlag('machine', machine, machineNameRule)
  if (!/^[\w-]{1,64}$/.test(region)) throw invalidFlag('region', region, 'use letters, digits and dashes')
  const hasAccessLog = parseBoolean(flags.accessLog)
  if (hasAccessLog === undefined) throw invalidFlag('access-log', flags.accessLog, 'use on or off')
  const write = writeConcerns.find((concern) => concern === flags.write)
  if (write === undefined) throw invalidFlag('write', flags.write, `use ${writeConcerns.join(', ')}`)
  const workers = numberOf('workers', flags.workers, 1, gatewayWorkersMax)
  const isRange = (text: string): boolean => parseRange(text) !== undefined
  if (grpcListen !== undefined && parseListenAddress(grpcListen).port === 0)
    throw invalidFlag('grpc-listen', grpcListen, 'give a port')
  const isPlainText = flags.tlsCert === undefined && isBeyondLoopback(flags.listen)
  return {
    isPlainText,
    isExposed: isPlainText && flags.trustedProxy === undefined && flags.allowPlainText !== true,
    id: flags.id,
    machine,
    startedMs: Date.now(),
    host,
    port,
    grpcListen,
    domains: listOf('domain', flags.domain, isDnsName, 'give a host name without a port, such as s3.example.com'),
    trustedProxies: listOf('trusted-proxy', flags.trustedProxy, isRange, 'give an IP address or a CIDR range'),
    defaultOrigins: minioOriginsOf(environment[minioOriginsVariable]),
    region,
    serverDir: flags.serverDir,
    zone: flags.zone,
    write,
    hasAccessLog,
    showsMetrics: flags.metricsTokenFile === undefined,
    drainMs: parseTime(flags.drain, '--drain'),
    drainDelayMs: isZero(flags.drainDelay) ? 0 : parseTime(flags.drainDelay, '--drain-delay'),
    workers,
    initialWorkers: Math.min(
      workers,
      numberOf('initial-workers', flags.initialWorkers ?? flags.workers, 1, gatewayWorkersMax),
    ),
    hasPortPair: flags.adminPort === undefined,
    ...withFallback(
      serviceSettings(
        { ...flags, adminPort: flags.adminPort ?? String(port && port + adminPortOffset) },
        environment,
        host,
      ),
      flags.serverDir,
    ),
  }
}
