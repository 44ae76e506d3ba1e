/**
 * The package's public entry point. `connect` creates an SDK client with the real drivers.
 *
 *     import { connect } from 'holdfast'
 *     const store = await connect({ meta: ['127.0.0.1:7400'] })
 *     await store.put('photos', 'cat.jpg', bytes)
 *     await store.close()
 */

import './launch/node-version.ts'
import { createArchives } from '../replication/archive/admin/archives.ts'
import type { Archives } from '../replication/archive/admin/types.ts'
import type { TakeoverOptions, TakeoverReport } from '../replication/takeover/types.ts'
import type { Store } from '../sdk/api/types.ts'
import { type ClusterChoice, findCluster, findConnection } from './find-cluster.ts'
import { openStore, type StoreOptions } from './open-store.ts'

export { type ApplyFileOptions, parseApplyFile, readApplyFile } from '../config/apply/file.ts'
export type { ClientCertificate } from '../config/client-security.ts'
export { parseMinioArchive, readMinioArchive } from '../config/minio/archive.ts'
export type { WebIdentitySettings } from '../config/credentials/web-identity.ts'
export { type ErrorCode, type ErrorDetails, isStoreError, type Outcome, StoreError } from '../model/errors.ts'
export type * from '../replication/archive/admin/types.ts'
export type * from '../replication/takeover/types.ts'
export type * from '../sdk/api/access-types.ts'
export type * from '../sdk/access/identity-types.ts'
export type * from '../sdk/api/admin-types.ts'
export { parseCors, parseLifecycle } from '../sdk/apply/bucket-rules.ts'
export type * from '../sdk/apply/types.ts'
export type * from '../sdk/rewind/types.ts'
export type * from '../sdk/api/bucket-types.ts'
export type * from '../sdk/api/erasure-types.ts'
export type * from '../sdk/api/gateway-types.ts'
export type * from '../sdk/clock/types.ts'
export type * from '../sdk/tasks/types.ts'
export type { WorkProgress } from '../model/tasks/progress.ts'
export type * from '../sdk/import-users/types.ts'
export type * from '../sdk/roles/types.ts'
export type * from '../sdk/endpoint/types.ts'
export type * from '../sdk/alerts/types.ts'
export type * from '../sdk/enrollment/types.ts'
export type * from '../sdk/master-key/types.ts'
export type * from '../sdk/disks/types.ts'
export type * from '../sdk/machines/types.ts'
export type * from '../sdk/defaults/types.ts'
export type * from '../sdk/undo/restore-types.ts'
export type * from '../sdk/undo/types.ts'
export type * from '../sdk/rescue/types.ts'
export type * from '../sdk/drills/types.ts'
export type * from '../sdk/releases/types.ts'
export type { MachineRelease, Release, ReleaseState } from '../model/releases/release.ts'
export type * from '../sdk/usage/types.ts'
export type * from '../sdk/api/object-types.ts'
export type * from '../sdk/api/space-types.ts'
export type * from '../sdk/api/replication/change-types.ts'
export type * from '../sdk/api/replication/job-types.ts'
export type * from '../sdk/api/replication/replica-types.ts'
export type * from '../sdk/api/upload-types.ts'
export type * from '../sdk/api/volume-types.ts'
export type * from '../sdk/api/types.ts'
export type * from '../sdk/api/maintenance-types.ts'

export interface ConnectOptions extends ClusterChoice, StoreOptions {}

/** The meta addresses that `connect` would use. Throws USAGE if no cluster is configured. */
export function findMeta(options: ConnectOptions): readonly string[] {
  return findCluster(options, process.env)
}

/**
 * Opens a client of one cluster. Nothing is sent before the first call. Throws USAGE or INVALID_ARGUMENT, or
 * UNAUTHENTICATED for an incomplete access key.
 */
export async function connect(options: ConnectOptions = {}): Promise<Store> {
  return openStore(findConnection(options, process.env), options)
}
export type { DomainCounts, FailureTolerance } from '../model/disks/tolerance.ts'

/** Declares that this restored cluster replaces the original, and resumes what is suspended (docs/operating/takeover.md). */
export async function takeOver(store: Store, options?: TakeoverOptions): Promise<TakeoverReport> {
  const { takeOverWith } = await import('../replication/takeover/take-over.ts')
  return takeOverWith(store, (await import('./replicator/s3-env.ts')).s3Env(), options)
}

/** Manages the archives of the store's cluster (docs/operating/archive.md). */
export function archivesOf(store: Store): Archives {
  return createArchives(store, async () => (await import('./replicator/s3-env.ts')).s3Env())
}
