/** Reads the parts of the cluster that a file names, and only those, so that a caller needs no further rights. */

import type { Field } from '../../model/document-field.ts'
import { batchCallsMax, clusterCallsVersion } from '../../model/apply/batch.ts'
import { isDirectory } from '../../model/archive/place.ts'
import { archiveJobName } from '../../model/archive/spec.ts'
import { codedWritesVersion } from '../../model/erasure/scheme.ts'
import { type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { GroupEntry } from '../access/identity-types.ts'
import type { UserEntry } from '../api/access-types.ts'
import type { BucketDetails } from '../api/bucket-types.ts'
import type { Store } from '../api/types.ts'
import type { VolumeEntry } from '../api/volume-types.ts'
import type { ClusterDefaults } from '../defaults/types.ts'
import type { EndpointStatus } from '../endpoint/types.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { ClusterVersion } from '../meta/cluster-version.ts'
import type { RoleEntry } from '../roles/types.ts'
import type { UndoList } from '../undo/types.ts'
import type { AccessKind } from './read/access.ts'
import type { ErasurePolicy, Quota } from './read/buckets.ts'
import type { Wanted } from './read/file.ts'
import type { Named } from './read/values.ts'

export type Readers = Pick<Store, 'buckets' | 'erasure' | 'admin' | 'access' | 'usage' | 'volumes'>

type ByName<T> = ReadonlyMap<string, T | undefined>

interface ObservedBuckets {
  readonly buckets: ByName<BucketDetails>
  /** The cluster has the empty name. */
  readonly quotas: ByName<Quota>
  readonly erasure: ByName<ErasurePolicy>
  /** Whether the cluster version lets writers encode. Undefined unless a new policy of the file names no delay. */
  readonly hasCodedWrites: boolean | undefined
  /** The users in the file's ACLs. */
  readonly grantees: ByName<Owner>
}

interface ObservedAccess {
  readonly policies: ByName<string>
  readonly groups: ByName<GroupEntry>
  readonly users: ByName<UserEntry>
  readonly roles: ByName<RoleEntry>
  readonly requestLimits: ByName<number>
  /** The ids of the file's keys that exist with the file's secret. */
  readonly sameSecrets: ReadonlySet<string>
}

export interface StoredArchive {
  readonly job: Job
  /** Only of an archive in a store that the file keeps. */
  readonly secret: string | undefined
}

interface ObservedCluster {
  readonly endpoint: EndpointStatus | undefined
  readonly defaults: ClusterDefaults | undefined
  readonly undo: UndoList | undefined
  /** All of them, if the file names one. */
  readonly archives: ReadonlyMap<string, StoredArchive>
}

interface ObservedVolumes {
  /** The file's volumes, and the snapshots that the missing ones come from. */
  readonly volumes: ByName<VolumeEntry>
  /** For a missing volume, the latest snapshot that keeps a removed one of its name. */
  readonly removedVolumes: ByName<string>
}

export type Observed = ObservedBuckets &
  ObservedVolumes &
  ObservedAccess &
  ObservedCluster & { readonly alerts: ByName<holdfast.v1.AlertTargetEntry> }

const readsAtOnce = 32

/** Gives an error the place that needs the right or the cluster version. */
function located(field: Field, error: unknown): never {
  if (isStoreError(error) && ['PERMISSION_DENIED', 'INCOMPATIBLE_VERSION'].includes(error.code))
    field.fail(error.message, error.code)
  throw error
}

/** Reads only if something needs it. */
async function readFor<T>(field: Field | undefined, read: () => Promise<T>): Promise<T | undefined> {
  return field && read().catch((error: unknown) => located(field, error))
}

async function listFor<T>(field: Field | undefined, list: () => Promise<readonly T[]>): Promise<readonly T[]> {
  return (await readFor(field, list)) ?? []
}

async function readEach<T>(
  all: readonly Named[],
  read: (name: string) => Promise<T | undefined>,
  absent: readonly ErrorCode[] = ['NOT_FOUND'],
): Promise<ByName<T>> {
  const found = new Map<string, T | undefined>()
  const readOne = async ({ name, field }: Named): Promise<void> => {
    found.set(
      name,
      await read(name).catch((error: unknown) =>
        isStoreError(error) && absent.includes(error.code) ? undefined : located(field, error),
      ),
    )
  }
  for (let at = 0; at < all.length; at += readsAtOnce) await Promise.all(all.slice(at, at + readsAtOnce).map(readOne))
  return found
}

async function observeBuckets(
  store: Readers,
  meta: MetaCaller,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<ObservedBuckets> {
  const { buckets } = wanted
  const limited = [wanted, ...buckets].find(({ quota }) => quota !== undefined)
  const quotas = await listFor(limited?.field.near('quota'), () => store.admin.quotas.list({ signal }))
  const grantees = buckets.flatMap(({ settings, field }) =>
    (settings.acl ?? []).flatMap(({ grantee }) =>
      typeof grantee === 'string' ? [] : [{ name: grantee.name, field: field.near('acl') }],
    ),
  )
  const erasureOf = async (name: string): Promise<ErasurePolicy | undefined> => {
    const [one] = (await store.erasure.status(name, { signal })).buckets
    return one?.scheme ? { scheme: one.scheme, afterMs: one.afterMs ?? 0 } : undefined
  }
  const policies = await readEach(
    buckets.filter(({ erasure }) => erasure !== undefined),
    erasureOf,
  )
  const fresh = buckets.find(({ name, erasure }) => erasure && erasure.afterMs === undefined && !policies.get(name))
  return {
    // A user who may only create buckets is denied a missing one. If it exists after all, its creation is refused.
    buckets: await readEach(buckets, (name) => store.buckets.get(name, { signal }), ['NOT_FOUND', 'PERMISSION_DENIED']),
    quotas: new Map(
      quotas.map(({ bucket, bytesMax: bytes, objectsMax: objects }) => [
        bucket ?? '',
        bytes + objects === 0 ? undefined : { ...(bytes > 0 && { bytes }), ...(objects > 0 && { objects }) },
      ]),
    ),
    erasure: policies,
    hasCodedWrites: await readFor(fresh?.field, () => new ClusterVersion(meta).reaches(codedWritesVersion, { signal })),
    grantees: await readEach(grantees, (name) => store.access.users.find(name, { signal })),
  }
}

async function observeAccess(
  { access, usage }: Readers,
  meta: MetaCaller,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<ObservedAccess> {
  const removed = (kind: AccessKind): Named[] => [...wanted.removed[kind]].map(([name, field]) => ({ name, field }))
  const listed = async <T extends { name: string }>(
    [first]: readonly Named[],
    list: () => Promise<T[]>,
  ): Promise<ByName<T>> => new Map((await listFor(first?.field, list)).map((entry) => [entry.name, entry]))
  const limited = wanted.users.find(({ requestLimit }) => requestLimit !== undefined)
  const limits = await listFor(limited?.field, () => usage.limits({ signal }))
  const allKeys = wanted.users.flatMap((user) => user.keys)
  const sameSecrets = new Set<string>()
  for (let at = 0; at < allKeys.length; at += batchCallsMax) {
    const keys = allKeys.slice(at, at + batchCallsMax).map(({ name, secret }) => ({ id: name, secret }))
    const matches = await listFor(
      allKeys[at]?.field,
      async () => (await meta.call('compareSecrets', { keys }, { signal })).matches,
    )
    for (const [i, { id }] of keys.entries()) if (matches[i] === true) sameSecrets.add(id)
  }
  return {
    policies: await readEach([...wanted.policies, ...removed('policy')], (name) =>
      access.policies.get(name, { signal }),
    ),
    groups: await listed([...wanted.groups, ...removed('group')], () => access.groups.list({ signal })),
    users: await listed([...wanted.users, ...removed('user'), ...removed('key')], () => access.users.list({ signal })),
    roles: await listed([...wanted.roles, ...removed('role')], () => access.roles.list({ signal })),
    requestLimits: new Map(limits.map(({ user, requestsPerSecond }) => [user, requestsPerSecond])),
    sameSecrets,
  }
}

async function observeAlerts(meta: MetaCaller, { alerts }: Wanted, signal: AbortSignal): Promise<Observed['alerts']> {
  const compare = alerts.flatMap(({ name, settings }) => (settings ? { name, settings: JSON.stringify(settings) } : []))
  const stored = await listFor(
    alerts[0]?.field,
    async () => (await meta.call('listAlerts', { compare }, { signal })).targets,
  )
  return new Map(stored.map((target) => [target.name, target]))
}

async function observeArchives(
  { admin }: Readers,
  { archives }: Wanted,
  signal: AbortSignal,
): Promise<Observed['archives']> {
  const jobs = await listFor(archives[0]?.field, async () => (await admin.jobs.list({ signal })).jobs)
  const inStores = archives.filter(({ wish }) => wish !== null && !isDirectory(wish.place))
  const secrets = await readEach(inStores, (name) => admin.jobs.secret(archiveJobName(name), { signal }))
  return new Map(
    jobs.filter(({ kind }) => kind === 'archive').map((job) => [job.name, { job, secret: secrets.get(job.name) }]),
  )
}

async function observeCluster(store: Readers, wanted: Wanted, signal: AbortSignal): Promise<ObservedCluster> {
  const { admin } = store
  const { address, defaults, archives, buckets } = wanted
  const settings = Object.values(defaults?.change ?? {}).some((value) => value !== undefined) ? defaults : undefined
  const period = [defaults, ...buckets].find((one) => one?.undoMs !== undefined)?.field.near('undo')
  const uncoded = buckets.find(({ erasure }) => erasure === null)
  // The leader of an older release refuses these calls without naming the cure.
  await readFor((address ?? settings ?? archives[0])?.field, async () => {
    const { clusterVersion } = await admin.status({ signal })
    const needed = settings?.change.erasure ? codedWritesVersion : clusterCallsVersion
    if (clusterVersion >= needed) return
    const found = `the cluster runs version ${clusterVersion}, this needs ${needed}`
    throw new StoreError('INCOMPATIBLE_VERSION', `${found}: upgrade all nodes, then run "holdfast upgrade"`)
  })
  return {
    endpoint: await readFor(address?.field, () => admin.endpoint.get({ signal })),
    defaults: await readFor((settings ?? uncoded)?.field, () => admin.defaults.get({ signal })),
    undo: await readFor(period, () => admin.undo.get(undefined, { signal })),
    archives: await observeArchives(store, wanted, signal),
  }
}

async function observeVolumes({ volumes }: Readers, wanted: Wanted, signal: AbortSignal): Promise<ObservedVolumes> {
  const info = (name: string): Promise<VolumeEntry> => volumes.info(name, { signal })
  const found = await readEach(wanted.volumes, info)
  const missing = wanted.volumes.filter(({ name }) => found.get(name)?.state !== 'ready')
  const sources = missing.flatMap(({ from, field }) => (from === undefined ? [] : { name: from, field }))
  const keptAs = async (volume: string): Promise<string | undefined> =>
    (await volumes.expiring({ volume, kind: 'removed', signal })).at(-1)?.name
  return {
    volumes: new Map([...found, ...(await readEach(sources, info))]),
    removedVolumes: await readEach(missing, keptAs),
  }
}

export async function observe(
  store: Readers,
  meta: MetaCaller,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<Observed> {
  return {
    ...(await observeBuckets(store, meta, wanted, signal)),
    ...(await observeAccess(store, meta, wanted, signal)),
    ...(await observeCluster(store, wanted, signal)),
    ...(await observeVolumes(store, wanted, signal)),
    alerts: await observeAlerts(meta, wanted, signal),
  }
}
