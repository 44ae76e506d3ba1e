/**
 * Archives. The forms' fields become the flags of `holdfast archive`, whose bodies load at their first use.
 *
 * The console never opens a directory that a form names. The archivers test it, as they do for the command line.
 */

import { ExitWith, type Run } from '../../cli/context.ts'
import { getSpecOf, getStateOf } from '../../model/archive/get.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import { parseS3Url } from '../../model/replication/s3-address.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { ArchiveRestore, PointsPage } from '../protocol.ts'
import type { Input } from '../routes/input.ts'
import type { Call } from '../routes/route.ts'
import { caFlag, commandRun, given, keyOf, quietly, type RemoteKey } from './commands.ts'

const pointsMax = 24

const actions = () => import('../../cli/archive/actions.ts')
const restores = () => import('../../cli/archive/get-command.ts')

/** The cluster demands these too, because an archive holds every object and secret. */
export function asAdministrator(call: Call): Call {
  return (store, input, limits, caller) => {
    caller.require('holdfast:Backup')
    caller.require('holdfast:ManageAccess')
    return call(store, input, limits, caller)
  }
}

function placeOf(input: Input): { readonly to: string; readonly key?: RemoteKey } {
  const isDirectory = input.oneOf('kind', ['directory', 's3']) === 'directory'
  const to = input.text('to').trim()
  if (!isDirectory) {
    parseS3Url(to)
    return { to, key: keyOf(input) }
  }
  if (to.startsWith('/')) return { to }
  throw new StoreError('INVALID_ARGUMENT', 'the directory needs an absolute path, such as /mnt/nas/holdfast')
}

export const addArchive: Call = (store, input, _limits, { tasks, remotes }) => {
  const { to, key } = placeOf(input)
  const flags = {
    to,
    ...given(input, 'name', 'every', 'keep', 'lock', 'away', 'rate', 'exclude'),
    ...caFlag(input),
    sharedFilesystem: input.flag('sharedFilesystem'),
  }
  return tasks.start('archive', 'Add an archive', async (io) => {
    const run = commandRun(store, remotes, io, key)
    let hasWarned = false
    const write = (text: string): void => {
      hasWarned = true
      io.print(text)
    }
    await (await actions()).add({ ...run, surroundings: { ...run.surroundings, stderr: { write } } }, flags)
    // A warning may say that the archive protects nothing, so it must not stand under a green mark.
    if (hasWarned) throw new ExitWith(1)
  })
}

function onArchive(title: string, command: (run: Run, name: string) => Promise<void>): Call {
  return (store, input, _limits, { tasks, remotes }) => {
    const name = input.text('archive')
    return tasks.start('archive', `${title} ${name}`, (io) => command(commandRun(store, remotes, io), name))
  }
}

export const makePoint: Call = onArchive('Make a point in archive', async (run, name) =>
  (await actions()).run(run, { name, wait: true }),
)

export const rehearseArchive: Call = onArchive('Test a restore from archive', async (run, name) =>
  (await actions()).rehearse(run, { name, wait: true }),
)

export const pauseArchive: Call = onArchive('Pause archive', async (run, name) =>
  (await actions()).pause(quietly(run), { name }),
)

export const resumeArchive: Call = onArchive('Resume archive', async (run, name) =>
  (await actions()).resume(quietly(run), { name }),
)

export const removeArchive: Call = onArchive('Remove archive', async (run, name) => (await actions()).rm(run, { name }))

export const listPoints: Call = async (store, input, limits, { remotes }): Promise<PointsPage> => {
  const [name, skipped] = [input.text('archive'), input.integer('skip')]
  const warnings: string[] = []
  const { archivesOf } = await import('../../cli/archive/client.ts')
  const io = { signal: limits.signal ?? new AbortController().signal, print: () => {}, showProgress: () => {} }
  const { points, unreadable } = await archivesOf(commandRun(store, remotes, io)).points({
    ...limits,
    name,
    onWarning: (message) => warnings.push(message),
  })
  const page = points.toReversed().slice(skipped, skipped + pointsMax)
  return {
    points: page.map(({ id, timeMs, state, objects, bytes }) => ({ id, timeMs, state, objects, bytes })),
    total: points.length,
    unreadable,
    warnings,
  }
}

function newBucketOf(input: Input): string {
  const into = input.text('into').trim()
  checkBucketName(into)
  return into
}

/** A task that fails quickly loses its output, which here names the files that are missing. */
function restoring(into: string, command: (run: Run) => Promise<void>): Call {
  return (store, _input, _limits, { tasks, remotes }) =>
    tasks.start(
      'archive',
      `Get files back into bucket ${into}`,
      (io) =>
        command(commandRun(store, remotes, io)).catch((error: unknown) => {
          if (!isStoreError(error) || error.code !== 'DATA_LOST') throw error
          io.print(error.message)
          throw new ExitWith(1)
        }),
      into,
    )
}

export const getFiles: Call = (store, input, limits, caller) => {
  const [bucket, prefix, into] = [input.text('bucket').trim(), input.optional('prefix'), newBucketOf(input)]
  checkBucketName(bucket)
  // The slash keeps a volume of the same name from standing in for a bucket that the point lacks.
  const source = `${bucket}/${prefix}`
  const spec = { archive: input.text('archive'), point: input.text('point'), source, isVolume: false }
  const get = async (run: Run): Promise<void> => {
    const { findArchive } = await import('../../replication/archive/admin/operator.ts')
    await findArchive({ store, name: spec.archive, signal: run.limits.signal })
    await (await restores()).get(run, into, spec)
  }
  return restoring(into, get)(store, input, limits, caller)
}

/** For a job whose session or command has ended before it. */
export const showRestoreResult: Call = (store, input, limits, caller) => {
  const into = input.text('into')
  return restoring(into, async (run) => (await restores()).finish(run, into))(store, input, limits, caller)
}

export const cancelRestore: Call = (store, input, _limits, { tasks, remotes }) => {
  const into = input.text('into')
  return tasks.start('archive', `Cancel the restore into ${into}`, async (io) =>
    (await restores()).cancel(commandRun(store, remotes, io), into),
  )
}

export async function listRestores(store: Store, _input: Input, limits: CallLimits): Promise<ArchiveRestore[]> {
  const { jobs } = await store.admin.jobs.list(limits)
  return jobs
    .filter(({ kind }) => kind === 'archive-get')
    .map((job) => {
      const { hasEnded = false, found, readBytes = 0, failure } = getStateOf(job)
      const error = failure?.message ?? job.flows[0]?.error ?? ''
      return { into: job.name, source: getSpecOf(job).source, hasEnded, readBytes, bytes: found?.bytes ?? null, error }
    })
}
