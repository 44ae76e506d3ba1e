/** `holdfast watch`: prints the changes of a bucket as they are committed. */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import type { Change } from '../../sdk/api/replication/change-types.ts'
import { type CommonOptions, parseTarget, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, showBytes, showName, showTime } from '../format.ts'
import { checkedUtf8 } from './local/names.ts'

interface WatchFlags extends CommonOptions {
  readonly prefix?: string
  readonly after?: string
}

function textLine({ timeMs, kind, cause, size, versionId, key }: Change): string {
  const shownSize = kind === 'delete-marker' ? '' : showBytes(size)
  const id = versionId === undefined ? [] : [versionId.padEnd(16)]
  return [showTime(timeMs), kind.padEnd(13), cause.padEnd(11), shownSize.padStart(10), ...id, showName(key)].join('  ')
}

/** `JSON.stringify` leaves in some characters that control a terminal or end a line. */
function jsonLine(change: Change): string {
  return JSON.stringify(change).replace(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, (char) =>
    char.replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  )
}

async function watch(run: Run, bucket: string, prefix: string, after: string | undefined): Promise<void> {
  const { signal } = run.limits
  // A failure of this first call is always an error, also a timeout.
  const first = await run.store.changes(bucket, { signal, prefix, after, limit: 1 })
  let cursor = after ?? first.cursor
  try {
    for await (const change of run.store.watch(bucket, { signal, prefix, after: cursor })) {
      await run.surroundings.writeOut(Buffer.from(`${run.json ? jsonLine(change) : textLine(change)}\n`))
      cursor = change.cursor
    }
  } catch (error) {
    if (!signal.aborted) throw error
    if (!run.json) run.surroundings.stderr.write(`continue with --after ${cursor}\n`)
  }
}

export function addWatchCommand(program: Command, surroundings: Surroundings): void {
  const command = withCommon(program.command('watch <bucket[/prefix]>'))
    .description('print the changes of a bucket as they happen, until Ctrl-C or --timeout')
    .option('--prefix <prefix>', 'only the keys that begin with it')
    .option('--after <cursor>', 'continue after a change, or "start" for the oldest that is kept (default: from now)')
    .addHelpText('after', examples('holdfast bucket feed photos on', 'holdfast watch photos/2026/ --json'))
    .action((target: string, flags: WatchFlags) => {
      const { bucket, key } = parseTarget(checkedUtf8(target))
      if (key !== '' && flags.prefix !== undefined) {
        throw new StoreError('USAGE', 'the prefix is given twice: write bucket/prefix or use --prefix, not both')
      }
      const prefix = checkedUtf8(flags.prefix ?? key)
      return runWithStore(surroundings, flags, (run) => watch(run, bucket, prefix, flags.after))
    })
  const json = command.options.find(({ long }) => long === '--json')
  if (json !== undefined) json.description = 'print one line of JSON for each change, with its cursor'
}
