/** The drivers of a long-running client. It runs for longer than a certificate is valid, so it follows the files. */

import { usesTls } from '../../config/client-security.ts'
import { decodeIdentity, type DiskIdentity } from '../../core/chunk/identity.ts'
import { NodeLocalDisks } from '../../drivers/fs/local-disks.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import type { NodeRole } from '../../drivers/telemetry/metrics-text.ts'
import type { MaterialSources } from '../../drivers/tls/material.ts'
import { type ReloadingMaterial, watchMaterial } from '../../drivers/tls/reloading-material.ts'
import type { ClientSecurity } from '../../drivers/tls/types.ts'
import {
  type SniCertificate,
  type WatchedCertificate,
  watchSniCertificate,
  watchWebCertificate,
} from '../../drivers/tls/web-certificate.ts'
import type { CertificateValidity } from '../../model/access/certificate-expiry.ts'
import { StoreError } from '../../model/errors.ts'
import type { Log, LogFields } from '../../ports/log.ts'
import type { Tasks } from '../../ports/tasks.ts'
import { certificateSamples } from '../../telemetry/security-metrics.ts'
import { TaskRegistry } from '../../telemetry/task-registry.ts'
import { createNodeEnv, type NodeEnv } from '../compose.ts'
import type { ServiceSettings } from './settings.ts'

/** What a service must release when it stops or fails to start. */
export class Cleanups {
  readonly #steps: (() => unknown)[] = []

  add(step: () => unknown): void {
    this.#steps.push(step)
  }

  /** Runs each step once, the latest first. */
  async run(): Promise<void> {
    for (const step of this.#steps.splice(0).reverse()) await step()
  }
}

export interface ServiceEnv {
  readonly env: NodeEnv
  /** Undefined for plain text. */
  readonly clientSecurity: ClientSecurity | undefined
  /** The certificate for the service's own clients. */
  readonly certificate: WatchedCertificate | undefined
  readonly contextFor: SniCertificate['contextFor'] | undefined
  /** The PEM text of the CAs that sign the certificates of those clients. */
  clientCa(): string | undefined
  /** Of every certificate in use. */
  certificates(): CertificateValidity[]
}

function warningTo(log: Log): (reason: string) => void {
  return (reason) => log.warn('new certificates refused, the old ones stay in use', { reason })
}

export async function watchCertificate(
  tls: ServiceSettings['tls'],
  log: Log,
  cleanups: Cleanups,
  tasks?: Tasks,
): Promise<WatchedCertificate | undefined> {
  if (tls === undefined) return undefined
  const certificate = await watchWebCertificate(tls, warningTo(log), undefined, tasks)
  cleanups.add(() => certificate.close())
  return certificate
}

function openLocalDisks(directories: readonly string[], env: NodeEnv, cleanups: Cleanups): NodeLocalDisks | undefined {
  if (directories.length === 0) return undefined
  const parse = (content: Uint8Array): DiskIdentity | undefined => {
    const found = decodeIdentity(content, env.hasher.sumInto.bind(env.hasher))
    return found.kind === 'ok' ? found.identity : undefined
  }
  const disks = new NodeLocalDisks(directories, parse, env.clock)
  cleanups.add(() => disks.close())
  return disks
}

/** `fields` go into every log line. */
export async function openServiceEnv(
  {
    connection,
    tls,
    sniCert,
    clientCa,
    localDisks = [],
  }: Pick<ServiceSettings, 'connection' | 'tls' | 'sniCert' | 'clientCa' | 'localDisks'>,
  role: NodeRole,
  fields: LogFields,
  cleanups: Cleanups,
): Promise<ServiceEnv> {
  const { ca, credentials, webIdentity } = connection
  if (webIdentity !== undefined) {
    throw new StoreError(
      'USAGE',
      'this service cannot use a web identity token: give it a certificate or an access key',
    )
  }
  const log = createJsonLog({ level: 'info', fields })
  const clock = createNodeClock()
  const tasks = new TaskRegistry(clock)
  const watch = async (sources: MaterialSources): Promise<ReloadingMaterial> => {
    const watched = await watchMaterial({ clock, log, tasks }, sources, undefined, () => undefined)
    cleanups.add(() => watched.stop())
    return watched
  }
  const material = usesTls(connection) ? await watch({ ca, ...connection.certificate }) : undefined
  const clients = clientCa === undefined ? undefined : await watch({ ca: clientCa })
  const clientSecurity = material && { material: () => material.current(), allowsPlainText: () => false, credentials }
  const certificate = await watchCertificate(tls, log, cleanups, tasks)
  const named = sniCert === undefined ? undefined : await watchSniCertificate(sniCert, warningTo(log), undefined, tasks)
  cleanups.add(() => named?.close())
  const drivers = await createNodeEnv({ role, fields, tasks, clientSecurity })
  const env = { ...drivers, localDisks: openLocalDisks(localDisks, drivers, cleanups) }
  const certificates = (): CertificateValidity[] => [
    ...(material?.current().validities ?? []),
    ...[certificate, named].flatMap((one) => one?.validity() ?? []),
    ...(clients?.current().validities ?? []).map((validity) => ({ ...validity, use: 'client-ca' }) as const),
  ]
  env.metrics.onScrape(() => certificateSamples(certificates()))
  return {
    env,
    clientSecurity,
    certificate,
    contextFor: named?.contextFor,
    clientCa: () => clients?.current().ca,
    certificates,
  }
}
