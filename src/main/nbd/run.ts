/** Runs `holdfast nbd`: checks the flags, listens, waits for the cluster, and flushes every volume at the end. */

import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Environment } from '../../config/environment.ts'
import { openSpoolFolders } from '../../drivers/fs/spool-folders.ts'
import type { NbdTls } from '../../gateway/nbd/link.ts'
import { NbdServer, type NbdSettings } from '../../gateway/nbd/server.ts'
import { Sessions } from '../../gateway/nbd/sessions.ts'
import { isBeyondLoopback, parseListenAddress } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { AttachMode } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { lastClusterFile } from '../server/checks/saved-settings.ts'
import { type Running, runService } from '../service/run.ts'
import { type ServiceFlags, serviceSettings } from '../service/settings.ts'
import { listenNbd, type NbdAddress, type NbdListener } from './listen.ts'
import { answerControl, sessionPaths } from './sessions/control.ts'
import { isAnyPort, plainSpools } from './sessions/spool-place.ts'

const tlsFlags = '--tls-cert, --tls-key and --tls-client-ca'

export interface NbdFlags extends ServiceFlags {
  readonly listen?: string
  readonly socket?: string
  readonly sessions?: string
  /** Empty: all volumes. */
  readonly takeOver?: readonly string[]
  readonly writeThrough?: boolean
  readonly writeBack?: boolean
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
  if (flags.sessions !== undefined) {
    const others = [flags.listen, socket, flags.takeOver].some((one) => one !== undefined)
    if (others || isTls || flags.readOnly || flags.writeThrough) {
      usage('--sessions conflicts with --listen, --socket, --take-over, --read-only, --write-through and TLS')
    }
    return flags.sessions === ''
      ? usage('--sessions is empty: give a directory')
      : { path: sessionPaths(flags.sessions).nbdSocket }
  }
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

function modeOf({ readOnly, writeThrough, writeBack }: NbdFlags): AttachMode {
  if (writeBack && writeThrough) usage('give --write-back or --write-through, not both')
  if (readOnly && writeThrough) usage('give --read-only or --write-through, not both')
  return readOnly ? 'read-only' : writeThrough ? 'write-through' : 'write-back'
}

/** On a server, the gateway of `volume attach` reads that server's disks directly, like its S3 gateway. */
function localDisksOf({ localDisk, sessions, dir, cert }: NbdFlags): readonly string[] | undefined {
  if (localDisk !== undefined || sessions === undefined || dir === undefined || cert === undefined) return localDisk
  return lastClusterFile(dir)?.storage.flatMap(({ disks }) => disks)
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

interface Serving {
  readonly running: Running
  readonly address: NbdAddress
  readonly settings: NbdSettings & { readonly machine: string }
  /** Announces the gateway, and resolves at the stop signal. */
  readonly serve: (uri: string) => Promise<void>
}

/** `work` runs while the server listens. Returns the volumes whose answered writes are not durable. */
async function listenWhile(
  { running, address }: Serving,
  settings: NbdSettings,
  work: (listener: NbdListener) => Promise<void>,
): Promise<readonly string[]> {
  const server = new NbdServer(settings)
  running.env.metrics.onScrape(() => server.samples())
  const listener = await listenNbd(address, settings.tls ? 'nbds' : 'nbd', (socket, peer, isRemote) =>
    server.accept(socket, peer, isRemote),
  )
  let unflushed: readonly string[]
  try {
    // The address is the lock of the spools.
    server.resume()
    await work(listener)
  } finally {
    // The next process may start once the address is free, so it stays taken until the spools are closed.
    unflushed = await server.stop().finally(() => listener.close())
  }
  return unflushed
}

const restartAdvice = 'start this gateway again before the machine restarts, and it stores what its spool has'

/** It needs no cluster to start, so that its clients wait in an outage. */
async function serveSessions(serving: Serving, dir: string): Promise<void> {
  const paths = sessionPaths(dir)
  const sessions = new Sessions({ ...serving.settings, folders: openSpoolFolders(paths.spools) })
  const unflushed = await listenWhile(serving, { ...serving.settings, exports: sessions }, async ({ uri }) => {
    const control = await listenNbd({ path: paths.controlSocket }, 'control', (socket) =>
      answerControl(socket, sessions),
    )
    await serving.serve(uri).finally(() => control.close())
  })
  if (unflushed.length === 0) return
  throw new StoreError('UNAVAILABLE', `writes to ${unflushed.join(', ')} could not be flushed: ${restartAdvice}`)
}

async function serveVolumes(serving: Serving, untilReachable: () => Promise<void>): Promise<void> {
  const { settings, address } = serving
  const folders = plainSpools(address, settings.log)
  const spools = folders && { folders, machine: settings.machine }
  const lost = await listenWhile(serving, { ...settings, spools }, async ({ uri }) => {
    await untilReachable()
    await serving.serve(uri)
  })
  await folders?.removeIfEmpty()
  if (lost.length === 0) return
  const failed = `writes to ${lost.join(', ')} could not be flushed`
  if (folders?.names().some((name) => lost.includes(name)))
    throw new StoreError('DATA_LOST', `${failed}: ${restartAdvice}`)
  const advice = 'the flushed writes are intact; restart the users, and attach with --take-over'
  throw new StoreError('DATA_LOST', `${failed} and are lost: ${advice}`)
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
  const service = { ...settings, clientCa: flags.tlsClientCa, localDisks: localDisksOf(flags) }
  await runService('nbd', service, stopped, async (running) => {
    const { env, admin, signal } = running
    const { log, metrics } = env
    const store = createClient(env, {
      meta: settings.connection.meta,
      reports: 'downloads',
      process: () => ({ kind: 'nbd', id: `${hostname()}-${process.pid}`, machine: hostname() }),
    })
    running.cleanups.add(() => store.close())
    const machine = hostname().slice(0, 150)
    const identity = { machine, client: `${machine} pid ${process.pid}` }
    const serving: Serving = {
      running,
      address,
      settings: {
        ...identity,
        volumes: store.volumes,
        log,
        mode,
        takeOver,
        guardsReconnects: !flags.writeBack && !isAnyPort(address),
        tls: tlsOf(running),
        metrics,
        tasks: env.tasks,
      },
      serve: async (uri) => {
        running.readyWhen(() => true)
        if (!signal.aborted) onReady({ uri, admin })
        await stopped
      },
    }
    if (flags.sessions !== undefined) await serveSessions(serving, flags.sessions)
    else await serveVolumes(serving, () => waitForCluster(store, log, signal, settings.waitMs))
    log.info('nbd gateway stopped')
  })
}
