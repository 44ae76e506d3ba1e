/** The bodies of the `archive` commands. */

import { readAwsKey } from '../../config/credentials/aws-key.ts'
import { archiveCommand, archiveNameDefault } from '../../model/archive/spec.ts'
import { scrubPassMs } from '../../model/archive/traffic.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { AffectedObject, ArchiveRunOptions, ArchiveStatus } from '../../replication/archive/admin/types.ts'
import { environmentOf, ExitWith, type Run } from '../context.ts'
import { plural, showBytes, table } from '../format.ts'
import { pemText } from '../replication/remote.ts'
import { showWork, WorkReporter } from '../tasks/work.ts'
import { readArchiveAccess } from './access.ts'
import { archivesOf, type NameFlag, optionsOf } from './client.ts'
import { archiveRows, noArchive, showPercent, showPeriod, showSpan } from './facts.ts'
import { parseSettings, type SettingFlags, showSettings, showTraffic } from './settings.ts'
import type { StoreFlags } from './store-flags.ts'

type WaitFlags = NameFlag & { readonly wait?: boolean }

const namedMax = 20

function showArchive(archive: ArchiveStatus & { readonly incomplete?: readonly AffectedObject[] }): string {
  const { readOnly, settings, running, failures, damagedFiles, incomplete = [] } = archive
  return table(
    [],
    [
      ...archiveRows(archive),
      ...(readOnly ? [] : [['  settings', showSettings(settings)]]),
      ...running.map((progress) => ['  running', showWork(progress)]),
      ...failures.map(({ task, message }) => [`  ${task} failed`, message]),
      ...(damagedFiles === 0 ? [] : [['  damaged', `${plural(damagedFiles, 'file')}, which the next point replaces`]]),
      ...incomplete
        .slice(0, namedMax)
        .map(({ bucket, key, versionId }) => ['  incomplete', `${bucket}/${key} ${versionId}`]),
    ],
  )
}

/** Resolves to null without --wait, and has then printed the result. */
async function request<T>(
  run: Run,
  flags: WaitFlags,
  ask: (options: ArchiveRunOptions) => Promise<T | null>,
): Promise<T | null> {
  const reporter = new WorkReporter(run.surroundings.stderr, run.json)
  const options = optionsOf(run, flags)
  const onWarning = (message: string): void => {
    reporter.end()
    options.onWarning?.(message)
  }
  const result = await ask({ ...options, wait: flags.wait, onProgress: reporter.show, onWarning }).finally(reporter.end)
  if (result === null) run.result({ requested: true }, 'requested: "holdfast archive status" shows the progress')
  return result
}

export async function add(
  run: Run,
  flags: NameFlag & SettingFlags & StoreFlags & { readonly to: string; readonly sharedFilesystem?: boolean },
): Promise<void> {
  const given = { ...parseSettings(flags), ...readArchiveAccess(flags.to, flags, environmentOf(run.surroundings)) }
  const archive = await archivesOf(run).add(
    { ...given, sharedFilesystem: flags.sharedFilesystem },
    optionsOf(run, flags),
  )
  // The archive exists, so a failure here must not fail the command.
  const cluster = await run.store.admin.status(run.limits).catch(() => undefined)
  const lines = [
    `added archive ${archive.name} at ${archive.target}: ${showSettings(archive.settings)}`,
    'The first point starts now. "holdfast archive status" shows the progress.',
    ...(archive.directory
      ? [
          archive.settings.rehearsalBytes === 0
            ? `All its files are read back once in ${showPeriod(scrubPassMs)}, if its disk and --rate allow that.`
            : showTraffic(archive.settings, cluster?.bytes),
          'A restore needs this directory and the master key. Keep the key outside the cluster, and apart from the archive.',
        ]
      : [
          showTraffic(archive.settings, cluster?.bytes),
          "A restore needs this address, the store's key and the master key. Keep them outside the cluster.",
        ]),
  ]
  run.result(archive, lines.join('\n'))
}

export async function attach(run: Run, flags: NameFlag & StoreFlags & { readonly from: string }): Promise<void> {
  // The default name stays free for the cluster's own archive.
  if (flags.name === undefined) throw new StoreError('USAGE', 'the attached archive needs a name: add --name')
  const access = readArchiveAccess(flags.from, flags, environmentOf(run.surroundings))
  const archive = await archivesOf(run).add({ ...access, readOnly: true }, optionsOf(run, flags))
  run.result(
    archive,
    `attached ${archive.target} read-only: "holdfast archive ls --name ${archive.name}" lists its points`,
  )
}

export async function set(
  run: Run,
  flags: NameFlag & SettingFlags & StoreFlags & { readonly newKey?: boolean },
): Promise<void> {
  const hasKey = flags.newKey === true || flags.awsProfile !== undefined
  const credentials = hasKey ? readAwsKey(flags.awsProfile, environmentOf(run.surroundings)).credentials : undefined
  const ca = flags.remoteCa === undefined ? undefined : pemText(flags.remoteCa)
  const archive = await archivesOf(run).set({ ...parseSettings(flags), credentials, ca }, optionsOf(run, flags))
  run.result(archive, `changed archive ${archive.name}${archive.readOnly ? '' : `: ${showSettings(archive.settings)}`}`)
}

export async function run(command: Run, flags: WaitFlags): Promise<void> {
  const point = await request(command, flags, archivesOf(command).run)
  if (point === null) return
  const content = `${plural(point.objects, 'object')}, ${showBytes(point.bytes)}`
  const text = `point ${point.id} is ${point.state}: ${content}; sent ${showBytes(point.sentBytes)} in ${showSpan(point.tookMs)}`
  if (point.state === 'complete') return command.result(point, text)
  command.result(point, `${text}\n${plural(point.affectedObjects, 'incomplete object')}: see "holdfast archive status"`)
  throw new ExitWith(1)
}

export async function rehearse(run: Run, flags: WaitFlags): Promise<void> {
  const report = await request(run, flags, archivesOf(run).rehearse)
  if (report === null) return
  const read = `read ${showPercent(report.shareRead)} of the data in ${showSpan(report.tookMs)}`
  const estimate = report.fullRestoreMs === null ? '' : `; a full restore takes about ${showSpan(report.fullRestoreMs)}`
  const damaged = report.damagedPoints
    ? `\nThe archive has ${plural(report.damagedPoints, 'damaged point')}: see ${archiveCommand('ls', flags.name ?? archiveNameDefault)}.`
    : ''
  run.result(report, `the rehearsal of point ${report.point} passed: ${read}${estimate}${damaged}`)
}

export async function prune(run: Run, flags: WaitFlags & { readonly unfinished?: boolean }): Promise<void> {
  const { unfinished } = flags
  const archive = await request(run, flags, (options) => archivesOf(run).prune({ ...options, unfinished }))
  if (archive !== null) run.result(archive, `pruned archive ${archive.name}`)
}

/** A monitor may see the status, but no names. */
async function incompleteOf(run: Run, archive: ArchiveStatus): Promise<AffectedObject[]> {
  try {
    return archive.partial === null ? [] : await archivesOf(run).incomplete(optionsOf(run, archive))
  } catch (error) {
    if (isStoreError(error) && error.code === 'PERMISSION_DENIED') return []
    throw error
  }
}

export async function status(run: Run, flags: NameFlag): Promise<void> {
  const found = await archivesOf(run).status(optionsOf(run, flags))
  const archives = await Promise.all(found.map(async (one) => ({ ...one, incomplete: await incompleteOf(run, one) })))
  run.result(
    { archives },
    archives.map(showArchive).join('\n\n') || `${noArchive}: run "holdfast archive add --to DIR"`,
  )
}

export async function pause(run: Run, flags: NameFlag): Promise<void> {
  const archive = await archivesOf(run).pause(optionsOf(run, flags))
  run.result(archive, `paused archive ${archive.name}`)
}

export async function resume(run: Run, flags: NameFlag): Promise<void> {
  const archive = await archivesOf(run).resume(optionsOf(run, flags))
  run.result(archive, `resumed archive ${archive.name}`)
}

export async function rm(run: Run, flags: NameFlag): Promise<void> {
  const archive = await archivesOf(run).remove(optionsOf(run, flags))
  run.result(archive, `removed archive ${archive.name}; its points stay at ${archive.target}`)
}
