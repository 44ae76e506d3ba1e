/**
 * MinIO's health routes, which compose files, load balancers and `mc ready` ask without a signature.
 *
 * Invariants: a bucket named `minio` is not hidden. The reasons name no node, because anyone may ask.
 */

import { readHead, type Site } from '../../../core/s3/request/head.ts'
import { subresources } from '../../../core/s3/request/subresources.ts'
import { copiesDefault, majority } from '../../../model/limits.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { RawWebHandler, RawWebRequest, WebPage } from '../../../ports/web.ts'
import type { ClusterStatus, StatusDisk, StatusNode } from '../../../sdk/api/admin-types.ts'
import type { Store } from '../../../sdk/api/types.ts'
import type { GatewayAccess } from '../../access/gateway-access.ts'

const route = /^\/minio\/(health\/(live|ready|cluster|cluster\/read))(?:\?|$)/
/** However many probes arrive, the leader is asked for its status only this often. */
const statusAgeMs = 1000
const statusMs = 2000
const listAgeMs = 30_000
/** Kubernetes gives a probe one second. */
const lookupMs = 500

export interface HealthParts {
  readonly clock: Clock
  readonly store: Store
  readonly access: Pick<GatewayAccess, 'knowsBucket'>
  readonly site: Site
  readonly isReady: () => boolean
}

interface Probe {
  readonly key: string
  readonly name: string
  readonly isForMaintenance: boolean
}

function probeOf(request: RawWebRequest, site: Site): Probe | undefined {
  const match = route.exec(request.target)
  if (match === null || (request.method !== 'GET' && request.method !== 'HEAD')) return undefined
  const [path, key = '', name = ''] = match
  const { method, rawHeaders, from, isTls } = request
  const { headers, isVirtualHost } = readHead({ method, rawHeaders, from, isTls, target: path }, site)
  const query = new URLSearchParams(request.target.slice(path.length))
  const isS3 = (one: string): boolean => subresources.has(one) || /^(x-amz-|signature$|versionid$)/i.test(one)
  if (isVirtualHost || headers['authorization']?.startsWith('AWS') || [...query.keys()].some(isS3)) return undefined
  return { key, name, isForMaintenance: name.startsWith('cluster') && query.get('maintenance') === 'true' }
}

function serves({ health, mode, disks }: StatusNode): boolean {
  const works = ({ state, heard }: StatusDisk): boolean => heard && state !== 'failed' && state !== 'read-only'
  return health === 'up' && mode === 'active' && disks.some(works)
}

/** Full disks and damaged objects fail no probe while every node serves: a balancer would also stop reads and deletes. */
function clusterProblem(status: ClusterStatus, probe: Probe): string | undefined {
  const { nodes, codes, chunks, tolerance, mayWriteAlone = false } = status
  const isWhole = nodes.length > 0 && nodes.every((node) => node.mode === 'decommissioned' || serves(node))
  const isForWrites = probe.name === 'cluster'
  const fails = isForWrites ? codes.some(({ code }) => code === 'PUTS_REFUSED') : chunks.lost > 0
  if (fails && !isWhole) return `too few storage nodes are up to ${isForWrites ? 'write' : 'read every object'}`
  if (!probe.isForMaintenance) return undefined
  const machines = new Set(nodes.filter(serves).map(({ machine }) => machine)).size
  const hasSpare =
    (tolerance?.machines ?? 0) > 0 && (!isForWrites || mayWriteAlone || machines > majority(copiesDefault))
  return hasSpare ? undefined : 'the cluster cannot lose a machine'
}

function pageOf({ isForMaintenance }: Probe, problem: string | undefined): WebPage {
  const headers = { 'content-type': 'text/plain; charset=utf-8', 'cache-control': 'no-store' }
  if (problem === undefined) return { status: 200, headers, body: '' }
  return { status: isForMaintenance ? 412 : 503, headers, body: `${problem}: see "holdfast status"\n` }
}

/** Shares one call of `load` among all callers within `ageMs`. A failure gives undefined. */
function shared<T>(clock: Clock, ageMs: number, load: () => Promise<T>): () => Promise<T | undefined> {
  let last: { readonly atMs: number; readonly value: Promise<T | undefined> } | undefined
  return () => {
    const atMs = clock.monotonicMs()
    if (last === undefined || atMs - last.atMs >= ageMs) last = { atMs, value: load().catch(() => undefined) }
    return last.value
  }
}

export function withMinioHealth(
  s3: RawWebHandler,
  { clock, store, access, site, isReady }: HealthParts,
): RawWebHandler {
  const statusOf = shared(clock, statusAgeMs, () => store.admin.status({ timeoutMs: statusMs, adaptiveTimeout: true }))
  const problemOf = async (probe: Probe): Promise<string | undefined> => {
    if (probe.name === 'live') return undefined
    if (!isReady()) return 'the gateway is starting, stopping or cut off from the cluster'
    if (probe.name === 'ready') return undefined
    const status = await statusOf()
    return status === undefined ? 'no meta leader answers' : clusterProblem(status, probe)
  }
  const limits = { timeoutMs: lookupMs }
  // A lookup by name would log a failure for each probe.
  const isListed = shared(clock, listAgeMs, async () =>
    (await store.buckets.list(limits)).some(({ name }) => name === 'minio'),
  )
  const isObject = async ({ key }: Probe): Promise<boolean> => {
    if (!isReady() || !(access.knowsBucket('minio') || (await isListed()))) return false
    const page = await store.listPage('minio', { ...limits, prefix: key, limit: 1 }).catch(() => undefined)
    return page?.entries[0]?.key === key
  }
  const answer = async (request: RawWebRequest, probe: Probe): ReturnType<RawWebHandler> => {
    const problem = await problemOf(probe)
    // A public object with the name of a route replaces only a good answer, so it cannot hide a fault.
    const object = problem === undefined && (await isObject(probe)) ? await s3(request) : undefined
    return object !== undefined && object.status < 400 ? object : pageOf(probe, problem)
  }
  return (request) => {
    const probe = probeOf(request, site)
    return probe === undefined ? s3(request) : answer(request, probe)
  }
}
