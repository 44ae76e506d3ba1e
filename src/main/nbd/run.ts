/** Runs `holdfast nbd`: checks the flags, listens, waits for the cluster, and flushes every volume at the end. */

import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Environment } from '../../config/environment.ts'
import type { NbdTls } from '../../gateway/nbd/link.ts'
import { NbdServer } from '../../gateway/nbd/server.ts'
import { isBeyondLoopback, parseListenAddress } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { AttachMode } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { type Running, runService } from '../service/run.ts'
import { type ServiceFlags, serviceSettings } from '../service/settings.ts'
import { listenNbd, type NbdAddress } from './listen.ts'

const tlsFlags = '--tls-cert, --tls-key and --tls-client-ca'

export interface NbdFlags extends ServiceFlags {
  readonly listen?: string
  readonly socket?: string
  /** Empty: all volumes. */
  readonly takeOver?: readonly string[]
  readonly writeThrough?: boolean
  readonly readOnly?: boolean
  readonly tlsClientCa?: string
  readonly allowPlainText?: boolean
}

export interface NbdAddresses {
  readonly uri: string
  /** The URL under which /livez, /readyz and /metrics are. */
  readonly admin: string | undefined
}

function usage(message: string): never {
  throw new StoreError('USAGE', message)
}

function hasTls({ tlsCert: cert, tlsKey: key, tlsClientCa: ca }: NbdFlags): boolean {
  if (cert === undefined && key === undefined && ca === undefined) return false
  return cert && key && ca ? true : usage(`TLS needs all of ${tlsFlags}`)
}

function addressOf(flags: NbdFlags): NbdAddress {
  const { listen = '127.0.0.1:10809', socket } = flags
  const isTls = hasTls(flags)
  if (isTls && flags.allowPlainText) usage('--allow-plain-text conflicts with --tls-cert, which requires TLS')
  if (socket !== undefined) {
    if (flags.listen !== undefined) usage('give --listen or --socket, not both')
    return socket === '' ? usage('--socket is empty: give a path') : { path: resolve(socket) }
  }
  const address = parseListenAddress(listen)
  if (isBeyondLoopback(listen) && !isTls && !flags.allowPlainText) {
    usage(`anyone who reaches ${quote(listen)} could use every volume: give ${tlsFlags}, or --allow-plain-text`)
  }
  return address
}

function modeOf({ readOnly, writeThrough }: NbdFlags): AttachMode {
  if (readOnly && writeThrough) usage('give --read-only or --write-through, not both')
  return readOnly ? 'read-only' : writeThrough ? 'write-through' : 'write-back'
}

function tlsOf({ certificate, clientCa }: Running): (() => NbdTls) | undefined {
  return certificate && (() => ({ ...certificate.current(), ca: clientCa() ?? '' }))
}

/** Resolves when the cluster answers or `signal` aborts. Throws the error with which the cluster refuses this client. */
async function waitForCluster(store: Store, log: Log, signal: AbortSignal, waitMs?: number): Promise<void> {
  const endMs = performance.now() + (waitMs ?? Number.POSITIVE_INFINITY)
  while (!signal.aborted) {
    const timeoutMs = waitMs === undefined ? undefined : Math.max(1, Math.ceil(endMs - performance.now()))
    try {
      // A key may be limited to some volumes, so a denial is an answer too.
      return void (await store.buckets.list({ signal, timeoutMs }))
    } catch (error) {
      const failure = asStoreError(error, 'reach the cluster')
      if (signal.aborted || failure.code === 'PERMISSION_DENIED') return
      if (!failure.retryable || performance.now() + 1000 >= endMs) throw failure
      log.warn('nbd gateway waits for the cluster', { reason: failure.message })
      await delay(1000)
    }
  }
}

/** Resolves when the gateway has stopped. Throws DATA_LOST if accepted writes were not stored. */
export async function runNbd(
  flags: NbdFlags,
  environment: Environment,
  stopped: Promise<NodeJS.Signals>,
  onReady: (addresses: NbdAddresses) => void,
): Promise<void> {
  const takeOver = flags.takeOver?.length === 0 ? true : (flags.takeOver ?? false)
  const address = addressOf(flags)
  const mode = modeOf(flags)
  const settings = serviceSettings(flags, environment, 'host' in address ? address.host : '127.0.0.1')
  await runService('nbd', { ...settings, clientCa: flags.tlsClientCa }, stopped, async (running) => {
    const { env, admin, signal } = running
    const { log, metrics } = env
    const store = createClient(env, {
      meta: settings.connection.meta,
      reports: 'downloads',
      process: () => ({ kind: 'nbd', id: `${hostname()}-${process.pid}`, machine: hostname() }),
    })
    running.cleanups.add(() => store.close())
    const tls = tlsOf(running)
    const client = `${hostname().slice(0, 150)} pid ${process.pid}`
    const server = new NbdServer({
      volumes: store.volumes,
      log,
      client,
      mode,
      takeOver,
      tls,
      metrics,
      tasks: env.tasks,
    })
    metrics.onScrape(() => server.samples())
    const listener = await listenNbd(address, tls ? 'nbds' : 'nbd', (socket, peer) => server.accept(socket, peer))
    let lost: readonly string[]
    try {
      await waitForCluster(store, log, signal, settings.waitMs)
      running.readyWhen(() => true)
      if (!signal.aborted) onReady({ uri: listener.uri, admin })
      await stopped
    } finally {
      listener.close()
      lost = await server.stop()
    }
    if (lost.length > 0) {
      const advice = 'the flushed writes are intact; restart the users, and attach with --take-over'
      throw new StoreError('DATA_LOST', `writes to ${lost.join(', ')} could not be flushed and are lost: ${advice}`)
    }
    log.info('nbd gateway stopped')
  })
}
