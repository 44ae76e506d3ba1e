/** Reads the parts of the cluster that a file names, and only those, so that a caller needs no further rights. */

import type { Field } from '../../model/document-field.ts'
import { batchCallsMax } from '../../model/apply/batch.ts'
import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { GroupEntry } from '../access/identity-types.ts'
import type { UserEntry } from '../api/access-types.ts'
import type { BucketDetails } from '../api/bucket-types.ts'
import type { Store } from '../api/types.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { RoleEntry } from '../roles/types.ts'
import type { AccessKind } from './read/access.ts'
import type { ErasurePolicy, Quota } from './read/buckets.ts'
import type { Wanted } from './read/file.ts'
import type { Named } from './read/values.ts'

export type Readers = Pick<Store, 'buckets' | 'erasure' | 'admin' | 'access' | 'usage'>

type ByName<T> = ReadonlyMap<string, T | undefined>

interface ObservedBuckets {
  readonly buckets: ByName<BucketDetails>
  /** The cluster has the empty name. */
  readonly quotas: ByName<Quota>
  readonly erasure: ByName<ErasurePolicy>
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

export type Observed = ObservedBuckets & ObservedAccess & { readonly alerts: ByName<holdfast.v1.AlertTargetEntry> }

const readsAtOnce = 32

/** Gives a denial the place that needs the right. */
function located(field: Field, error: unknown): never {
  if (isStoreError(error) && error.code === 'PERMISSION_DENIED') field.fail(error.message, error.code)
  throw error
}

/** Reads a list only if something needs it. */
async function listFor<T>(field: Field | undefined, list: () => Promise<readonly T[]>): Promise<readonly T[]> {
  return field === undefined ? [] : list().catch((error: unknown) => located(field, error))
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

async function observeBuckets(store: Readers, wanted: Wanted, signal: AbortSignal): Promise<ObservedBuckets> {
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
  return {
    // A user who may only create buckets is denied a missing one. If it exists after all, its creation is refused.
    buckets: await readEach(buckets, (name) => store.buckets.get(name, { signal }), ['NOT_FOUND', 'PERMISSION_DENIED']),
    quotas: new Map(
      quotas.map(({ bucket, bytesMax: bytes, objectsMax: objects }) => [
        bucket ?? '',
        bytes + objects === 0 ? undefined : { ...(bytes > 0 && { bytes }), ...(objects > 0 && { objects }) },
      ]),
    ),
    erasure: await readEach(
      buckets.filter(({ erasure }) => erasure !== undefined),
      erasureOf,
    ),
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

export async function observe(
  store: Readers,
  meta: MetaCaller,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<Observed> {
  return {
    ...(await observeBuckets(store, wanted, signal)),
    ...(await observeAccess(store, meta, wanted, signal)),
    alerts: await observeAlerts(meta, wanted, signal),
  }
}
