/**
 * The job's notes about parked versions. Every pass tries them again, because the bucket still lacks them.
 *
 * Invariant: it never adds more notes than the job can hold. The pass's tally counts the rest.
 */

import { utf8Length } from '../../../base/bytes.ts'
import { keyBytesMax, quote } from '../../../model/names.ts'
import { type JobNote, jobLimits, type NoteName } from '../../../model/replication/jobs.ts'
import type { JobSave } from '../../../sdk/api/replication/job-types.ts'
import type { JobRun } from '../../jobs/types.ts'

export interface ParkedVersion {
  readonly key: string
  readonly versionId: string
  readonly size: number
  readonly modifiedMs: number
}

/** A version may be parked because of its name, which then fits no note either. */
function nameOf({ key, versionId }: ParkedVersion): NoteName {
  const fits = key !== '' && key.isWellFormed() && !key.includes('\0') && utf8Length(key) <= keyBytesMax
  const id = /^[ -~]{0,128}$/.test(versionId) ? versionId : versionId.replaceAll(/[^ -~]/g, '?').slice(0, 128)
  return { kind: 'parked', key: fits ? key : quote(key), versionId: id }
}

function idOf({ key, versionId }: NoteName): string {
  return `${key}\0${versionId}`
}

export class ParkedNotes {
  /** The notes that the job has once the changes are saved, each with the pass that parked it last. */
  readonly #notes = new Map<string, NoteName & { readonly pass: number }>()
  readonly #changes = new Map<string, JobNote | NoteName>()

  static async load({ store, job, signal }: JobRun): Promise<ParkedNotes> {
    const parked = new ParkedNotes()
    if (job.notes.parked.count === 0) return parked
    for await (const { kind, key, versionId, data } of store.admin.jobs.notes(job, 'parked', { signal })) {
      parked.#notes.set(idOf({ kind, key, versionId }), { kind, key, versionId, pass: Number(data) })
    }
    return parked
  }

  park(version: ParkedVersion, reason: string, pass: number): void {
    const name = nameOf(version)
    const id = idOf(name)
    if (!this.#notes.has(id) && this.#notes.size >= jobLimits.notesMax) return
    this.#notes.set(id, { ...name, pass })
    const timeMs = Math.max(0, version.modifiedMs)
    this.#changes.set(id, { ...name, bytes: version.size, timeMs, reason, data: String(pass) })
  }

  clear(version: ParkedVersion): void {
    if (this.#notes.size === 0) return
    const name = nameOf(version)
    if (this.#notes.delete(idOf(name))) this.#changes.set(idOf(name), name)
  }

  /** At the end of a pass: forgets what it did not park again. */
  keepOnly(pass: number): void {
    for (const [id, { pass: parkedIn, ...name }] of this.#notes) {
      if (parkedIn === pass) continue
      this.#notes.delete(id)
      this.#changes.set(id, name)
    }
  }

  /** The saves that store the changes so far. */
  take(): JobSave[] {
    const changes = [...this.#changes.values()]
    this.#changes.clear()
    const saves: JobSave[] = []
    for (let at = 0; at < changes.length; at += jobLimits.notesPerSaveMax) {
      const batch = changes.slice(at, at + jobLimits.notesPerSaveMax)
      const addNotes = batch.filter((change) => 'reason' in change)
      saves.push({ addNotes, removeNotes: batch.filter((change) => !('reason' in change)) })
    }
    return saves
  }
}
