/** Finds the bursts that `holdfast undo` offers, and words them. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { showAge } from '../../model/tasks/tasks.ts'
import { latestAndLargest, sizeOf } from '../../sdk/undo/bursts.ts'
import type { Burst, UndoScope } from '../../sdk/undo/restore-types.ts'
import { parseTarget, type Run, suggestBucket } from '../context.ts'
import { plural, showBytes, showTime, table } from '../format.ts'

const shown = { latest: 10, most: 20 } as const

export interface Found {
  readonly scope: UndoScope
  readonly burst: Burst
}

export interface Offer {
  readonly scopes: readonly [UndoScope, ...UndoScope[]]
  /** Latest start first. */
  readonly found: readonly Found[]
  readonly omitted: number
  readonly timeMs: number
  readonly horizonMs: number
}

export async function findBursts(run: Run, scopes: Offer['scopes']): Promise<Offer> {
  const found: Found[] = []
  let [omitted, timeMs, horizonMs] = [0, 0, 0]
  const progress = run.progress('reading', undefined)
  try {
    for (const scope of scopes) {
      const onProgress = (changes: number): void => progress.count(plural(changes, 'change'))
      const list = await run.store.undo.bursts(scope, { ...run.limits, onProgress })
      found.push(...list.bursts.map((burst) => ({ scope, burst })))
      omitted += list.omitted
      timeMs = list.timeMs
      horizonMs ||= list.horizonMs
    }
  } finally {
    progress.end()
  }
  return { scopes, found: found.sort((a, b) => b.burst.firstMs - a.burst.firstMs), omitted, timeMs, horizonMs }
}

/** `photos/2026` is the folder, and also the key of that name if it has changes. That one comes first. */
export async function findScopes(run: Run, target: string, into: string | undefined): Promise<Offer['scopes']> {
  const { bucket, key } = parseTarget(target)
  const isFolder = key === '' || key.endsWith('/')
  const folders = await suggestBucket(run, bucket, () =>
    run.store.undo.scopes(bucket, { ...run.limits, prefix: isFolder ? key : `${key}/`, into }),
  )
  if (folders[0] === undefined) throw new StoreError('INTERNAL', 'the bucket has no scope')
  if (isFolder) return [folders[0], ...folders.slice(1)]
  const keys: UndoScope[] = []
  for (const folder of folders) {
    const scope = { ...folder, prefix: key, exact: true }
    try {
      if ((await run.store.undo.bursts(scope, run.limits)).bursts.length > 0) keys.push(scope)
    } catch (error) {
      // A grant on `key/` does not allow the listing of `key`.
      if (!isStoreError(error) || error.code !== 'PERMISSION_DENIED') throw error
    }
  }
  return [keys[0] ?? folders[0], ...[...keys, ...folders].slice(1)]
}

export function showChanges({ deletes, overwrites }: Burst): string {
  return [
    ...(deletes > 0 ? [`${deletes} deleted`] : []),
    ...(overwrites > 0 ? [`${overwrites} overwritten`] : []),
  ].join(', ')
}

export function showPlace({ scope, burst }: Found): string {
  return `${scope.bucket}/${burst.key ?? burst.folder}`
}

export function isOpen({ burst }: Found): boolean {
  return burst.kind === 'change' && burst.undone < sizeOf(burst)
}

function showState({ scope, burst }: Found): string {
  const { kind, undone, lastMs } = burst
  if (kind === 'steady') return `steady until ${showTime(lastMs)}`
  if (kind === 'restore') return 'older versions copied back'
  if (scope.removedMs !== 0) return 'in a removed bucket'
  return undone === 0 ? '' : undone === sizeOf(burst) ? 'undone' : `${undone} undone`
}

export function showBursts({ found, omitted, timeMs }: Offer): string {
  const some = latestAndLargest(found, shown.latest, shown.most, ({ burst }) => sizeOf(burst))
  const rows = some.map((one) => [
    one.burst.kind === 'steady' ? '-' : one.burst.id,
    showTime(one.burst.firstMs),
    one.burst.firstMs > timeMs ? 'future' : showAge(timeMs - one.burst.firstMs),
    showChanges(one.burst),
    showBytes(one.burst.bytes),
    showPlace(one),
    showState(one),
  ])
  const others = found.length - some.length + omitted
  const header = ['ID', 'TIME (UTC)', 'AGO', 'OBJECTS', 'SIZE', 'WHERE', '']
  const more =
    others === 0 ? '' : `\n${plural(others, 'older and smaller burst')} not shown: name a folder, or use --json`
  return table(header, rows, ['AGO', 'SIZE']) + more
}
