/**
 * Takes over the archives of the original, with their points and settings.
 *
 * Invariant: the store names the new owner before the cluster has a job that writes there.
 */

import type { Credentials } from '../../model/access/security.ts'
import {
  type ArchiveAccess,
  type ArchivePlace,
  inDirectory,
  isDirectory,
  isSamePlace,
} from '../../model/archive/place.ts'
import {
  archiveAccessOf,
  archiveSpecOf,
  newArchiveJob,
  parsedObject,
  placeName,
  type SuspendedArchive,
} from '../../model/archive/spec.ts'
import { archiveStateOf } from '../../model/archive/state.ts'
import { partialSpecOf, sourceJobOf, suspendedOf } from '../../model/archive/suspended.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { removeArchive } from '../archive/admin/archives.ts'
import { requireExportedKey, testStore, withFiles } from '../archive/admin/configure.ts'
import { changeSpec } from '../archive/admin/operator.ts'
import { testDirectory } from '../archive/admin/test-directory.ts'
import { signsOfUse, writerOf } from '../archive/owner.ts'
import { createPairedJob } from '../jobs/create.ts'
import { leave, type Step, type Takeover } from './step.ts'

const dayMs = 86_400_000
export const forceAdvice = 'if this cluster is the one to keep, stop the other and add --force'

export async function accessOf({ store, signal }: Takeover, job: Job): Promise<ArchiveAccess> {
  return archiveAccessOf(job, await store.admin.jobs.secret(job, { signal }))
}

/** The original's key may have been revoked. That of the restore comes last, because it is often a person's own. */
async function accessesOf(takeover: Takeover, source: Job, archive: SuspendedArchive): Promise<ArchiveAccess[]> {
  const { place = archiveSpecOf(source).place } = archive
  if (isDirectory(place)) return [{ place }]
  const secret = parsedObject(await takeover.store.admin.jobs.secret(source, { signal: takeover.signal }))
  const { originals, ...ofRestore } = (secret ?? {}) as Credentials & { originals?: Record<string, Credentials> }
  const fits = archive.place === undefined && ofRestore.sessionToken === undefined
  const keys = [takeover.credentials, originals?.[archive.name], fits ? ofRestore : undefined]
  return keys.flatMap((credentials) => (credentials ? { place, credentials } : []))
}

/** Resolves to what `use` gives for the first key that the store accepts. */
async function withAnyKey<T>(
  accesses: readonly ArchiveAccess[],
  use: (access: ArchiveAccess) => Promise<T>,
): Promise<T> {
  let refusal = 'the cluster has no key of the store'
  for (const access of accesses) {
    try {
      return await use(access)
    } catch (error) {
      const { code, message } = asStoreError(error, 'test the store')
      if (code !== 'UNAUTHENTICATED' && code !== 'PERMISSION_DENIED') throw error
      refusal = message
    }
  }
  return leave(`${refusal}. Give a key that may write, with --new-key`)
}

/** Makes this cluster the owner, unless the archive is read-only. A copy of a bucket gets its marker here. */
async function claim(
  takeover: Takeover,
  access: ArchiveAccess,
  settings: SuspendedArchive['settings'],
): Promise<ArchiveAccess> {
  if (!inDirectory(access)) return testStore(takeover, access, settings, 'take over').then(() => access)
  const use = settings.readOnly ? 'read' : 'take over'
  return { place: (await testDirectory(takeover, { place: access.place, use, sharedFilesystem: true })).place }
}

function adoption(takeover: Takeover, source: Job, archive: SuspendedArchive, name: string): Step {
  const { store, signal } = takeover
  const { place: sourcePlace, restoredPoint } = archiveSpecOf(source)
  const { place = sourcePlace } = archive
  // The restore may have read a copy in the other kind of store.
  const { awayMs: _awayMs, ...ofBucket } = archive.settings
  const settings = isDirectory(place) ? { ...archive.settings, lockMs: 0 } : ofBucket
  const lock =
    settings.lockMs > 0
      ? `, and its lock of ${Number((settings.lockMs / dayMs).toPrecision(3))}d`
      : archive.settings.lockMs > 0
        ? ', without its lock'
        : ''
  const base = archive.place === undefined && restoredPoint !== undefined && { basePoint: restoredPoint }
  return {
    subject: 'archive',
    name,
    text: settings.readOnly
      ? `attach ${placeName(place)} read-only`
      : `take over ${placeName(place)} with its points and settings${lock}`,
    check: async () => {
      if (!settings.readOnly) requireExportedKey(await store.admin.status({ signal }))
    },
    run: async () => {
      const claimed = await withAnyKey(await accessesOf(takeover, source, archive), async (access) => {
        const sign = takeover.force === true ? undefined : await signOfOriginal(takeover, source, archive, access)
        if (sign !== undefined) leave(`${sign}: ${forceAdvice}`)
        return claim(takeover, access, settings)
      }).catch((cause: unknown) => {
        const { code, message } = asStoreError(cause, 'take over the archive')
        const otherwise = `To do without this archive, run "holdfast archive rm --name ${source.name}"`
        throw new StoreError(code, `${message}. ${otherwise}`, { cause })
      })
      const job = newArchiveJob(name, claimed, { ...settings, ...base })
      await createPairedJob(store, job, signal, 'repeat the command')
    },
  }
}

/** True if a job other than that of the restore has the archive at this place. */
function hasOwnJob(jobs: readonly Job[], place: ArchivePlace | undefined): boolean {
  const source = sourceJobOf(jobs)
  const places = jobs.flatMap((job) => (job === source ? [] : (partialSpecOf(job).place ?? [])))
  return place !== undefined && places.some((own) => isSamePlace(own, place))
}

/** The original's archives that the cluster does not have yet. */
function awaitedArchives(jobs: readonly Job[]): SuspendedArchive[] {
  const source = sourceJobOf(jobs)
  return (suspendedOf(jobs)?.archives ?? []).filter(
    ({ place }) => !hasOwnJob(jobs, place ?? (source && partialSpecOf(source).place)),
  )
}

/** The archives of this cluster that another one has taken over, as a trial may have by mistake. */
function lostArchives(jobs: readonly Job[]): Job[] {
  return jobs.filter(
    (job) =>
      partialSpecOf(job).readOnly === false &&
      Object.values(archiveStateOf(job).runs ?? {}).some(({ failure }) => failure?.code === 'WRONG_CLUSTER'),
  )
}

/** Makes this cluster the only writer of an archive whose job it has. */
export async function claimAgain(takeover: Takeover, job: Job): Promise<void> {
  const own = await accessOf(takeover, job)
  const { credentials } = takeover
  const given = credentials === undefined || inDirectory(own) ? [] : [{ ...own, credentials }]
  await withAnyKey([...given, own], async (access) => {
    await claim(takeover, access, archiveSpecOf(job))
    if (access !== own) await changeSpec(takeover, job, (spec) => spec, JSON.stringify(access.credentials))
  })
}

/** Release 0.5.0 and `archive add --read-only` keep no settings, and default ones could prune the original's points. */
function unknownSettings({ name, target }: Job): Step {
  const check = async (): Promise<void> =>
    leave(
      `the settings of ${target} are unknown, so it stays read-only: run "holdfast archive add --to URL" with a new prefix`,
    )
  return { subject: 'archive', name, text: '', check, run: check }
}

function retrieval(takeover: Takeover, job: Job): Step {
  const run = (): Promise<void> => claimAgain(takeover, job)
  return { subject: 'archive', name: job.name, text: `take back ${job.target} from the other cluster`, run }
}

export function archiveSteps(takeover: Takeover, jobs: readonly Job[]): Step[] {
  const source = sourceJobOf(jobs)
  const names = new Set(jobs.flatMap(({ kind, name }) => (kind === 'archive' ? name : [])))
  const adoptions = awaitedArchives(jobs).flatMap((archive) => {
    let name = archive.name
    for (let number = 2; names.has(name); number++) name = `${archive.name.slice(0, 58)}-${number}`
    names.add(name)
    return source ? adoption(takeover, source, archive, name) : []
  })
  const own = jobs.filter(({ kind }) => kind === 'archive')
  if (adoptions.length === 0 && own.every((job) => partialSpecOf(job).readOnly)) return own.map(unknownSettings)
  return [...adoptions, ...lostArchives(jobs).map((job) => retrieval(takeover, job))]
}

async function useOf(takeover: Takeover, access: ArchiveAccess): ReturnType<typeof signsOfUse> {
  if (inDirectory(access)) return testDirectory(takeover, { place: access.place, use: 'read' })
  const writer = await writerOf(takeover.store, takeover.signal)
  return withFiles(takeover, access, (files) => signsOfUse(files, writer))
}

/** What shows that the original still uses this archive. Rejects if the store fails. */
async function signOfOriginal(
  takeover: Takeover,
  source: Job,
  archive: SuspendedArchive,
  access: ArchiveAccess,
): Promise<string | undefined> {
  if (archive.settings.readOnly) return undefined
  const { suspended } = archiveSpecOf(source)
  // The restore has listed only the archive that it read.
  const sinceMs = Math.max(suspended?.newestStoredMs ?? 0, archive.place === undefined ? 0 : source.createdMs)
  const { isForeign, newestPointMs } = await useOf(takeover, access)
  if (!isForeign || newestPointMs <= sinceMs) return undefined
  return `${placeName(access.place)} has received a point since the restore began, so the original may still run and have newer data`
}

/** What shows that another cluster still uses an archive. A store that fails shows nothing, and its step is left. */
export async function signOfOtherCluster(takeover: Takeover, jobs: readonly Job[]): Promise<string | undefined> {
  for (const job of lostArchives(jobs)) {
    const access = await accessOf(takeover, job)
    // Its last run has found another owner, so only an answer of the store says otherwise.
    if (
      await useOf(takeover, access).then(
        ({ isForeign }) => isForeign,
        () => true,
      )
    )
      return `another cluster has taken over archive ${quote(job.name)}, and may have replaced this one`
  }
  const source = sourceJobOf(jobs)
  if (source === undefined) return undefined
  for (const archive of awaitedArchives(jobs)) {
    const accesses = await accessesOf(takeover, source, archive)
    const sign = await withAnyKey(accesses, (access) => signOfOriginal(takeover, source, archive, access)).catch(
      () => undefined,
    )
    if (sign !== undefined) return sign
  }
  return undefined
}

/** Forgets the archives once all are taken over. The read-only job goes too, once the archive's own job can do its work. */
export async function retireSource(takeover: Takeover, isComplete: boolean): Promise<void> {
  const { jobs } = await takeover.store.admin.jobs.list({ signal: takeover.signal })
  const [source, suspended] = [sourceJobOf(jobs), suspendedOf(jobs)]
  if (source === undefined) return
  if (isComplete && hasOwnJob(jobs, partialSpecOf(source).place)) {
    // It stays while a refill or an `archive get` reads through it.
    const refusal = await removeArchive(takeover, source).then(
      () => undefined,
      (error: unknown) => asStoreError(error, 'remove the archive'),
    )
    if (refusal === undefined) return
    if (refusal.code !== 'CONDITION_FAILED') throw refusal
  }
  if (suspended !== undefined && awaitedArchives(jobs).length === 0)
    await changeSpec(takeover, source, ({ suspended: _resumed, ...spec }) => spec)
}
