/** One process's share of a gateway: its client of the cluster and its S3 port. */

import { copiesNeeded } from '../../model/disks/counted-replicas.ts'
import { minioOriginTest } from '../../core/s3/buckets/cors.ts'
import { S3Error } from '../../core/s3/errors.ts'
import { shedSignal } from '../../drivers/http/http-shed.ts'
import { listenRawWeb, rawWebAdvice, type WebOptions, type WebServer } from '../../drivers/http/http-web.ts'
import { createDigests } from '../../drivers/digests/digests.ts'
import { HashThreads } from '../../drivers/digests/hash-threads.ts'
import { createBatchedLog } from '../../drivers/telemetry/log-json.ts'
import { GatewayAccess, type ShareChange } from '../../gateway/access/gateway-access.ts'
import { CallRecords } from '../../gateway/grpc/call-records.ts'
import { errorXml, xmlDeclaration, xmlType } from '../../gateway/s3/answers.ts'
import { type S3Handler, withMinioAdmin } from '../../gateway/s3/minio/admin-routes.ts'
import { withMinioHealth } from '../../gateway/s3/minio/health.ts'
import { minioOperations } from '../../gateway/s3/minio/operations.ts'
import { s3Cors, s3Operations } from '../../gateway/s3/operations.ts'
import { S3Server, type S3ServerParts } from '../../gateway/s3/server.ts'
import { RequestLimits } from '../../gateway/access/request-limits.ts'
import { copiesDefault } from '../../model/limits.ts'
import type { ProcessName } from '../../model/tasks/tasks.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DeriveKey } from '../../ports/compute/key-derivation.ts'
import type { Env } from '../../ports/env.ts'
import type { Log, LogFields } from '../../ports/log.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { MemberAddresses } from '../../sdk/meta/member-addresses.ts'
import { UsageMeter } from '../../telemetry/usage-meter.ts'
import { Cleanups, openServiceEnv } from '../service/service-env.ts'
import { ClusterWatch, type WatchParts } from './cluster-watch.ts'
import { identityOf } from './identity.ts'
import { createMinioAdmin } from './minio-admin.ts'
import { listenObjects, type ObjectsPort } from './objects-port.ts'
import { refusePlainHttp } from './plain-http.ts'
import { withProbes } from './probes.ts'
import type { ServingSettings } from './settings.ts'
import type { WorkerLoad } from './worker-count.ts'
import { followPublic, followSite } from '../server/endpoint/follow.ts'

/** Memory for the chunks of uploads that are still arriving. About 17 uploads at once get chunks of full size. */
const gatherBytes = 96 * 1024 * 1024

/** Of one process. */
const connectionsMax = 4096
const probeMs = 500
/** How long a worker that is no longer needed waits for its gRPC calls. */
const leaveMs = 24 * 3_600_000
const notHttp = new S3Error('BadRequest', 'An error occurred when parsing the HTTP request.')

export const s3PortUse = { purpose: 'S3', whenTaken: rawWebAdvice }

/** The S3 port of this process, or of its workers. */
export interface Serving {
  readonly port: number
  /** Resolves when the cluster can serve. Rejects if it cannot, or not within `waitMs`. */
  ready(waitMs: number | undefined): Promise<void>
  notReady(): string | undefined
  /** The same for a health check from outside, which keeps the gateway's probes frequent. */
  check(): string | undefined
  metrics(): string | Promise<string>
  /** Makes /readyz fail and ends each connection after its next answer. Requests are still served. */
  retire(): void
  /** Lets the requests in progress finish, and releases everything. */
  stop(): Promise<void>
}

export interface OwnServing extends Serving, Pick<WebServer, 'accept' | 'keepAlive' | 'rebalance' | 'shed'> {
  metrics(): string
  forgetBucket(name: string): void
  /** Since the last call. */
  load(): WorkerLoad
  /** Like `stop`, for one process of a gateway that keeps running. It cuts no request short. */
  leave(): Promise<void>
}

/** What tests and workers replace. */
export type ServingOverrides = Partial<
  Pick<S3ServerParts, 'operations' | 'silenceMs' | 'accessLog' | 'log' | 'limits'>
> &
  Pick<WebOptions, 'times' | 'handed'> &
  Partial<Pick<WatchParts, 'isSupervised' | 'onReadiness'>> & {
    /** The metrics of all workers. */
    readonly allMetrics?: () => Promise<string>
    readonly shareChange?: ShareChange
    readonly deriveKey?: DeriveKey
    /** Called before each S3 request. */
    readonly onRequest?: () => void
  }

function processOf(settings: ServingSettings, port: number, { worker }: LogFields): ProcessName {
  const { id, machine } = identityOf(settings, port)
  return { kind: 'gateway', id: worker === undefined ? id : `${id}/${worker}`, machine: machine?.name ?? '' }
}

function gauges(connections: number, inFlight: number, isReady: boolean): Sample[] {
  return [
    { name: 'holdfast_s3_connections', value: connections },
    { name: 'holdfast_s3_inflight_requests', value: inFlight },
    { name: 'holdfast_s3_ready', value: Number(isReady) },
  ]
}

function hasBucket({ buckets }: Store, name: string): Promise<boolean> {
  return buckets.get(name, { timeoutMs: probeMs, adaptiveTimeout: true }).then(Boolean, () => false)
}

async function openDigests(clock: Clock, cleanups: Cleanups): Promise<Pick<S3ServerParts, 'hashing' | 'createDigest'>> {
  const hashing = new HashThreads(clock)
  cleanups.add(() => hashing.close())
  return { hashing, createDigest: await createDigests() }
}

function loadMeter({ connections }: WebServer): () => WorkerLoad {
  let last = performance.eventLoopUtilization()
  return () => {
    const before = last
    last = performance.eventLoopUtilization()
    return { utilization: performance.eventLoopUtilization(last, before).utilization, connections: connections() }
  }
}

function preceded(onRequest: (() => void) | undefined, s3: S3Server): S3Handler {
  return (request, api) => {
    onRequest?.()
    return s3.answer(request, api)
  }
}

function openAccessLog(fields: LogFields, cleanups: Cleanups): Log {
  const batched = createBatchedLog(fields)
  cleanups.add(() => batched.flush())
  return batched.log
}

function openClient(
  env: Env,
  { connection: { meta }, zone, write }: ServingSettings,
  process: () => ProcessName,
  cleanups: Cleanups,
): { members: MemberAddresses; store: Store; meter: UsageMeter } {
  const members = new MemberAddresses(meta)
  const store = createClient(env, { meta, members, zone, write, gatherBytes, reports: 'gateway', process })
  cleanups.add(() => store.close())
  const meter = new UsageMeter(env, (report) => store.usage.report(report))
  cleanups.add(() => meter.close())
  return { members, store, meter }
}

async function listen(
  settings: ServingSettings,
  fields: LogFields,
  overrides: ServingOverrides,
  cleanups: Cleanups,
): Promise<Omit<OwnServing, 'stop'>> {
  const { connection, region, write } = settings
  const published = followPublic(settings.serverDir)
  const opened = await openServiceEnv(settings, 'gateway', fields, cleanups)
  const { env, certificate, contextFor, certificates } = opened
  const ownName = (): ProcessName => processOf(settings, server.port, fields)
  const { members, store, meter } = openClient({ ...env, log: overrides.log ?? env.log }, settings, ownName, cleanups)
  const limits = overrides.limits ?? new RequestLimits(env.clock)
  const accessLog = settings.hasAccessLog ? openAccessLog(fields, cleanups) : undefined
  const site = followSite(published, settings)
  const access = new GatewayAccess(store, env.clock, overrides.shareChange)
  const closing = new AbortController()
  const operations = [...s3Operations, ...minioOperations(env.clock, closing.signal)]
  const publicUrl = (): string | undefined => published()?.url
  const parts = { store, access, site, region, publicUrl, operations, cors: s3Cors, accessLog }
  const digests = await openDigests(env.clock, cleanups)
  const isDefaultOrigin = settings.defaultOrigins && minioOriginTest(settings.defaultOrigins)
  const s3 = new S3Server({ ...env, ...parts, meter, limits, ...digests, isDefaultOrigin, ...overrides })
  const watch: ClusterWatch = new ClusterWatch(env, {
    store,
    meta: connection.meta,
    members,
    identity: () => identityOf(settings, server.port),
    security: () => ({
      certificates: certificates(),
      isExposed: settings.isExposed === true,
      untrustedProxy: s3.untrustedProxy.address,
    }),
    isSupervised: overrides.isSupervised ?? (() => true),
    needed: copiesNeeded(write ?? 'quorum', copiesDefault),
    onReadiness: overrides.onReadiness,
  })
  const notReady = (): string | undefined => watch.notReady()
  const check = (): string | undefined => watch.check()
  const metrics = (): string => env.metrics.render()
  const ready = (): boolean => check() === undefined
  const admin = createMinioAdmin(opened, { meta: connection.meta, members, access }, overrides.deriveKey)
  const answer = withMinioAdmin(preceded(overrides.onRequest, s3), admin, parts)
  const handler = withProbes(withMinioHealth(answer, { ...parts, clock: env.clock, isReady: ready }), {
    site,
    notReady: check,
    metrics: settings.showsMetrics ? (overrides.allMetrics ?? metrics) : undefined,
    hasBucket: async (name) => notReady() === undefined && hasBucket(store, name),
  })
  const server = await listenRawWeb(settings.host, settings.port, handler, {
    purpose: s3PortUse.purpose,
    handed: overrides.handed,
    connectionsMax,
    certificate: certificate?.current,
    contextFor,
    times: overrides.times,
    answerPlain: refusePlainHttp(meter),
    malformed: { type: xmlType, text: xmlDeclaration + errorXml(notHttp, { id: '' }).markup },
  })
  process.on(shedSignal, server.shed)
  cleanups.add(() => void process.off(shedSignal, server.shed))
  const records = new CallRecords(env.clock, { ...env, ...parts, meter, ...overrides })
  let objects: ObjectsPort | undefined
  let { drainMs } = settings
  cleanups.add(() => Promise.all([watch.stop(), server.drain(drainMs), objects?.close(drainMs)]))
  cleanups.add(() => closing.abort())
  if (settings.grpcListen !== undefined) {
    const service = { ...env, store, access, records, limits, ready, silenceMs: overrides.silenceMs }
    objects = await listenObjects(settings.grpcListen, certificate, service)
  }
  env.metrics.onScrape(() => gauges(server.connections(), s3.inFlight + records.inFlight, notReady() === undefined))
  const retire = (): void => {
    watch.stop().catch(() => undefined)
    server.endKeepAlive()
  }
  const leave = (): Promise<void> => {
    drainMs = leaveMs
    watch.stop(false).catch(() => undefined)
    return cleanups.run()
  }
  const { port, accept, keepAlive, rebalance, shed } = server
  const forgetBucket = access.forgetBucket.bind(access)
  const web = { port, accept, keepAlive, rebalance, shed, load: loadMeter(server), forgetBucket }
  return { ...web, ready: (waitMs) => watch.start(waitMs), notReady, check, metrics, retire, leave }
}

/** `fields` go into every log line. Throws PORT_IN_USE or USAGE. */
export async function startServing(
  settings: ServingSettings,
  fields: LogFields,
  overrides: ServingOverrides = {},
): Promise<OwnServing> {
  const cleanups = new Cleanups()
  const stop = (): Promise<void> => cleanups.run()
  try {
    return { ...(await listen(settings, fields, overrides, cleanups)), stop }
  } catch (error) {
    await stop()
    throw error
  }
}
