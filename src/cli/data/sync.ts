/** `holdfast sync`: makes a directory or prefix match another. transfer/transfer.ts does the work. */

import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { type Entry, listTree } from './transfer/entries.ts'
import { Filter, type FilterFlags, withFilter } from './filter.ts'
import { encodeName, joinPath, quotePath, showPath } from './local/names.ts'
import {
  checkBucket,
  localHint,
  type Place,
  parsePlace,
  refuseOverlap,
  runWithPlaces,
  showPlace,
  type Stores,
} from './places.ts'
import { type Totals, Transfer } from './transfer/transfer.ts'
import { exportAround, warnOfExport } from './from-export/marker.ts'
import { fileError } from './local/files.ts'
import { examples, plural, showBytes, showSingleZone } from '../format.ts'
import { type PutFlags, putOptions } from '../put-options.ts'

interface SyncFlags extends Pick<PutFlags, keyof CommonOptions | 'replicas' | 'write'>, FilterFlags {
  readonly delete?: boolean
  readonly yes?: boolean
  readonly dryRun?: boolean
}

function describe({ copied, copiedBytes, same, updated, extra, deleted, failed }: Totals): string {
  const parts = [`copied: ${copied} (${showBytes(copiedBytes)})`, `unchanged: ${same}`]
  if (updated > 0) parts.push(`mode or time updated: ${updated}`)
  if (deleted > 0) parts.push(`deleted: ${deleted}`)
  if (extra > 0) parts.push(`only at the destination: ${extra}`)
  if (failed > 0) parts.push(`failed: ${failed}`)
  return parts.join(', ')
}

/** An empty source is most likely a wrong name or a disk that is not mounted. With --delete it would empty the destination. */
async function* unlessEmpty(
  run: Run,
  source: Place,
  entries: AsyncIterable<Entry>,
  flags: SyncFlags,
): AsyncGenerator<Entry, void, void> {
  let isEmpty = true
  for await (const entry of entries) {
    if (['file', 'object', 'failed'].includes(entry.kind)) isEmpty = false
    yield entry
  }
  if (!isEmpty) return
  const selected = flags.rules === undefined ? '' : ' that --include and --exclude select'
  const what = `there is nothing in ${showPath(showPlace(source))}${selected}`
  const hint = source.kind === 'remote' ? localHint(source.text) : ''
  if (flags.delete === true) {
    throw new StoreError(
      'CONDITION_FAILED',
      `${what}: nothing is deleted: check its name, or use "holdfast rm -r BUCKET/PREFIX"${hint}`,
    )
  }
  run.surroundings.stderr.write(`holdfast: ${what}: check its name${hint}\n`)
}

async function syncPlaces(run: Run, stores: Stores, source: Place, target: Place, flags: SyncFlags): Promise<void> {
  if (source.kind === 'local') {
    await stat(encodeName(joinPath(source.text, '.'))).catch((error: unknown) => {
      throw fileError(error, `open the directory ${quotePath(source.text)}`)
    })
  } else {
    await checkBucket(run, stores.from, source)
    if (stores.isWithin && target.kind === 'remote') refuseOverlap(source, target)
  }
  const filter = new Filter(flags)
  const dryRun = flags.dryRun === true
  const transfer = new Transfer(run, {
    verb: 'sync',
    sources: (signal) => unlessEmpty(run, source, listTree(source, stores.from, filter, signal), flags),
    target,
    stores,
    filter,
    options: putOptions(flags),
    deletesExtra: flags.delete === true,
    dryRun,
  })
  const { totals } = transfer
  try {
    await transfer.run()
  } catch (error) {
    if (totals.copied > 0) run.surroundings.stderr.write(`holdfast: stopped after ${describe(totals)}\n`)
    throw error
  }
  const inFull = (place: Place): string => (place.kind === 'local' ? resolve(place.text) : showPlace(place))
  const result = { source: inFull(source), target: inFull(target), dryRun, ...totals, ...transfer.guarantee }
  run.result(result, `${dryRun ? 'would be ' : ''}${describe(totals)}${showSingleZone(transfer.guarantee)}`)
  if (transfer.failure === undefined) return
  throw new StoreError(
    transfer.failure.code,
    `${plural(totals.failed, 'name')} could not be synced (see above): fix them and run the same command again`,
  )
}

async function runSync(surroundings: Surroundings, from: string, to: string, flags: SyncFlags): Promise<void> {
  const [source, target] = [parsePlace(from), parsePlace(to)]
  if (source.kind === 'local' && target.kind === 'local') {
    throw new StoreError(
      'USAGE',
      'both are directories: one place must be bucket/prefix or holdfast://host:port/bucket/prefix',
    )
  }
  if (flags.delete === true && flags.yes !== true && flags.dryRun !== true) {
    throw new StoreError(
      'CONDITION_FAILED',
      'not done: --delete removes what only the destination has: preview with --dry-run, then give --yes',
    )
  }
  warnOfExport(surroundings, source)
  await runWithPlaces(surroundings, flags, [source, target], true, (run, stores) =>
    syncPlaces(run, stores, source, target, flags),
  )
}

/** Only an export needs no destination, because its list names each bucket and key. */
async function syncExport(surroundings: Surroundings, from: string, flags: SyncFlags): Promise<void> {
  const root = exportAround(from)
  if (root !== resolve(from)) {
    const advice =
      root === undefined
        ? `${quotePath(from)} is no export that this user can read, and only an export needs none`
        : `for a whole export, give its own directory, ${quotePath(root)}`
    throw new StoreError('USAGE', `missing required argument 'destination': ${advice}`)
  }
  if (flags.delete === true) throw new StoreError('USAGE', '--delete needs a destination: an export deletes nothing')
  const { importExport } = await import('./from-export/run.ts')
  await runWithStore(surroundings, flags, (run) => importExport(run, root, flags))
}

export function addSyncCommand(program: Command, surroundings: Surroundings): void {
  withFilter(withCommon(program.command('sync <source> [destination]')))
    .description('make the destination match the source; run it again to resume')
    .option('--delete', 'after all copies succeeded, remove what only the destination has; needs --yes')
    .option('--yes', 'confirm --delete; for an export: replace objects that differ, and accept changed files')
    .option('--replicas <n>', 'replicas of each chunk in a cluster, 1 to 8 (default: 3)')
    .option(
      '--write <concern>',
      'replicas that must be on disk before a write succeeds: all, quorum or one (default: quorum)',
    )
    .option('--dry-run', 'show what would be copied and deleted, and change nothing')
    .addHelpText(
      'after',
      `
Each side is bucket/prefix, holdfast://host:port[,host:port]/bucket/prefix in
another cluster, or a directory, which begins with "/" or ".".

The directory of "holdfast export" needs no destination. Its objects return to
their buckets, with their keys, content types, metadata and tags.${examples(
        'holdfast sync ./photos photos/2026',
        'holdfast sync photos/2026 /mnt/copy --delete --dry-run',
        'holdfast sync photos holdfast://10.1.0.1:7400,10.1.0.2:7400/photos',
        'holdfast sync /mnt/out',
      )}`,
    )
    .action((source: string, destination: string | undefined, flags: SyncFlags) =>
      destination === undefined
        ? syncExport(surroundings, source, flags)
        : runSync(surroundings, source, destination, flags),
    )
}
