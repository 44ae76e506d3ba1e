/**
 * A mark lists files that no point needs, one name a line. It stays until all of them are gone.
 *
 * It is not encrypted, because a listing shows the same names. A damaged or forged mark is harmless: a file that a point
 * needs is never deleted, and a file whose line is damaged is marked again.
 */

import { toHex, utf8 } from '../../base/bytes.ts'
import type { Moment } from '../../core/archive/retention.ts'
import type { Archive, ArchiveEnv } from '../types.ts'

export const namesPerMark = 10_000
const markBytesMax = namesPerMark * 100
const markPattern = /^marks\/(\d{1,16})-[0-9a-f]{32}$/

export interface Mark {
  readonly name: string
  readonly made: Moment
  readonly files: readonly string[]
}

export async function readMarks({ files }: Archive): Promise<Mark[]> {
  const marks: Mark[] = []
  for await (const { name, bytes, storedMs } of files.list('marks/')) {
    const date = markPattern.exec(name)?.[1]
    if (date === undefined || bytes > markBytesMax) continue
    const lines = new TextDecoder().decode(await files.get(name)).split('\n', namesPerMark)
    marks.push({ name, made: { confirmedMs: Number(date), storeMs: storedMs }, files: lines })
  }
  return marks
}

export function writeMark(env: ArchiveEnv, archive: Archive, names: readonly string[], now: Moment): Promise<void> {
  const name = `marks/${Math.floor(now.confirmedMs)}-${toHex(env.entropy.bytes(16))}`
  return archive.files.put(name, [utf8(names.join('\n'))], 0)
}

/** A new point must name none of these, because a former lease holder may be about to delete them. */
export async function markedFiles(archive: Archive): Promise<Set<string>> {
  return new Set((await readMarks(archive)).flatMap(({ files }) => files))
}
