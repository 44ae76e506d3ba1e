/**
 * The machine's side of a join.
 *
 * Invariants: the token's secret goes only to a verified meta node. The machine key is durable before the cluster hears
 * of it, and is deleted only if the cluster has certainly not recorded it.
 */

import { allowanceMs, observedDelayMs } from '../../base/delay/observed-delay.ts'
import { addressOf, isAddress, withoutBrackets } from '../../model/address.ts'
import { storagePortOffset } from '../../model/enrollment/machines.ts'
import { parseToken } from '../../model/enrollment/token.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Log } from '../../ports/log.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { holdfast } from '../../wire/messages.ts'
import { skewError, skewMsMax } from './clock-skew.ts'
import { fileNames, type MachineFiles } from './files.ts'
import { install } from './install.ts'
import { LeaderLink, type MakeRequest, type SignedRequest } from './leader-link.ts'
import { findAuthority } from './trust.ts'
import type { EnrollmentEnv } from './ports.ts'
import type { SavedMachine } from './record.ts'

/** Covers an election. */
const retriesMs = 15_000
const retryMs = 200

export interface JoinRequest {
  readonly name: string
  /** The advertised host. */
  readonly host: string
  /** The first port. */
  readonly port: number
  /** Default: the zone of the nodes that the machine takes over, or `default`. */
  readonly zone?: string | undefined
  readonly s3Names: readonly string[]
  /** The storage nodes whose disks the machine brings. Empty for new disks. */
  readonly storageIds: readonly string[]
  /** How many storage nodes a machine with new disks asks for. Default: 1. */
  readonly storageCount?: number | undefined
  /** The meta member whose directory the machine brings. */
  readonly metaId?: string | undefined
  /** The cluster that its disks belong to. */
  readonly clusterId?: string | undefined
}

export interface JoinOptions {
  /** The `host:port` of a meta member. */
  readonly address: string
  readonly token: string
  readonly request: JoinRequest
  /** Where the machine listens for the leader's probe. */
  readonly listenHost: string
  readonly signal: AbortSignal
  readonly log?: Log | undefined
}

/** The host without brackets. Throws USAGE. */
export function checkedHost(given: string, port: number): string {
  const host = withoutBrackets(given)
  if (isAddress(addressOf(host, port)) && isAddress(addressOf(host, port + storagePortOffset))) return host
  throw new StoreError('USAGE', `${quote(addressOf(host, port))} is not a valid address for a machine`)
}

/** Sends a request that needs the leader's probe, and repeats it through an election. */
export async function askWithProbe(
  { env, ca, log }: { readonly env: EnrollmentEnv; readonly ca: string; readonly log: Log },
  { key, request }: SignedRequest,
  options: Pick<JoinOptions, 'listenHost' | 'signal'> & {
    readonly addresses: readonly string[]
    /** The cluster may have acted on a request that failed. */
    readonly onUnknown?: () => void
    /** The caller repeats the request itself. */
    readonly isOnce?: boolean
  },
): Promise<holdfast.v1.CheckInReply> {
  const { signal } = options
  const listeners: Awaited<ReturnType<EnrollmentEnv['network']['listenForProbe']>>[] = []
  const link = new LeaderLink(env, ca, log)
  const untilMs = env.clock.monotonicMs() + retriesMs
  let isSent = false
  const failed = ({ outcome }: StoreError): void => {
    if (isSent && outcome === 'unknown') options.onUnknown?.()
    isSent = false
  }
  const make: MakeRequest = ({ bytes, skewMs }) => {
    if (Math.abs(skewMs) > skewMsMax) throw skewError(skewMs)
    for (const listener of listeners) listener.answer(bytes)
    isSent = true
    return { key, request }
  }
  try {
    for (let at = 0; at < (request.join?.storageCount || 1); at++)
      listeners.push(await env.network.listenForProbe(options.listenHost, (request.port ?? 0) + storagePortOffset + at))
    for (;;) {
      try {
        return await link.checkIn(options.addresses, make, signal, failed)
      } catch (cause) {
        const error = asStoreError(cause, 'ask the leader')
        if (options.isOnce || !error.retryable || error.code === 'OVERLOADED') throw error
        if (env.clock.monotonicMs() > untilMs + allowanceMs(env.clock)) {
          const message = `no leader of the cluster answers (${error.message}): check "holdfast status"`
          throw new StoreError('UNAVAILABLE', message, { cause })
        }
      }
      await sleep(env.clock, retryMs + observedDelayMs(env.clock), signal)
    }
  } finally {
    await Promise.all([...listeners, link].map((one) => one.close()))
  }
}

/** Resolves with the leader's answer. The key that it is for is in `fileNames.joiningKey`. */
async function askWithKey(
  files: MachineFiles,
  ask: (key: SignedRequest['key'], onUnknown: () => void) => Promise<holdfast.v1.CheckInReply>,
): Promise<holdfast.v1.CheckInReply> {
  const isRetry = files.env.pki.parseKey(files.textOf(fileNames.joiningKey) ?? '') !== undefined
  let mayBeRecorded = isRetry
  if (!isRetry) await files.write(fileNames.joiningKey, files.env.pki.generateKey().pem)
  try {
    return await ask(files.readKey(fileNames.joiningKey), () => {
      mayBeRecorded = true
    })
  } catch (error) {
    const { reason } = asStoreError(error, 'join').details
    // The operator has removed the record that an interrupted join had left.
    const isRetired = isRetry && (reason === 'machine-removed' || reason === 'key-revoked')
    if (mayBeRecorded && !isRetired) throw error
    files.env.directory.remove(fileNames.joiningKey)
    if (isRetired) return askWithKey(files, ask)
    throw error
  }
}

function requestOf({ request, token }: JoinOptions, instance: string, boot = ''): SignedRequest['request'] {
  const { id: tokenId, secret: tokenSecret, isWitness } = parseToken(token)
  const { name, port, zone = '', metaId = '', clusterId = '', storageCount = 0 } = request
  const join = { tokenId, tokenSecret, name, zone, storageIds: [...request.storageIds], storageCount, metaId }
  const place = { host: checkedHost(request.host, port), port, s3Names: [...request.s3Names] }
  return { instance, clusterId, join, ...place, ...(isWitness && { boot }) }
}

/** Resolves when all files are durable. */
export async function joinCluster(
  files: MachineFiles,
  options: JoinOptions,
  { instance, log }: { readonly instance: string; readonly log: Log },
): Promise<SavedMachine> {
  const { listenHost, signal } = options
  const request = requestOf(options, instance, files.env.boot)
  if (!isAddress(options.address)) throw new StoreError('USAGE', `--join ${quote(options.address)} is not host:port`)
  const { ca, address } = await findAuthority(files.env, options.address, parseToken(options.token).caHash, signal)
  const reply = await askWithKey(files, (key, onUnknown) =>
    askWithProbe(
      { env: files.env, ca, log },
      { key, request },
      { addresses: [address], listenHost, signal, onUnknown },
    ),
  )
  const key = files.readKey(fileNames.joiningKey)
  const saved = await install({ files, key, ca }, reply, signal)
  await files.write(fileNames.ca, ca)
  await files.write(fileNames.key, key.pem)
  await files.save(saved)
  files.env.directory.remove(fileNames.joiningKey)
  return saved
}
