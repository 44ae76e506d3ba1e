/**
 * A restore can take longer than the original keeps its point. So it leaves a note in the store, and pruning keeps the point.
 *
 * Invariant: a restore changes no file but its own notes. It goes on if its key may not write them.
 */

import { toHex } from '../../base/bytes.ts'
import { randomNameBytes } from '../../core/archive/names.ts'
import { asStoreError } from '../../model/errors.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import type { ArchiveEnv } from '../types.ts'

const hourMs = 3_600_000
const renewMs = 24 * hourMs
/** Outlasts a restore that was interrupted for a weekend. */
const validMs = 7 * renewMs
const folder = 'restores/'
const notePattern = /^restores\/([\w-]{1,64})\.([\w-]{1,64})\.[\da-f]{32}$/

/** No usual rule expires the newest point sooner. So a short trial writes nothing. */
export const newestPointSafeMs: number = hourMs

interface Note {
  readonly name: string
  readonly pointId: string
  readonly holder: string
  /** By the store's clock. A date in the future counts like one in the past, so no note lasts forever. */
  readonly ageMs: number
}

export interface RestoreNoteOptions {
  readonly files: ArchiveFiles
  readonly pointId: string
  /** Tells this restore from others of the same point. */
  readonly holder: string
  /** Is told why a note could not be written. */
  readonly onFailure: (cause: string) => void
}

async function readNotes(files: ArchiveFiles): Promise<Note[]> {
  const notes: Note[] = []
  let nowMs: number | undefined
  for await (const { name, storedMs } of files.list(folder)) {
    const [, pointId, holder] = notePattern.exec(name) ?? []
    if (pointId === undefined || holder === undefined) continue
    nowMs ??= await files.nowMs()
    notes.push({ name, pointId, holder, ageMs: Math.abs(nowMs - storedMs) })
  }
  return notes
}

export interface Restores {
  /** The points that restores are reading. */
  readonly pointIds: readonly string[]
  /** The names of the notes that have expired. */
  readonly expiredNotes: readonly string[]
}

export async function readRestores(files: ArchiveFiles): Promise<Restores> {
  const notes = await readNotes(files)
  return {
    pointIds: notes.flatMap(({ pointId, ageMs }) => (ageMs < validMs ? pointId : [])),
    expiredNotes: notes.flatMap(({ name, ageMs }) => (ageMs >= validMs ? name : [])),
  }
}

async function ownNotes({ files, pointId, holder }: RestoreNoteOptions): Promise<Note[]> {
  return (await readNotes(files)).filter((note) => note.pointId === pointId && note.holder === holder)
}

/** Keeps the point for a week. */
export async function renewRestoreNote(env: Pick<ArchiveEnv, 'entropy'>, options: RestoreNoteOptions): Promise<void> {
  const { files, pointId, holder, onFailure } = options
  try {
    const before = await ownNotes(options)
    if (before.some(({ ageMs }) => ageMs < renewMs)) return
    await files.put(
      `${folder}${pointId}.${holder}.${toHex(env.entropy.bytes(randomNameBytes))}`,
      [new Uint8Array(1)],
      0,
    )
    for (const { name } of before) await files.remove(name)
  } catch (error) {
    onFailure(asStoreError(error, 'keep the point').message)
  }
}

/** Keeps the point from `afterMs` on, until `work` has succeeded. After a failure the note stays for the next attempt. */
export async function keepingPoint<T>(
  env: Pick<ArchiveEnv, 'clock' | 'entropy'>,
  options: RestoreNoteOptions & { readonly afterMs: number },
  work: () => Promise<T>,
): Promise<T> {
  let renewal: Promise<void> | undefined
  const renew = (): void => {
    timer = env.clock.after(hourMs, renew)
    renewal = (renewal ?? Promise.resolve()).then(() => renewRestoreNote(env, options))
  }
  let timer = env.clock.after(options.afterMs > 0 ? options.afterMs : hourMs, renew)
  try {
    if (options.afterMs <= 0) await (renewal = renewRestoreNote(env, options))
    const result = await work()
    timer.cancel()
    // A note that stays expires by itself.
    await renewal
      ?.then(() => ownNotes(options))
      .then((notes) => Promise.all(notes.map(({ name }) => options.files.remove(name))))
      .catch(() => undefined)
    return result
  } finally {
    timer.cancel()
  }
}
