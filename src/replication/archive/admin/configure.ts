/** Adds an archive and changes its settings. The store is tested first, so a mistake changes nothing in the cluster. */

import { folders } from '../../../core/archive/names.ts'
import { checkArchiveName, checkedSettings } from '../../../model/archive/check-settings.ts'
import type { DirectoryTest } from '../../../model/archive/directory-test.ts'
import { sharedFateOf } from '../../../model/archive/location.ts'
import {
  type ArchiveAccess,
  type ArchivePlace,
  type BucketAccess,
  directoryVersion,
  inDirectory,
  isDirectory,
  isSamePlace,
  parseDirectory,
} from '../../../model/archive/place.ts'
import {
  archiveAccessOf,
  archiveJobName,
  archiveNameDefault,
  type ArchiveSpec,
  archiveSpecOf,
  newArchiveJob,
  placeName,
} from '../../../model/archive/spec.ts'
import { partialSpecOf } from '../../../model/archive/suspended.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { quote, volumesBucket } from '../../../model/names.ts'
import { archiveVersion, type Job } from '../../../model/replication/jobs.ts'
import { parseS3Url } from '../../../model/replication/s3-address.ts'
import type { ArchiveFiles } from '../../../ports/archive/files.ts'
import type { ClusterStatus } from '../../../sdk/api/admin-types.ts'
import type { NewArchiveTest } from '../../../sdk/apply/archive-checks.ts'
import { createPairedJob } from '../../jobs/create.ts'
import { S3Connection } from '../../s3/connection.ts'
import { s3ArchiveFiles } from '../files.ts'
import { ownerFileName, writerOf } from '../owner.ts'
import { type ProbeOptions, probeStore } from '../probe.ts'
import { changeSpec, type Operator, requireWritable } from './operator.ts'
import { testDirectory } from './test-directory.ts'
import type { ArchiveChange, NewArchive, NewDirectoryArchive } from './types.ts'

/** Few, because an operator waits. */
const attempts = 4
const noKey = 'a directory has no key and no certificate: leave them out'

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

export async function warnOfUnknownBuckets(
  { store, signal, onWarning }: Operator,
  excluded: readonly string[] = [],
): Promise<void> {
  if (excluded.length === 0) return
  const known = new Set([volumesBucket, ...(await store.buckets.list({ signal })).map(({ name }) => name)])
  for (const name of excluded) if (!known.has(name)) onWarning?.(`the excluded bucket ${name} does not exist`)
}

export async function withFiles<T>(
  { env, signal }: Operator,
  { place, credentials }: BucketAccess,
  use: (files: ArchiveFiles) => Promise<T>,
): Promise<T> {
  const connection = new S3Connection(env, { ...place, credentials, attempts })
  try {
    return await use(s3ArchiveFiles(connection, place.bucket, place.prefix, signal))
  } finally {
    connection.close()
  }
}

export async function testStore(
  { store, env, signal, onWarning }: Operator,
  { place, credentials }: BucketAccess,
  { readOnly, lockMs }: Pick<ArchiveSpec, 'readOnly' | 'lockMs'>,
  claim: ProbeOptions['claim'] = 'if free',
): Promise<void> {
  if (!credentials?.accessKeyId || !credentials.secretAccessKey)
    invalid("the store's key is incomplete: give its id and its secret")
  if (credentials.sessionToken !== undefined) invalid("the store's key is temporary: give one without a session token")
  const { bucket, prefix } = place
  const connection = new S3Connection(env, { ...place, credentials, attempts })
  try {
    if (readOnly) {
      for await (const _file of s3ArchiveFiles(connection, bucket, prefix, signal).list(folders.points)) return
      throw new StoreError('NOT_FOUND', `${placeName(place)} holds no point: check the bucket and the prefix`)
    }
    const writer = await writerOf(store, signal)
    const { warnings } = await probeStore(connection, { bucket, prefix, writer, lockMs, claim }, signal)
    // A gateway can have any name. But then the file that the test has just written is in this cluster.
    const here = await store.head(bucket, prefix + ownerFileName(writer.clusterId), { signal }).catch(() => undefined)
    if (here !== undefined) invalid(`${placeName(place)} is in this cluster: use a store that outlives it`)
    for (const warning of warnings) onWarning?.(warning)
  } finally {
    connection.close()
  }
}

async function refuseSamePlace({ store, signal }: Operator, place: ArchivePlace): Promise<void> {
  for (const job of (await store.admin.jobs.list({ signal })).jobs) {
    const other = partialSpecOf(job)
    if (!other.place || !isSamePlace(other.place, place)) continue
    const exists = `archive ${quote(job.name)} already exists at ${job.target}`
    const another = isDirectory(place) ? 'an empty directory' : 'another bucket or prefix'
    const orElse = other.readOnly ? ', or run "holdfast takeover" if this cluster replaces its writer' : ''
    throw new StoreError('ALREADY_EXISTS', `${exists}: give ${another}${orElse}`)
  }
}

async function checkCluster(operator: Operator, name: string, place: ArchivePlace, readOnly: boolean): Promise<void> {
  const { store, signal } = operator
  const { clusterVersion, notices, archives = [] } = await store.admin.status({ signal })
  const [what, needed] = isDirectory(place)
    ? ['an archive in a directory', directoryVersion]
    : ['an archive', archiveVersion]
  if (clusterVersion < needed) {
    const found = `the cluster runs version ${clusterVersion}, ${what} needs ${needed}`
    throw new StoreError('INCOMPATIBLE_VERSION', `${found}: upgrade all nodes, then run "holdfast upgrade"`)
  }
  for (const other of archives) {
    const exists = `archive ${quote(other.name)} already exists at ${other.target}`
    if (other.name === name)
      throw new StoreError('ALREADY_EXISTS', `${exists}: use "holdfast archive set", or give another --name`)
  }
  // Only its test shows which disk is at a path.
  if (!isDirectory(place)) await refuseSamePlace(operator, place)
  // A caller without the rights must not mark the store as this cluster's.
  await store.admin.jobs.secret(archiveJobName(name), { signal }).catch((error: unknown) => {
    if (asStoreError(error, 'add the archive').code !== 'NOT_FOUND') throw error
  })
  if (!readOnly) requireExportedKey({ notices })
}

export function requireExportedKey({ notices }: Pick<ClusterStatus, 'notices'>): void {
  if (notices.some(({ code }) => code === 'MASTER_KEY_NOT_EXPORTED')) {
    const advice = 'run "holdfast master-key export FILE" first, and keep the file outside the cluster'
    throw new StoreError(
      'CONDITION_FAILED',
      `only the master key opens an archive, and it has not been exported: ${advice}`,
    )
  }
}

function checkedAccess(given: NewArchive | NewDirectoryArchive): ArchiveAccess {
  const { place, credentials } = (given ?? {}) as Partial<NewArchive>
  if (typeof place === 'object' && place !== null && 'path' in place) {
    if (credentials !== undefined) invalid(noKey)
    return { place: parseDirectory(place.path) }
  }
  if (!place?.bucket) invalid('the archive has no place: give the origin and the bucket of a store, or a path')
  const address = parseS3Url(`${place.origin}/${place.bucket}/${place.prefix ?? ''}`)
  return { ...(given as NewArchive), place: { ...place, ...address } }
}

/** Resolves to the access, with what identifies a directory. */
export async function testNewArchive(
  operator: Operator,
  { name, access, lockMs, sharedFilesystem }: NewArchiveTest,
  use: Exclude<DirectoryTest['use'], 'take over'>,
): Promise<ArchiveAccess> {
  const readOnly = use === 'read'
  await checkCluster(operator, name, access.place, readOnly)
  if (!inDirectory(access)) {
    await testStore(operator, access, { readOnly, lockMs }, use === 'check' ? 'never' : 'if free')
    return access
  }
  const { place, location } = await testDirectory(operator, { place: access.place, use, sharedFilesystem })
  const fate = sharedFilesystem ? undefined : sharedFateOf(location)
  if (fate !== undefined)
    operator.onWarning?.(`${place.path} ${fate}, so it does not protect against the loss of a drive or of the site`)
  // A directory that has no marker yet is none of the disks that share its path.
  if (use !== 'check' || place.id !== undefined) await refuseSamePlace(operator, place)
  return { place }
}

export async function addArchive(operator: Operator, given: NewArchive | NewDirectoryArchive): Promise<Job> {
  const { store, signal, name = archiveNameDefault } = operator
  checkArchiveName(name)
  const access = checkedAccess(given)
  const [settings, readOnly] = [checkedSettings(given, access.place), given.readOnly === true]
  if (readOnly && Object.keys(settings).length > 0) invalid('a read-only archive has no settings: leave them out')
  const sharedFilesystem = 'sharedFilesystem' in given && given.sharedFilesystem === true
  if (sharedFilesystem && !inDirectory(access))
    invalid('only a directory has a filesystem: leave out --shared-filesystem')
  const lockMs = settings.lockMs ?? 0
  const tested = await testNewArchive(operator, { name, access, lockMs, sharedFilesystem }, readOnly ? 'read' : 'write')
  await warnOfUnknownBuckets(operator, settings.excluded)
  const job = newArchiveJob(name, tested, { ...settings, readOnly })
  return createPairedJob(store, job, signal, '"holdfast archive status" shows whether it was added')
}

export async function changeArchive(operator: Operator, job: Job, change: ArchiveChange): Promise<void> {
  const { store, signal } = operator
  const { credentials, ca } = change
  const before = archiveSpecOf(job)
  const settings = checkedSettings(change, before.place)
  if (Object.keys(settings).length > 0) requireWritable(job)
  else if (credentials === undefined && ca === undefined)
    invalid('there is nothing to change: give a setting or a new key')
  if (isDirectory(before.place) && (credentials ?? ca) !== undefined) invalid(noKey)
  const changed = (spec: ArchiveSpec): ArchiveSpec => ({
    ...spec,
    ...settings,
    place: { ...spec.place, ...(ca !== undefined && { ca }) },
  })
  if (credentials !== undefined || ca !== undefined || settings.lockMs) {
    const spec = changed(before)
    const secret = credentials ? JSON.stringify(credentials) : await store.admin.jobs.secret(job, { signal })
    const access = archiveAccessOf({ name: job.name, spec: JSON.stringify(spec) }, secret)
    if (!inDirectory(access)) await testStore(operator, access, spec)
  }
  await warnOfUnknownBuckets(operator, settings.excluded)
  await changeSpec(operator, job, changed, credentials && JSON.stringify(credentials))
}
