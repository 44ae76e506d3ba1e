/** Checks the flags that all clients among the services share. The result is plain data, which a worker process can be sent. */

import { type CommonOptions, parseTime } from '../../cli/context.ts'
import { securityOfFlags } from '../../config/client-security.ts'
import type { Environment } from '../../config/environment.ts'
import { readMetricsToken } from '../../config/secrets.ts'
import type { CertificateFiles } from '../../drivers/tls/web-certificate.ts'
import { type HostAndPort, parseListenAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { type Connection, findConnection } from '../find-cluster.ts'
import { clientDirectory } from '../discovery/machine-server.ts'

export interface ServiceFlags extends CommonOptions {
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly sniCert?: string
  readonly adminPort?: string | undefined
  readonly metricsTokenFile?: string
  readonly localDisk?: readonly string[]
}

export interface ServiceSettings {
  readonly connection: Connection
  /** The paths of the certificate for the service's own clients. */
  readonly tls?: CertificateFiles | undefined
  /** The path of a further chain with its key, for its own names. */
  readonly sniCert?: string | undefined
  /** The path of the CAs that sign the certificates of those clients. */
  readonly clientCa?: string | undefined
  /** The directories whose chunks are read directly. */
  readonly localDisks?: readonly string[] | undefined
  /** Where /livez, /readyz and /metrics are served, if anywhere. */
  readonly admin: HostAndPort | undefined
  readonly metricsToken: string | undefined
  /** The value of --timeout. */
  readonly waitMs: number | undefined
}

export function invalidFlag(flag: string, value: string, advice: string): StoreError {
  return new StoreError('USAGE', `--${flag} ${quote(value)} is not valid: ${advice}`)
}

export function numberOf(flag: string, text: string, min: number, max: number): number {
  const value = /^\d{1,5}$/.test(text) ? Number(text) : Number.NaN
  if (value >= min && value <= max) return value
  throw invalidFlag(flag, text, `use ${min} to ${max}`)
}

function adminAddress(text: string, host: string): HostAndPort | undefined {
  // A YAML file may spell "off" in these ways.
  if (/^(off|false|no)$/i.test(text)) return undefined
  return text.includes(':') ? parseListenAddress(text) : { host, port: numberOf('admin-port', text, 0, 65_535) }
}

/** `host` is that of an --admin-port without one. Throws USAGE. */
export function serviceSettings(
  flags: ServiceFlags,
  environment: Environment,
  host: string,
  onWarning?: (message: string) => void,
): ServiceSettings {
  const { meta, dir, profile, tlsCert: cert, tlsKey: key, metricsTokenFile } = flags
  if ((cert !== undefined || key !== undefined) && !(cert && key)) {
    throw new StoreError('USAGE', 'HTTPS needs both --tls-cert and --tls-key')
  }
  if (metricsTokenFile !== undefined && cert === undefined) {
    throw new StoreError(
      'USAGE',
      '--metrics-token-file needs --tls-cert, because the token is accepted only over HTTPS',
    )
  }
  if (flags.sniCert !== undefined && cert === undefined) throw new StoreError('USAGE', '--sni-cert needs --tls-cert')
  if (meta === '') throw new StoreError('USAGE', '--meta is empty: give host:port, or leave it out')
  if (flags.localDisk?.includes('')) throw invalidFlag('local-disk', '', 'give the --disk of a storage node')
  return {
    localDisks: flags.localDisk,
    tls: cert && key ? { cert, key } : undefined,
    sniCert: flags.sniCert,
    admin: adminAddress(flags.adminPort ?? 'off', host),
    metricsToken: metricsTokenFile === undefined ? undefined : readMetricsToken(metricsTokenFile),
    waitMs: flags.timeout === undefined ? undefined : parseTime(flags.timeout, '--timeout'),
    connection: findConnection(
      {
        meta,
        dir: clientDirectory({ meta, dir, profile }, environment),
        profile,
        onWarning,
        ...securityOfFlags(flags),
      },
      environment,
    ),
  }
}

/** A child of `holdfast server` shows the certificate of the cluster's CA while that of --tls-cert is faulty. */
export function withFallback(settings: ServiceSettings, serverDir: string | undefined): ServiceSettings {
  const { tls, connection } = settings
  const fallback = connection.certificate
  if (serverDir === undefined || tls === undefined || tls.cert === fallback?.cert) return settings
  return { ...settings, tls: { ...tls, fallback } }
}
