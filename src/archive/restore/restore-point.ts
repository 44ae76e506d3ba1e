/**
 * Creates the directory of a new cluster's first meta node from a point. Its chunks then await refill.
 *
 * Invariant: the original may still run. So the cluster gets a new id, and rejects the certificates of the original's nodes.
 */

import { fromUtf8 } from '../../base/bytes.ts'
import { encode } from '../../base/schema.ts'
import type { JobSettings } from '../../core/meta/jobs/schema.ts'
import { readAuthority } from '../../core/meta/machines/read.ts'
import { authorityRecord, machineKeys } from '../../core/meta/machines/schema.ts'
import { accessRecord, type Revocation, revocationsRecord } from '../../core/meta/schema/access-records.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { unsealAuthority } from '../../meta/enrollment/sealed-key.ts'
import { isPlainKey } from '../../meta/identity/identify.ts'
import { decryptSecret } from '../../meta/jobs/secrets.ts'
import { KeyRing } from '../../meta/keys/ring.ts'
import { type FirstMember, restoreDirectory, withStore } from '../../meta/recovery/restore.ts'
import { stateName } from '../../meta/state/machine.ts'
import { createPoints, type MetaPoints } from '../../meta/state/queries.ts'
import type { NodeStores } from '../../meta/wal/backend.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { type Credentials, nodeRoles } from '../../model/access/security.ts'
import { archiveSpecOf, parsedObject } from '../../model/archive/spec.ts'
import { StoreError } from '../../model/errors.ts'
import { newestVersion } from '../../model/version.ts'
import type { Kv, KvOperation } from '../../ports/kv.ts'
import type { Authority } from '../../ports/security/enrollment.ts'
import type { OnWork } from '../../server/restore/progress.ts'
import { loadImage } from '../image/load.ts'
import type { Archive, ArchiveEnv, Point } from '../types.ts'
import type { OriginalArchive } from './source-job.ts'

type RestoreEnv = Pick<ArchiveEnv, 'clock' | 'crypto'>

interface PointRestore extends Pick<FirstMember, 'node' | 'addresses'> {
  /** It has listed its points, so it knows the earlier master keys. */
  readonly archive: Pick<Archive, 'table' | 'masterKeys'>
  readonly point: Point
  /** The first replica limit. */
  readonly replicas: number
  /** Leaves out jobs, alert targets and all else that contacts another host. */
  readonly isRehearsal?: boolean | undefined
  /** True if the operator has shown a copy of the point's own master key. */
  readonly isKeyExported?: boolean | undefined
  readonly onWork?: OnWork | undefined
  readonly signal: AbortSignal
}

export interface RestoredPoint {
  readonly clusterId: string
  /** The key of the point's time, which the meta node needs. */
  readonly masterKey: Uint8Array
  /** Undefined if the original did not hold its CA, as with separate nodes. */
  readonly authority: Authority | undefined
  /** False if the cluster has no valid admin key to give to its machines. */
  readonly hasAdminKey: boolean
  readonly archives: readonly OriginalArchive[]
}

function masterKeyOf({ crypto }: RestoreEnv, { archive, point }: PointRestore): Uint8Array {
  const check = point.image.masterKeyCheck
  const key = archive.masterKeys().find((one) => masterKeyCheck(crypto, one) === check)
  if (key !== undefined) return key
  throw new StoreError('CONDITION_FAILED', `point ${point.id} needs the master key with the check value ${check}`)
}

/** The clients keep their CA, so the original's certificates stay trusted. New machines get other node ids. */
async function revocationsOf(kv: Kv, points: MetaPoints, revokedMs: number): Promise<Revocation[]> {
  const found = new Map(points.revocations().map((one) => [`${one.role}/${one.node}`, one]))
  for (const role of nodeRoles) {
    const gte = machineKeys.usedId(role, '')
    for await (const { key } of kv.iterate({ gte, lt: machineKeys.usedId(role, '~') })) {
      const node = fromUtf8(key.subarray(gte.length)) ?? ''
      found.set(`${role}/${node}`, { role, node, revokedMs: Math.max(revokedMs, points.revokedMs(role, node) ?? 0) })
    }
  }
  return [...found.values()]
}

async function adoptSecurity(
  { clock, crypto }: RestoreEnv,
  kv: Kv,
  { point, isKeyExported }: PointRestore,
  masterKey: Uint8Array,
): Promise<Pick<RestoredPoint, 'authority' | 'hasAdminKey'>> {
  const points = createPoints((key) => kv.getSync(key))
  const nowMs = Math.ceil(Math.max(clock.wallMs(), point.image.timeMs))
  const access = points.access()
  // The next key of an unfinished rotation is in no point.
  const ring = access.ring && { ring: { ...access.ring, next: [] } }
  const writes: KvOperation[] = [
    { type: 'put', key: keys.access(), value: encode(accessRecord, { ...access, ...ring, copyOf: '' }) },
    { type: 'put', key: keys.revocations(), value: encode(revocationsRecord, await revocationsOf(kv, points, nowMs)) },
  ]
  const stored = readAuthority(points.records)
  if (stored !== undefined) {
    const value = encode(authorityRecord, { ...stored, exportedCheck: isKeyExported ? access.masterKeyCheck : '' })
    writes.push({ type: 'put', key: machineKeys.authority(), value })
  }
  await kv.batch(writes, { sync: true })
  const admin = stored && points.user(stored.adminUser.name)
  const adminKeys = admin !== undefined && admin.number === stored?.adminUser.number ? admin.keys : []
  return {
    authority: stored && unsealAuthority(new KeyRing({ crypto, masterKey }, points).all(), stored),
    hasAdminKey: adminKeys.some((id) => isPlainKey(points, id, nowMs)),
  }
}

function originalArchives(
  { crypto }: RestoreEnv,
  kv: Kv,
  jobs: JobSettings[],
  masterKey: Uint8Array,
): OriginalArchive[] {
  const ring = new KeyRing(
    { crypto, masterKey },
    createPoints((key) => kv.getSync(key)),
  )
  return jobs.flatMap((job) => {
    const credentials = parsedObject(decryptSecret(ring, job)) as Credentials | undefined
    try {
      return { name: job.name, spec: archiveSpecOf(job), credentials }
    } catch {
      // An archive with unreadable settings did not run at the original either.
      return []
    }
  })
}

/** `stores` is an empty directory, or that of an interrupted call. Rejects with CONDITION_FAILED for any other. */
export async function restorePoint(env: RestoreEnv, stores: NodeStores, options: PointRestore): Promise<RestoredPoint> {
  const { archive, point, node, addresses, onWork } = options
  const { image } = point
  if (image.version > newestVersion) {
    const problem = `point ${point.id} has cluster version ${image.version}, but this binary supports ${newestVersion}`
    throw new StoreError('INCOMPATIBLE_VERSION', `${problem}: use a newer one`)
  }
  const masterKey = masterKeyOf(env, options)
  const onProgress = (done: number): void =>
    onWork?.({ work: 'restore', subject: 'load the metadata', unit: 'records', done, total: null })
  const { clusterId, member } = await restoreDirectory(stores, { node, clusterId: image.clusterId }, () =>
    withStore(stores, stateName, async (kv) => {
      const removed = await loadImage(kv, archive.table(point.records), image, { ...options, onProgress })
      const security = await adoptSecurity(env, kv, options, masterKey)
      const archives = originalArchives(env, kv, removed, masterKey)
      return { node, addresses, source: image, copy: true, hasOwnChunks: true, security, archives }
    }),
  )
  return { clusterId, masterKey, ...member.security, archives: member.archives }
}
