/** `fsck`: checks every object and chunk. Prints a verdict and sets an exit code for scripts. */

import type { Command } from 'commander'
import { errorTable } from '../../model/errors.ts'
import { lostAdvice, restoringText } from '../../model/lost.ts'
import type { BadCopy, ChunkObject, Fsck, LostRange } from '../../sdk/api/maintenance-types.ts'
import { type CommonOptions, ExitWith, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, showBytes, showName, showTime, table } from '../format.ts'
import { WorkReporter } from '../tasks/work.ts'

/** Maximum rows per table. --json prints all rows. */
const rowsMax = 50

const verdicts: Readonly<Record<Exclude<Fsck['verdict'], 'lost'>, string>> = {
  whole: 'healthy: every chunk is fully replicated',
  degraded: 'degraded: some chunks are under-replicated; nothing is lost',
  corrupt: 'corrupt: bad replicas were found and are being replaced; nothing is lost',
}

function shown<T>(all: readonly T[], noun: string, row: (one: T) => string[], columns: readonly string[]): string[] {
  if (all.length === 0) return []
  const more = all.length > rowsMax ? [`... and ${plural(all.length - rowsMax, noun)} more: see --json`] : []
  return ['', table(columns, all.slice(0, rowsMax).map(row)), ...more]
}

function showObject({ bucket, key, versionId, part }: ChunkObject): string {
  if (part !== undefined) return `${showName(`${bucket}/${key}`)} (part ${part.number} of upload ${part.uploadId})`
  return showName(`${bucket}/${key}`) + (versionId === undefined ? '' : ` (old version ${versionId})`)
}

function showObjects([first, ...others]: BadCopy['objects']): string {
  if (first === undefined) return '-'
  const name = showObject(first)
  return others.length === 0 ? name : `${name} and ${others.length} more`
}

function showVerdict(found: Fsck): string {
  const { verdict, lost, ruined, stripes, badStripes, short, checking, restoring } = found
  if (verdict === 'degraded' && restoring !== undefined)
    return `degraded: ${restoringText(restoring)}; nothing is lost, and "holdfast status" shows the time left`
  if (verdict === 'degraded' && checking === short)
    return 'degraded: some disks are still being checked after a restart; run it again when "holdfast status" is healthy'
  if (verdict === 'lost') {
    const undecodable = stripes === 0 ? '' : ' and cannot be decoded'
    const state = ruined === 0 ? 'unavailable' : 'lost'
    return `${state}: some data has no available replica${undecodable}: ${lostAdvice(lost, ruined, found.hasArchive)}`
  }
  if (badStripes.length > 0)
    return 'corrupt: the records of some stripes contradict those of their chunks; nothing is lost'
  if (found.badSummaries !== undefined && found.badCopies.length === 0)
    return 'corrupt: the summaries differ from the chunk records and are being built again; nothing is lost'
  return verdict === 'whole' && stripes > 0 ? `${verdicts.whole} or in a complete stripe` : verdicts[verdict]
}

function showReturn({ chunkCount, ruined }: LostRange): string {
  if (ruined === 0) return 'readable'
  return ruined === chunkCount ? 'still lost' : `${ruined} of ${chunkCount} chunks still lost`
}

export function showFsck(found: Fsck): string {
  const { objects, chunks, bytes, stripes, parityChunks, short, lost, copiesRead, copiesUnread, checking = 0 } = found
  const { restoring = 0, ruined } = found
  // A disk that is away may still have these chunks.
  const unavailable = lost > ruined ? `${lost - ruined} unavailable, ` : ''
  const lines = [
    showVerdict(found),
    '',
    `${plural(objects, 'object')}, ${plural(chunks, 'chunk')} (${showBytes(bytes)}): ${checking > 0 ? `${checking} being checked, ` : ''}${restoring > 0 ? `${restoring} still to restore, ` : ''}${short - checking - restoring} under-replicated, ${unavailable}${ruined} lost`,
  ]
  if (stripes > 0) lines.push(`${plural(stripes, 'stripe')}; ${parityChunks} of the chunks are parity`)
  if (copiesRead + copiesUnread > 0) {
    const unread =
      copiesUnread === 0
        ? ''
        : `; ${copiesUnread} NOT READ, because their nodes did not answer or could not read them now: run it again`
    lines.push(`${plural(copiesRead, 'replica')} read and verified${unread}`)
  }
  lines.push(
    ...shown(
      found.lostRanges,
      'range',
      (lostRange) => {
        const {
          range,
          sinceMs,
          chunkCount,
          chunks: [first = ''],
        } = lostRange
        return [
          showObject(lostRange),
          `${range[0]}-${range[1]}`,
          sinceMs === null ? '?' : showTime(sinceMs),
          chunkCount === 1 ? first : `${first} and ${chunkCount - 1} more`,
          // A missing member can return through other disks than its own, which the nodes' states do not show.
          ...(stripes > 0 ? [showReturn(lostRange)] : []),
        ]
      },
      [
        'OBJECT',
        ruined === 0 ? 'UNAVAILABLE BYTES' : 'LOST BYTES',
        'SINCE (UTC)',
        'CHUNK',
        ...(stripes > 0 ? ['IF THE DISKS RETURN'] : []),
      ],
    ),
    ...shown(
      found.badCopies,
      'replica',
      ({ chunk, node, disk, kind, parity, objects }) => [
        chunk,
        node,
        String(disk),
        parity ? `${kind} parity` : kind,
        showObjects(objects),
      ],
      ['CHUNK', 'NODE', 'DISK', 'PROBLEM', 'OBJECT'],
    ),
    ...shown(found.badSummaries ?? [], 'difference', (line) => [line], ['WRONG SUMMARY']),
    ...shown(found.badStripes, 'problem', ({ stripe, chunk, problem }) => [stripe, chunk, problem], [
      'STRIPE',
      'CHUNK',
      'PROBLEM',
    ]),
  )
  return lines.join('\n')
}

async function check(run: Run, deep: boolean): Promise<void> {
  const reporter = new WorkReporter(run.surroundings.stderr, run.json)
  const found = await run.store.admin.fsck({ ...run.limits, deep, onWork: reporter.show }).finally(reporter.end)
  run.result(found, showFsck(found))
  if (found.verdict === 'lost' || found.verdict === 'corrupt') throw new ExitWith(errorTable.DATA_LOST.exit)
  // A script must not mistake a partial check for success.
  if (found.copiesUnread > 0 || (deep && found.restoring !== undefined)) throw new ExitWith(errorTable.UNAVAILABLE.exit)
}

export function addFsckCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('fsck'))
    .description('check every object and every chunk; exits with 6 if data is unavailable, lost or corrupt')
    .option('--deep', 'read every replica and verify its checksums; exits with 5 if one could not be read')
    .addHelpText('after', examples('holdfast fsck', 'holdfast fsck --deep --json'))
    .action((flags: CommonOptions & { deep?: boolean }) =>
      runWithStore(surroundings, flags, (run) => check(run, flags.deep === true)),
    )
}
