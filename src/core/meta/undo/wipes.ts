/** Records the requests for a wipe of erased data, and the disks that have served them. */

import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { noWipes, wipesKey, wipesRecord } from './wipe-schema.ts'

/** A further entry extends the last one. Their deadlines are whole hours, so only long claims of backups need that. */
const earlierMax = 256

export function requestWipe(tx: Transaction, body: Extract<Command, { kind: 'requestWipe' }>): void {
  const before = tx.get(wipesKey, wipesRecord) ?? noWipes
  const dueOf = new Map(before.disks.map(({ disk, dueMs }) => [disk, dueMs]))
  for (const disk of body.disks) dueOf.set(disk, Math.min(body.dueMs, dueOf.get(disk) ?? body.dueMs))
  const earlier = before.earlier.filter(({ untilMs }) => untilMs > body.releasedMs)
  for (const added of body.earlier) {
    const last = earlier.at(-1)
    if (last === undefined || (last.dueMs !== added.dueMs && earlier.length < earlierMax)) earlier.push(added)
    else earlier.splice(-1, 1, { untilMs: Math.max(last.untilMs, added.untilMs), dueMs: added.dueMs })
  }
  const disks = [...dueOf].map(([disk, dueMs]) => ({ disk, dueMs }))
  tx.put(wipesKey, wipesRecord, { request: tx.index, disks, earlier })
}

export function noteWiped(tx: Transaction, { disk, request, dueMs }: Extract<Command, { kind: 'noteWiped' }>): void {
  const before = tx.get(wipesKey, wipesRecord) ?? noWipes
  const disks = before.disks.flatMap((one) => {
    if (one.disk !== disk) return [one]
    return request === before.request ? [] : [{ disk, dueMs: Math.max(one.dueMs, dueMs) }]
  })
  if (disks.length + before.earlier.length === 0) tx.del(wipesKey)
  else tx.put(wipesKey, wipesRecord, { ...before, disks })
}
