/** Reads from a point the options with which the original served its clients. */

import { jobKeys, jobStateRecord, jobTableRecord } from '../../core/meta/jobs/schema.ts'
import { archiveStateOf, type ServerOptions } from '../../model/archive/state.ts'
import { recordIn } from '../image/records.ts'
import type { Archive, Point } from '../types.ts'

/** Undefined if the point has none, as one of release 0.6.0 or of separate processes. */
export async function serverOptionsIn(archive: Archive, point: Point): Promise<ServerOptions | undefined> {
  let newest: ServerOptions | undefined
  const table = archive.table(point.records)
  for (const { of, number } of (await recordIn(table, jobKeys.table(), jobTableRecord))?.jobs ?? []) {
    // A key with far fewer rights can write the state of another kind of job.
    const state = of === 'archive' ? await recordIn(table, jobKeys.state(number), jobStateRecord) : undefined
    const server = state && archiveStateOf(state).server
    // An archive whose disk is away has older ones.
    if (server?.options && server.savedMs >= (newest?.savedMs ?? 0)) newest = server
  }
  return newest
}
