/** Reads the changes of a scope, one page of whole keys at a time. Its memory does not depend on the versions of a key. */

import type { holdfast } from '../../wire/messages.ts'
import type { PageOptions } from '../api/object-types.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { Call } from '../meta/cluster-version.ts'
import { listMs } from '../objects.ts'
import type { Listed } from '../rewind/history.ts'
import { pageRequest } from '../versions.ts'
import { type KeyChange, KeyChanges } from './changes.ts'
import type { UndoScope } from './restore-types.ts'

export interface ChangeQuery extends Pick<PageOptions, 'after' | 'limit' | 'delimiter'> {
  readonly lossQuery?: holdfast.v1.UndoLossQuery.$Properties
}

export interface ChangeReader {
  /** Called for the keys in byte order, and for the changes of a key from its newest version on. */
  change(change: KeyChange, key: KeyChanges, page: holdfast.v1.ListVersionsReply): void
  folder?(prefix: string): void
}

export interface ChangePage {
  readonly next: string | undefined
  readonly reply: holdfast.v1.ListVersionsReply
}

function byKey(entries: readonly Listed[]): Listed[][] {
  const keys: Listed[][] = []
  for (const entry of entries) {
    const versions = keys.at(-1)
    if (versions?.[0]?.key !== entry.key) keys.push([entry])
    // A leader that ignores `onlyChanged` may list a kept version before the current one.
    else if (entry.replacedMs === 0 && entry.removedMs === 0 && !entry.isDeleteMarker) versions.unshift(entry)
    else versions.push(entry)
  }
  return keys
}

export async function readChanges(
  meta: MetaCaller,
  { bucket, prefix, exact, keptOf: withKeptOf = 0 }: UndoScope,
  { after, limit, delimiter, lossQuery }: ChangeQuery,
  reader: ChangeReader,
  call: Call,
): Promise<ChangePage> {
  const read = (options: PageOptions, afterVersionId = ''): Promise<holdfast.v1.ListVersionsReply> => {
    const page = pageRequest(bucket, { prefix, delimiter, ...options })
    const request = { ...page, afterVersionId, withKeptOf, onlyChanged: true, ...(lossQuery && { lossQuery }) }
    return meta.call('listVersions', request, { ...call, attemptMs: listMs })
  }
  let reply = await read({ after, limit })
  let next = exact ? undefined : reply.next || undefined
  // A key sorts before all longer keys that begin with it.
  const keys = byKey(exact ? reply.entries.filter(({ key }) => key === prefix) : reply.entries)
  if (keys.length > 1 && next !== undefined) {
    // The last key may have further versions, so the next page begins with it.
    keys.pop()
    next = keys.at(-1)?.[0]?.key
  }
  for (const versions of keys) {
    const [{ key, isPrefix }] = versions as [Listed]
    if (isPrefix) reader.folder?.(key)
    if (isPrefix) continue
    const changes = new KeyChanges(key)
    let piece = versions
    // A small limit would separate a restore from its source.
    if (reply.next === key && limit !== undefined) {
      reply = await read({ after })
      piece = byKey(reply.entries).find(([first]) => first?.key === key) ?? []
    }
    for (;;) {
      for (const change of changes.add(piece)) reader.change(change, changes, reply)
      if (reply.next !== key) break
      reply = await read({ after: key }, reply.nextVersionId)
      piece = reply.entries.filter((entry) => entry.key === key)
    }
  }
  return { next, reply }
}
