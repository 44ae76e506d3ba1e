/** Remembers a catch-up that may lack the last changes, until the leader has recorded it for `status`. */

import { struct, text, type TypeOf, uint } from '../../base/schema.ts'
import { seal, unseal } from '../../meta/wal/format.ts'
import type { Files } from '../../ports/files.ts'

const noteFile = 'rolled-back'
const noteRecord = struct({ path: text, timeMs: uint, incarnation: uint, index: uint })
type Note = TypeOf<typeof noteRecord>

export function noteRollback(files: Files, note: Note): Promise<void> {
  return files.write(noteFile, seal(noteRecord, note))
}

export async function reportRollback(files: Files, report: (note: Note) => Promise<unknown>): Promise<void> {
  const stored = await files.read(noteFile)
  if (stored === undefined) return
  const note = unseal(noteRecord, stored)
  if (note !== undefined) await report(note)
  await files.remove(noteFile)
}
