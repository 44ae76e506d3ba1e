/**
 * Runs `holdfast s3`. The ports open before the cluster is reached, so that /livez answers while the gateway waits for
 * it. On SIGTERM or SIGINT, /readyz fails at once. After the drain delay the S3 port closes, and the requests in progress
 * finish.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { usesTls } from '../../config/client-security.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import type { WatchedCertificate } from '../../drivers/tls/web-certificate.ts'
import { adminPortOffset } from '../../model/address.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Log } from '../../ports/log.ts'
import { followPublic } from '../server/endpoint/follow.ts'
import { type AdminPort, listenAdminPort, originOf } from '../service/admin-port.ts'
import { Cleanups, watchCertificate } from '../service/service-env.ts'
import { isPublicReason } from './cluster-watch.ts'
import { type Serving, startServing } from './serving.ts'
import type { GatewaySettings } from './settings.ts'
import { startWorkers } from './workers.ts'

/** Attempts to find a free pair for port 0. */
const pairTries = 20
/** A balancer that checks every second notices within this time. With a server's --drain, the stop takes under 10 s. */
const proxiedDelayMs = 3000
const fields = { by: 'gateway' }

export interface GatewayAddresses {
  readonly endpoint: string
  /** The URL under which /livez, /readyz and /metrics are. */
  readonly admin: string | undefined
}

interface Ports {
  readonly serving: Serving
  readonly admin: AdminPort | undefined
}

async function bind(settings: GatewaySettings, certificate: WatchedCertificate | undefined, log: Log): Promise<Ports> {
  const { workers } = settings
  let serving: Serving | undefined
  const admin = await listenAdminPort(settings, certificate, {
    notReady: () => (serving === undefined ? 'the gateway is starting' : serving.check()),
    notReadyPassive: () => (serving === undefined ? 'the gateway is starting' : serving.notReady()),
    isPublicReason,
    metrics: () => serving?.metrics() ?? '',
  })
  const port = admin !== undefined && settings.hasPortPair ? admin.port - adminPortOffset : settings.port
  try {
    const own = { ...settings, port }
    serving = await (workers === 1 ? startServing(own, fields) : startWorkers(own, fields, log))
    return { serving, admin }
  } catch (error) {
    await admin?.close()
    throw error
  }
}

async function bindAny(
  settings: GatewaySettings,
  certificate: WatchedCertificate | undefined,
  log: Log,
): Promise<Ports> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await bind(settings, certificate, log)
    } catch (error) {
      const isTaken = isStoreError(error) && error.code === 'PORT_IN_USE'
      if (!isTaken || settings.port !== 0 || attempt === pairTries) throw error
    }
  }
}

function drainDelayOf({ drainDelayMs, serverDir }: GatewaySettings): number {
  const { trustedProxies = [] } = followPublic(serverDir)() ?? {}
  return drainDelayMs === 0 && trustedProxies.length > 0 ? proxiedDelayMs : drainDelayMs
}

/** Resolves when the gateway has stopped. Rejects if it cannot listen, or if the cluster cannot serve it. */
export async function runGateway(
  settings: GatewaySettings,
  stopped: Promise<NodeJS.Signals>,
  onReady: (addresses: GatewayAddresses) => void,
): Promise<void> {
  const log = createJsonLog({ level: 'info', fields })
  const { host, workers } = settings
  const cleanups = new Cleanups()
  try {
    const certificate = await watchCertificate(settings.tls, log, cleanups)
    const { serving, admin } = await bindAny(settings, certificate, log)
    cleanups.add(() => admin?.close())
    cleanups.add(() => serving.stop())
    const addresses = { endpoint: originOf(certificate !== undefined, host, serving.port), admin: admin?.url }
    if (settings.isPlainText && usesTls(settings.connection)) {
      const advice =
        'anyone on the path can read the objects; give --tls-cert and --tls-key, or put a TLS proxy in front'
      log.warn('the s3 gateway of a secure cluster serves plain HTTP beyond loopback', {
        endpoint: addresses.endpoint,
        advice,
      })
    }
    const wasReady = (await Promise.race([serving.ready(settings.waitMs), stopped])) === undefined
    if (wasReady) {
      log.info('s3 gateway is ready', { ...addresses, workers })
      onReady(addresses)
    }
    log.info('s3 gateway drains', { why: await stopped })
    // No load balancer sends requests to a gateway that was never ready.
    const delayMs = wasReady ? drainDelayOf(settings) : 0
    if (delayMs > 0) {
      serving.retire()
      await delay(delayMs)
    }
  } finally {
    await cleanups.run()
  }
  log.info('s3 gateway stopped')
}
