/**
 * Takes over the archives of the original, with their points and settings.
 *
 * Invariant: the store names the new owner before the cluster has a job that writes there.
 */

import { folders, pointIdOf } from '../../core/archive/names.ts'
import type { Credentials } from '../../model/access/security.ts'
import {
  type ArchiveAccess,
  archiveAccessOf,
  archiveSpecOf,
  newArchiveJob,
  placeName,
  type SuspendedArchive,
} from '../../model/archive/spec.ts'
import { archiveStateOf } from '../../model/archive/state.ts'
import { partialSpecOf, sourceJobOf, suspendedOf } from '../../model/archive/suspended.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import { removeArchive } from '../archive/admin/archives.ts'
import { requireExportedKey, testStore, withFiles } from '../archive/admin/configure.ts'
import { changeSpec } from '../archive/admin/operator.ts'
import { checkOwner, writerOf } from '../archive/owner.ts'
import { createPairedJob } from '../jobs/create.ts'
import { leave, type Step, type Takeover } from './step.ts'

const dayMs = 86_400_000
export const forceAdvice = 'if this cluster is the one to keep, stop the other and add --force'

export async function accessOf({ store, signal }: Takeover, job: Job): Promise<ArchiveAccess> {
  return archiveAccessOf(job, await store.admin.jobs.secret(job, { signal }))
}

/** The original's key may have been revoked. That of the restore comes last, because it is often a person's own. */
async function keysOf(takeover: Takeover, source: Job, { name, place }: SuspendedArchive): Promise<Credentials[]> {
  const secret: Credentials & { originals?: Record<string, Credentials> } = (await accessOf(takeover, source))
    .credentials
  const { originals, ...ofRestore } = secret
  const fits = place === undefined && ofRestore.sessionToken === undefined
  return [takeover.credentials, originals?.[name], fits ? ofRestore : undefined].filter((key) => key !== undefined)
}

/** Resolves to what `use` gives for the first key that the store accepts. */
async function withAnyKey<T>(keys: readonly Credentials[], use: (key: Credentials) => Promise<T>): Promise<T> {
  let refusal = 'the cluster has no key of the store'
  for (const key of keys) {
    try {
      return await use(key)
    } catch (error) {
      const { code, message } = asStoreError(error, 'test the store')
      if (code !== 'UNAUTHENTICATED' && code !== 'PERMISSION_DENIED') throw error
      refusal = message
    }
  }
  return leave(`${refusal}. Give a key that may write, with --new-key`)
}

function adoption(takeover: Takeover, source: Job, archive: SuspendedArchive, name: string): Step {
  const { store, signal } = takeover
  const { place: sourcePlace, restoredPoint } = archiveSpecOf(source)
  const { place = sourcePlace, settings } = archive
  const lock = settings.lockMs > 0 ? `, and its lock of ${Number((settings.lockMs / dayMs).toPrecision(3))}d` : ''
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
      const credentials = await withAnyKey(await keysOf(takeover, source, archive), async (key) => {
        const sign = takeover.force === true ? undefined : await signOfOriginal(takeover, source, archive, key)
        if (sign !== undefined) leave(`${sign}: ${forceAdvice}`)
        await testStore(takeover, { place, credentials: key }, settings, 'take over')
        return key
      }).catch((cause: unknown) => {
        const { code, message } = asStoreError(cause, 'take over the archive')
        const otherwise = `To do without this archive, run "holdfast archive rm --name ${source.name}"`
        throw new StoreError(code, `${message}. ${otherwise}`, { cause })
      })
      const job = newArchiveJob(name, { place, credentials }, { ...settings, ...base })
      await createPairedJob(store, job, signal, 'repeat the command')
    },
  }
}

/** The original's archives that the cluster does not have yet. */
function awaitedArchives(jobs: readonly Job[]): SuspendedArchive[] {
  const source = sourceJobOf(jobs)
  const targets = jobs.flatMap((job) => (job.kind === 'archive' && job !== source ? job.target : []))
  return (suspendedOf(jobs)?.archives ?? []).filter(
    ({ place }) => !targets.includes(place ? placeName(place) : (source?.target ?? '')),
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
  const { place, credentials } = await accessOf(takeover, job)
  const keys = [takeover.credentials, credentials].filter((key) => key !== undefined)
  await withAnyKey(keys, async (key) => {
    await testStore(takeover, { place, credentials: key }, archiveSpecOf(job), 'take over')
    if (key !== credentials) await changeSpec(takeover, job, (spec) => spec, JSON.stringify(key))
  })
}

/** Release 0.5.0 and `archive add --read-only` keep no settings, and default ones could prune the original's points. */
function unknownSettings({ name, target }: Job): Step {
  const check = async (): Promise<void> =>
    leave(`the settings of ${target} are unknown, so it stays read-only: run "holdfast archive add" with a new prefix`)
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

async function hasPointAfter(files: ArchiveFiles, afterMs: number): Promise<boolean> {
  // The two copies of a point are listed together, and the earlier one dates it.
  const isLater = new Map<string, boolean>()
  for await (const { name, storedMs } of files.list(folders.points)) {
    const id = pointIdOf(name)
    if (id !== undefined) isLater.set(id, isLater.get(id) !== false && storedMs > afterMs)
  }
  return [...isLater.values()].includes(true)
}

async function isForeign({ store, signal }: Takeover, files: ArchiveFiles): Promise<boolean> {
  try {
    await checkOwner(files, await writerOf(store, signal))
    return false
  } catch (error) {
    if (asStoreError(error, 'read the owner').code !== 'WRONG_CLUSTER') throw error
    return true
  }
}

/** What shows that the original still uses this archive. Rejects if the store fails. */
async function signOfOriginal(
  takeover: Takeover,
  source: Job,
  archive: SuspendedArchive,
  credentials: Credentials,
): Promise<string | undefined> {
  if (archive.settings.readOnly) return undefined
  const { place: sourcePlace, suspended } = archiveSpecOf(source)
  const { place = sourcePlace } = archive
  // The restore has listed only the archive that it read.
  const sinceMs = Math.max(suspended?.newestStoredMs ?? 0, archive.place === undefined ? 0 : source.createdMs)
  const isInUse = async (files: ArchiveFiles): Promise<boolean> =>
    (await isForeign(takeover, files)) && (await hasPointAfter(files, sinceMs))
  if (!(await withFiles(takeover, { place, credentials }, isInUse))) return undefined
  return `${placeName(place)} has received a point since the restore began, so the original may still run and have newer data`
}

/** What shows that another cluster still uses an archive. A store that fails shows nothing, and its step is left. */
export async function signOfOtherCluster(takeover: Takeover, jobs: readonly Job[]): Promise<string | undefined> {
  for (const job of lostArchives(jobs)) {
    const access = await accessOf(takeover, job)
    // Its last run has found another owner, so only an answer of the store says otherwise.
    if (await withFiles(takeover, access, (files) => isForeign(takeover, files)).catch(() => true))
      return `another cluster has taken over archive ${quote(job.name)}, and may have replaced this one`
  }
  const source = sourceJobOf(jobs)
  if (source === undefined) return undefined
  for (const archive of awaitedArchives(jobs)) {
    const keys = await keysOf(takeover, source, archive)
    const sign = await withAnyKey(keys, (key) => signOfOriginal(takeover, source, archive, key)).catch(() => undefined)
    if (sign !== undefined) return sign
  }
  return undefined
}

/** Forgets the archives once all are taken over. The read-only job goes too, once the archive's own job can do its work. */
export async function retireSource(takeover: Takeover, isComplete: boolean): Promise<void> {
  const { jobs } = await takeover.store.admin.jobs.list({ signal: takeover.signal })
  const [source, suspended] = [sourceJobOf(jobs), suspendedOf(jobs)]
  if (source === undefined) return
  if (isComplete && jobs.some((job) => job.kind === 'archive' && job !== source && job.target === source.target)) {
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
