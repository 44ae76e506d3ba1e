/** Reads from a point the options with which the original served its clients. */

import { decode } from '../../base/schema.ts'
import { jobKeys, jobStateRecord } from '../../core/meta/jobs/schema.ts'
import { archiveStateOf, type ServerOptions } from '../../model/archive/state.ts'
import { forEach, scanPrefix } from '../image/records.ts'
import type { Archive, Point } from '../types.ts'

/** Undefined if the point has none, as one of release 0.6.0 or of separate processes. */
export async function serverOptionsIn(archive: Archive, point: Point): Promise<ServerOptions | undefined> {
  let newest: ServerOptions | undefined
  // An archive whose disk is away has older ones.
  await forEach(scanPrefix(archive.table(point.records), jobKeys.state(0).subarray(0, 2)), ({ value }) => {
    const { server } = archiveStateOf(decode(jobStateRecord, value))
    if (server?.options && server.savedMs >= (newest?.savedMs ?? 0)) newest = server
  })
  return newest
}
