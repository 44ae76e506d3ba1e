/** Runs `holdfast nbd`: checks the flags, listens, waits for the cluster, and flushes every volume at the end. */

import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type CommonOptions, parseTime } from '../../cli/context.ts'
import { securityOfFlags } from '../../config/client-security.ts'
import type { Environment } from '../../config/environment.ts'
import { isBeyondLoopback } from '../../core/health/addresses.ts'
import { checkAddress } from '../../drivers/grpc/server.ts'
import { parseCertificates, readPem } from '../../drivers/tls/pem.ts'
import { watchWebCertificate } from '../../drivers/tls/web-certificate.ts'
import type { NbdTls } from '../../gateway/nbd/link.ts'
import { NbdServer } from '../../gateway/nbd/server.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { AttachMode } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { findConnection } from '../find-cluster.ts'
import { openServerEnv } from '../process/server-env.ts'
import { listenNbd, type NbdAddress } from './listen.ts'

const tlsFlags = '--tls-cert, --tls-key and --tls-client-ca'

export interface NbdFlags extends CommonOptions {
  readonly listen?: string
  readonly socket?: string
  readonly takeOver?: true | string
  readonly writeThrough?: true
  readonly readOnly?: true
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsClientCa?: string
  readonly allowPlainText?: true
}

interface TlsFiles {
  readonly cert: string
  readonly key: string
  readonly ca: string
}

function usage(message: string): never {
  throw new StoreError('USAGE', message)
}

function tlsFilesOf({ tlsCert: cert, tlsKey: key, tlsClientCa: ca }: NbdFlags): TlsFiles | undefined {
  if (cert === undefined && key === undefined && ca === undefined) return undefined
  return cert && key && ca ? { cert, key, ca } : usage(`TLS needs all of ${tlsFlags}`)
}

function addressOf(flags: NbdFlags, hasTls: boolean): NbdAddress {
  const { listen = '127.0.0.1:10809', socket } = flags
  if (hasTls && flags.allowPlainText) usage('--allow-plain-text conflicts with --tls-cert, which requires TLS')
  if (socket !== undefined) {
    if (flags.listen !== undefined) usage('give --listen or --socket, not both')
    return socket === '' ? usage('--socket is empty: give a path') : { path: resolve(socket) }
  }
  const address = checkAddress(listen)
  if (isBeyondLoopback(listen) && !hasTls && !flags.allowPlainText) {
    usage(`anyone who reaches ${quote(listen)} could use every volume: give ${tlsFlags}, or --allow-plain-text`)
  }
  return address
}

function modeOf({ readOnly, writeThrough }: NbdFlags): AttachMode {
  if (readOnly && writeThrough) usage('give --read-only or --write-through, not both')
  return readOnly ? 'read-only' : writeThrough ? 'write-through' : 'write-back'
}

async function watchTls(files: TlsFiles, log: Log): Promise<{ readonly current: () => NbdTls; close(): void }> {
  const ca = await readPem('client CA', files.ca)
  parseCertificates(ca)
  const pair = await watchWebCertificate(files, (reason) =>
    log.warn('new certificates refused, the old ones stay in use', { reason }),
  )
  return { current: () => ({ ...pair.current(), ca: ca.text }), close: () => pair.close() }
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
  onReady: (uri: string) => void,
): Promise<void> {
  const { meta, dir, profile } = flags
  const takeOver = typeof flags.takeOver === 'string' ? flags.takeOver.split(',') : flags.takeOver === true
  if (meta === '') usage('--meta is empty: give host:port, or leave it out')
  const tlsFiles = tlsFilesOf(flags)
  const address = addressOf(flags, tlsFiles !== undefined)
  const mode = modeOf(flags)
  const waitMs = flags.timeout === undefined ? undefined : parseTime(flags.timeout, '--timeout')
  const connection = findConnection({ meta, dir, profile, ...securityOfFlags(flags) }, environment)
  const { env, close } = await openServerEnv(connection, { role: 'gateway', fields: { by: 'nbd' } })
  const { log } = env
  const store = createClient(env, { meta: connection.meta })
  const stopping = new AbortController()
  stopped.then(() => stopping.abort()).catch(() => undefined)
  let tls: Awaited<ReturnType<typeof watchTls>> | undefined
  let lost: readonly string[]
  try {
    tls = tlsFiles && (await watchTls(tlsFiles, log))
    const client = `${hostname().slice(0, 150)} pid ${process.pid}`
    const server = new NbdServer({ volumes: store.volumes, log, client, mode, takeOver, tls: tls?.current })
    const listener = await listenNbd(address, tls ? 'nbds' : 'nbd', (socket, peer) => server.accept(socket, peer))
    try {
      await waitForCluster(store, log, stopping.signal, waitMs)
      if (!stopping.signal.aborted) onReady(listener.uri)
      await stopped
    } finally {
      listener.close()
      lost = await server.stop()
    }
  } finally {
    await store.close()
    tls?.close()
    close()
  }
  if (lost.length > 0) {
    const advice = 'the flushed writes are intact; restart the users, and attach with --take-over'
    throw new StoreError('DATA_LOST', `writes to ${lost.join(', ')} could not be flushed and are lost: ${advice}`)
  }
  log.info('nbd gateway stopped')
}
