/**
 * `fsck`: every object and every chunk, with a verdict and an exit code that scripts can act on.
 */

import type { Command } from 'commander'
import { errorTable } from '../../model/errors.ts'
import { lostAdvice } from '../../model/lost.ts'
import type { BadCopy, Fsck } from '../../sdk/api/maintenance-types.ts'
import { type CommonOptions, ExitWith, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, showBytes, showName, showTime, table } from '../format.ts'

/** Rows of a table; --json has all of them. */
const rowsMax = 50

const verdicts: Readonly<Record<Fsck['verdict'], string>> = {
  whole: 'whole: every chunk has all its copies',
  degraded: 'degraded: chunks are short of copies, and none is lost',
  corrupt: 'corrupt: bad copies were found and are being replaced; nothing is lost',
  lost: 'lost: some bytes have no copy now',
}

function shown<T>(all: readonly T[], noun: string, row: (one: T) => string[], columns: readonly string[]): string[] {
  if (all.length === 0) return []
  const more = all.length > rowsMax ? [`... and ${plural(all.length - rowsMax, noun)} more: see --json`] : []
  return ['', table(columns, all.slice(0, rowsMax).map(row)), ...more]
}

function showObjects([first, ...others]: BadCopy['objects']): string {
  if (first === undefined) return '-'
  const name = showName(`${first.bucket}/${first.key}`)
  return others.length === 0 ? name : `${name} and ${others.length} more`
}

export function showFsck(found: Fsck): string {
  const { objects, chunks, bytes, short, lost, ruined, copiesRead, copiesUnread } = found
  const lines = [
    found.verdict === 'lost' ? `${verdicts.lost}: ${lostAdvice(lost, ruined)}` : verdicts[found.verdict],
    '',
    `${plural(objects, 'object')}, ${plural(chunks, 'chunk')} (${showBytes(bytes)}): ${short} short of copies, ${lost} without any`,
  ]
  if (copiesRead + copiesUnread > 0) {
    const unread =
      copiesUnread === 0
        ? ''
        : `; ${copiesUnread} NOT READ, because their nodes did not answer or could not read them now: run it again`
    lines.push(`${plural(copiesRead, 'copy').replace(/copys$/, 'copies')} read and compared${unread}`)
  }
  lines.push(
    ...shown(
      found.lostRanges,
      'range',
      ({ bucket, key, range, sinceMs, chunkCount, chunks: [first = ''] }) => [
        showName(`${bucket}/${key}`),
        `${range[0]}-${range[1]}`,
        sinceMs === null ? '?' : showTime(sinceMs),
        chunkCount === 1 ? first : `${first} and ${chunkCount - 1} more`,
      ],
      ['OBJECT', 'BYTES WITHOUT A COPY', 'SINCE (UTC)', 'CHUNK'],
    ),
    ...shown(
      found.badCopies,
      'replica',
      ({ chunk, node, disk, kind, objects }) => [chunk, node, String(disk), kind, showObjects(objects)],
      ['CHUNK', 'NODE', 'DISK', 'BAD COPY', 'OBJECT'],
    ),
  )
  return lines.join('\n')
}

async function check(run: Run, deep: boolean): Promise<void> {
  const { bytes } = await run.store.admin.status(run.limits)
  const progress = run.progress(deep ? 'read every copy' : 'check', bytes)
  let found: Fsck
  try {
    found = await run.store.admin.fsck({ ...run.limits, deep, onProgress: (more) => progress.add(more) })
  } finally {
    progress.end()
  }
  run.result(found, showFsck(found))
  if (found.verdict === 'lost' || found.verdict === 'corrupt') throw new ExitWith(errorTable.DATA_LOST.exit)
  // What a script was promised, every copy read, did not happen: nobody may take it for a success.
  if (found.copiesUnread > 0) throw new ExitWith(errorTable.UNAVAILABLE.exit)
}

/** Adds `fsck`. */
export function addFsckCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('fsck'))
    .description('check every object and every chunk; ends with 6 when something is lost or corrupt')
    .option('--deep', 'have the nodes read every copy and compare it with its checksums; ends with 5 when one did not')
    .addHelpText('after', examples('holdfast fsck', 'holdfast fsck --deep --json'))
    .action((flags: CommonOptions & { deep?: boolean }) =>
      runWithStore(surroundings, flags, (run) => check(run, flags.deep === true)),
    )
}
