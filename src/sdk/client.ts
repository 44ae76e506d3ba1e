/**
 * The SDK's entry point: assembles sessions, leases, placements and streams into a `Store` over a real or simulated
 * `Env`. A Store's calls share one writer lease, one stream per node, and one memory budget each for uploads and
 * downloads.
 *
 * Invariant: after `close` nothing of the client runs, and its writer lease is released or left to expire.
 */

import { hostOf } from '../model/address.ts'
import { StoreError } from '../model/errors.ts'
import { limits } from '../model/limits.ts'
import type { WriteConcern } from '../model/states.ts'
import type { ProcessName } from '../model/tasks/tasks.ts'
import type { Env } from '../ports/env.ts'
import { createAccess } from './access/access.ts'
import { createAdmin, withVersionErrors } from './admin/admin.ts'
import { createErasure } from './admin/erasure.ts'
import { FollowerReadClient } from './meta/follower-reads.ts'
import { reportOwnTasks } from './tasks/admin.ts'
import { BufferPool } from './write/body.ts'
import { ByteBudget } from './call/byte-budget.ts'
import type { Target } from './transport/target.ts'
import { ChunkStreams } from './transport/chunk-streams.ts'
import { createChunks } from './chunks.ts'
import { contentTag } from './write/content-tag.ts'
import { ClientSession } from './meta/client-session.ts'
import { createBuckets } from './buckets.ts'
import { createChangeFeed } from './changes.ts'
import { createReplica } from './replica/replica.ts'
import { Rewinder } from './rewind/rewind.ts'
import { createUndo } from './undo/undo.ts'
import { createUploads } from './uploads/uploads.ts'
import { DownloadReports } from './usage/download-reports.ts'
import { createUsage } from './usage/usage.ts'
import { createVersionCalls } from './versions.ts'
import { ReadClaims } from './read/claims.ts'
import type { ReadDeps } from './read/chunk-read.ts'
import type { DownloadDeps } from './read/download.ts'
import { StripeReads } from './read/stripes/stripe-reads.ts'
import { GatherBudget } from './body/gather-budget.ts'
import type { WriteTuning } from './body/put-body.ts'
import { ClusterVersion } from './meta/cluster-version.ts'
import { Commits } from './write/commits.ts'
import { Leases } from './write/leases.ts'
import { type MetaCaller, routeCalls } from './meta/calls.ts'
import type { MemberAddresses } from './meta/member-addresses.ts'
import { MetaClient, type MetaTimes, metaTimesDefault } from './meta/session.ts'
import { Objects, type ObjectDeps } from './objects.ts'
import { checkAddress, checkWholeNumber } from './call/validate.ts'
import { Placements } from './write/placements.ts'
import { PutLimiter } from './write/put-limiter.ts'
import { Scope, sleep, within } from './call/scope.ts'
import { Traces } from './call/trace.ts'
import type { ArchiveChecks } from './apply/archive-checks.ts'
import type { Store } from './api/types.ts'
import type { BusyLink } from './write/replicas/busy-link.ts'
import type { RelayDeps } from './wan/relay.ts'
import { ReadPace } from './write/replicas/read-pace.ts'
import { stragglerMs, WritePolicy } from './write/replicas/write-policy.ts'
import type { VolumeTuning } from './volumes/engine/tuning.ts'
import { FreeingCommits } from './volumes/freeing-commits.ts'
import type { ObjectPort } from './volumes/object-port.ts'
import { storeObjects } from './volumes/store-objects.ts'
import { createVolumes } from './volumes/volumes.ts'
import { testWrites } from './admin/write-test.ts'
import { createReleasesAdmin } from './releases/admin.ts'
import type { WanLink } from './wan/wan-link.ts'
import type { RenewingKey } from './roles/renewing-key.ts'

const MiB = 1024 * 1024
/**
 * Upload bytes in flight. Stragglers, frames and uncollected garbage come on top: with 48 MiB a 5 GiB put peaked at 318
 * MiB resident, and with 24 MiB it stays below 200 MiB at the same rate.
 */
const uploadBytesMax = 24 * MiB
/** Sixteen chunks. Gets beyond the budget continue in small parts. A single read uses less (read/download.ts). */
const downloadBytesMax = 64 * MiB
/** Enough for 128 reads that get no share of `downloadBytesMax`. */
const partsBytesMax = 32 * MiB
/** The longest delay that a saturated link between sites is expected to add. */
const wanQueueMs = 6_000
const releaseMs = 1_000

export interface ClientOptions {
  /** Wraps the objects of volumes. A rehearsal refills each range before it is read. */
  readonly volumeObjects?: (objects: ObjectPort) => ObjectPort
  /** Addresses of meta nodes, `host:port`, at least one. */
  readonly meta: readonly string[]
  /** Lets the clients of one process share the addresses that they learn, so that an idle or new one has them too. */
  readonly members?: MemberAddresses | undefined
  /** How long failed calls are retried. Default 20 s. */
  readonly retryMs?: number | undefined
  /** Chunk size of new objects, 64 KiB to 8 MiB. Default 4 MiB. */
  readonly chunkBytes?: number | undefined
  /**
   * Makes mutating calls execute exactly once, despite lost replies and leader changes. The cluster keeps a session for
   * the client. Default true. Without a session, a change whose reply is lost may be applied and still fail.
   */
  readonly sessions?: boolean | undefined
  /**
   * Where metadata reads go. `leader` (default) uses the same connection as other calls. `any` spreads them over the
   * nodes in `meta`; a follower then makes one ReadIndex request per batch of reads. Both are linearizable.
   */
  readonly reads?: 'leader' | 'any' | undefined
  /** The client's zone. Replicas in it are read first. Default: unknown. */
  readonly zone?: string | undefined
  /** Bounds the memory of chunks that are being gathered from streams (body/gather-budget.ts). Default: no bound. */
  readonly gatherBytes?: number | undefined
  /** The write concern of objects and parts that name none. Default `quorum`. */
  readonly write?: WriteConcern | undefined
  /** Set if the cluster may be at another site. */
  readonly wan?: WanLink | undefined
  /** The source of the credentials that `env.net` sends, if they expire. */
  readonly key?: RenewingKey | undefined
  /**
   * What the client adds to the cluster's usage. `downloads`: the bytes that it reads. `gateway`: its own reports, and
   * meta nodes do not count its calls. Default: nothing.
   */
  readonly reports?: 'downloads' | 'gateway' | undefined
  /** Set by a service, whose background tasks the client then reports to the leader. */
  readonly process?: (() => ProcessName) | undefined
  /** Loads the checks that `apply` makes of archives. Without them, it changes none. */
  readonly archiveChecks?: ((store: Store) => Promise<ArchiveChecks>) | undefined
  /** Decides for each chunk whether it is relayed. Only the simulator sets it. */
  readonly isLinkFull?: (() => boolean) | undefined
}

/** Few programs make these calls, so their code is loaded on first use. */
function batchCalls(
  env: Env,
  meta: MetaCaller,
  store: () => Store,
  { archiveChecks }: ClientOptions,
): Pick<Store, 'apply' | 'importUsers'> {
  const archives = (): Promise<ArchiveChecks> =>
    archiveChecks?.(store()) ?? Promise.reject(new StoreError('USAGE', 'this client cannot test an archive'))
  return {
    apply: async (file, given) =>
      (await import('./apply/apply.ts')).applyFile(env, meta, store(), archives, file, given),
    importUsers: async (archive, given) =>
      (await import('./import-users/import-users.ts')).importUsers(env, meta, store().access, archive, given),
  }
}

function busyLinkOf(relay: RelayDeps, options: ClientOptions, { domains }: Placements): BusyLink {
  let machine: string | undefined
  // Only a service knows its machine.
  const isLocal = (target: Target): boolean =>
    domains.machineOf(target) === (machine ??= options.process?.().machine ?? '')
  return { ...relay, isLocal, pace: new ReadPace(relay.clock), isFull: options.isLinkFull }
}

function historyCalls(deps: Parameters<typeof createUndo>[0], store: () => Store): Pick<Store, 'rewind' | 'undo'> {
  return { rewind: new Rewinder(deps, store), undo: createUndo(deps, store) }
}

/** Opens a client. Nothing is sent before the first call. Throws INVALID_ARGUMENT. `tuning` is for tests. */
export function createClient(ports: Env, options: ClientOptions, tuning?: Partial<VolumeTuning & WriteTuning>): Store {
  checkAddresses(options.meta)
  const { wan } = options
  const env = wan === undefined ? ports : { ...ports, net: wan.meter(ports.net) }
  const retryMs = options.retryMs ?? metaTimesDefault.retryMs
  const chunkBytes = chunkBytesOf(options)
  const leader = new MetaClient(env, options.meta, metaTimesOf(retryMs, options), options.members, options.key)
  leader.isGateway = options.reports === 'gateway'
  const once = options.sessions === false ? undefined : new ClientSession(env, leader)
  const reads = readsOf(options) === 'any' ? new FollowerReadClient(env, leader, options.meta) : undefined
  const meta = routeCalls({ leader, once, reads })
  const openStreams = (): ChunkStreams => new ChunkStreams(env, new Set(options.meta.map(hostOf)), options.zone, wan)
  // A client connects on demand, so most never use the second.
  const [streams, second] = [openStreams(), openStreams()]
  const relaying = { clock: env.clock, suspects: new Set<number>() }
  const relay = wan && { ...relaying, uploads: second, pulls: streams }
  const writes = new WritePolicy(env)
  const placements = new Placements(env, meta, writes, retryMs)
  const leases = new Leases(env, meta, placements.space)
  const backgroundWork = new Set<Promise<void>>()
  const shared = { env, meta, streams, retryMs, tuning }
  const upload = {
    ...shared,
    streams: relay?.uploads ?? streams,
    relay,
    busyLink: busyLinkOf({ ...relaying, uploads: streams, pulls: second }, options, placements),
    version: new ClusterVersion(meta),
    gathering: gatheringOf(options),
    leases,
    placements,
    writes,
    budget: new ByteBudget(uploadBytesMax),
    stragglers: new ByteBudget(limits.stragglerBytesMax),
    turns: new PutLimiter(env.clock),
    pool: new BufferPool(chunkBytes, Math.ceil(uploadBytesMax / chunkBytes)),
    chunkBytes,
    background: (work: Promise<void>) => trackIn(backgroundWork, env, work),
  }
  const download = downloadDepsOf(shared, options)
  const deps = { traces: new Traces(env), upload, commits: new Commits(upload, options.write), download }
  const objects = new Objects(deps)
  const freeing = new FreeingCommits(upload)
  const port = storeObjects(deps, objects, freeing)
  const volumeDeps = { ...env, objects: options.volumeObjects?.(port) ?? port }
  const volumes = createVolumes(volumeDeps, { write: options.write, tuning })
  const taskReports = options.process && reportOwnTasks(env, meta, options.process)
  let closing: Promise<void> | undefined

  async function closeAll(): Promise<void> {
    taskReports?.cancel()
    await volumes.close(retryMs)
    const scope = new Scope(env.clock, {}, 'close')
    const over = sleep(env.clock, stragglerMs, scope.signal).catch(() => undefined)
    await Promise.race([over, Promise.all(backgroundWork)])
    scope.abort(new StoreError('CANCELLED', 'late copies are in'))
    scope.close()
    const closedMs = env.clock.monotonicMs()
    await Promise.all(
      [leases, freeing, download.claims, download.reports].flatMap((part) => part?.close(releaseMs) ?? []),
    )
    await once?.close(Math.max(releaseMs / 2, releaseMs - (env.clock.monotonicMs() - closedMs)))
    for (const part of [placements, writes, upload.turns, streams, second, reads, leader]) part?.close()
    await env.net.close()
  }

  const store: Store = {
    put: objects.put.bind(objects),
    get: objects.get.bind(objects),
    head: objects.head.bind(objects),
    ...createVersionCalls(deps),
    ...createChangeFeed(deps),
    stat: objects.stat.bind(objects),
    delete: objects.delete.bind(objects),
    // `bind` keeps only the last overload.
    list: objects.list.bind(objects) as Store['list'],
    copy: objects.copy.bind(objects),
    commit: objects.commit.bind(objects),
    contentTag: (body, limited = {}) =>
      within(env.clock, limited, 'read the content', (signal) => contentTag(upload, body, signal)),
    ...batchCalls(env, meta, () => store, options),
    buckets: createBuckets(env, deps.traces, meta),
    uploads: createUploads(deps),
    ...historyCalls(upload, () => store),
    replica: createReplica(deps),
    volumes: volumes.volumes,
    erasure: createErasure(env, meta, upload.version),
    chunks: createChunks(deps),
    usage: createUsage(env, meta),
    admin: adminOf(deps, options.meta, () => store),
    access: createAccess(env, meta),
    close: () => (closing ??= closeAll()),
  }
  return store
}

function adminOf(deps: ObjectDeps, addresses: readonly string[], store: () => Store): Store['admin'] {
  const { env, meta } = deps.upload
  return {
    ...createAdmin(env, meta, addresses),
    testWrites: (limited = {}) => testWrites(deps, limited),
    releases: createReleasesAdmin(env, withVersionErrors(meta), store),
  }
}

function metaTimesOf(retryMs: number, { wan }: ClientOptions): MetaTimes {
  const connectMs = Math.min(metaTimesDefault.connectMs, retryMs)
  return { ...metaTimesDefault, retryMs, connectMs, queueMs: wan === undefined ? 0 : wanQueueMs }
}

function downloadDepsOf(shared: ReadDeps, { reports }: ClientOptions): DownloadDeps {
  const { env, meta, streams } = shared
  return {
    ...shared,
    budget: new ByteBudget(downloadBytesMax),
    parts: new ByteBudget(partsBytesMax),
    claims: new ReadClaims(env, meta),
    reports: reports === 'downloads' ? new DownloadReports(env.clock, meta) : undefined,
    stripes: new StripeReads(env.clock, streams.readPolicy.choice),
  }
}

/** Keeps `work` in `running` until it settles. */
function trackIn(running: Set<Promise<void>>, { log }: Env, work: Promise<void>): void {
  const quiet = work.catch((error: unknown) => log.debug('late work failed', { reason: String(error) }))
  const entry = quiet.finally(() => running.delete(entry))
  running.add(entry)
}

function checkAddresses(addresses: readonly string[]): void {
  if (addresses.length === 0) {
    throw new StoreError('INVALID_ARGUMENT', 'no meta address: give host:port of at least one meta node')
  }
  for (const address of addresses) checkAddress(address, 'meta address')
}

function chunkBytesOf({ chunkBytes = limits.chunkBytesDefault }: ClientOptions): number {
  if (Number.isInteger(chunkBytes) && chunkBytes >= limits.blockBytes && chunkBytes <= limits.chunkBytesMax) {
    return chunkBytes
  }
  throw new StoreError(
    'INVALID_ARGUMENT',
    `chunk size ${chunkBytes} is out of range: use ${limits.blockBytes} to ${limits.chunkBytesMax}`,
  )
}

function gatheringOf({ gatherBytes }: ClientOptions): GatherBudget | undefined {
  if (gatherBytes === undefined) return undefined
  checkWholeNumber(gatherBytes, 'gatherBytes')
  return new GatherBudget(gatherBytes)
}

function readsOf({ reads = 'leader' }: ClientOptions): 'leader' | 'any' {
  if (reads === 'leader' || reads === 'any') return reads
  throw new StoreError('INVALID_ARGUMENT', `reads ${JSON.stringify(reads)} is unknown: use leader or any`)
}
