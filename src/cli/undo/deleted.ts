/** `ls --deleted`. It prints each page as it arrives, so that millions of entries need no memory. */

import { shellWord } from '../../base/shell-word.ts'
import type { DeletedEntry, UndoScope } from '../../sdk/undo/restore-types.ts'
import { type Run, suggestBucket, warn } from '../context.ts'
import { showBytes, showName, showTime } from '../format.ts'
import { showRemovedVolumes } from '../volumes/history-commands.ts'
import { showUndoList } from './text.ts'

export async function listRemovedBuckets(run: Run): Promise<void> {
  const list = await run.store.admin.undo.get(undefined, run.limits)
  const buckets = list.buckets.filter(({ removedMs }) => removedMs !== 0)
  const none = 'undo keeps no removed bucket; for deleted objects, name their bucket'
  run.result(
    buckets,
    (buckets.length === 0 ? none : showUndoList({ ...list, buckets })) + (await showRemovedVolumes(run)),
  )
}

async function scopeOf(run: Run, bucket: string, prefix: string): Promise<UndoScope> {
  const [scope, ...others] = (await suggestBucket(run, bucket, () =>
    run.store.undo.scopes(bucket, { ...run.limits, prefix }),
  )) as [UndoScope, ...UndoScope[]]
  const notes = [
    ...(scope.removedMs === 0 ? scope.warnings : [`bucket ${bucket} was removed at ${showTime(scope.removedMs)} UTC`]),
    ...(others.length > 0
      ? [`an earlier bucket of this name was removed: see holdfast undo ${shellWord(bucket)}`]
      : []),
  ]
  for (const note of notes) warn(run.surroundings, note)
  return scope
}

export async function* listDeleted(
  run: Run,
  bucket: string,
  prefix: string,
  delimiter: string | undefined,
): AsyncGenerator<DeletedEntry, void, void> {
  const scope = await scopeOf(run, bucket, prefix)
  let after: string | undefined
  do {
    const page = await run.store.undo.list(scope, { ...run.limits, delimiter, after })
    yield* page.entries
    after = page.next
  } while (after !== undefined)
}

function lineOf(entry: DeletedEntry): string {
  const facts =
    entry.kind === 'prefix' ? [] : [showBytes(entry.size).padStart(10), showTime(entry.changedMs), entry.kind]
  return `${facts.join('  ').padEnd(44)}  ${showName(entry.key)}\n`
}

const linesAtOnce = 200

export async function printDeleted(run: Run, entries: AsyncIterable<DeletedEntry>): Promise<void> {
  const lines: string[] = []
  const flush = (): Promise<void> => run.surroundings.writeOut(Buffer.from(lines.splice(0).join('')))
  for await (const entry of entries) if (lines.push(lineOf(entry)) >= linesAtOnce) await flush()
  if (lines.length > 0) await flush()
}
