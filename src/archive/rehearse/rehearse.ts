/** A rehearsal: checks the files of a point, and then restores it within a space budget (docs/operating/archive-rehearsal.md). */

import type { RehearsalReport } from '../../model/archive/state.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { jobLimits } from '../../model/replication/jobs.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import type { RehearsalRequest } from '../job/ports.ts'
import { stateBytesOf } from '../restore/space.ts'
import type { ArchiveEnv } from '../types.ts'
import { sampleBytesMax, withinBudget } from './budget.ts'
import { checkPresence } from './presence.ts'
import { type Findings, scrub } from './scrub.ts'
import type { TrialResult, TrialSite } from './types.ts'

type RehearsalEnv = Pick<ArchiveEnv, 'clock' | 'crypto' | 'log'>

/** For the nodes' own files and the smallest sample. */
const baseBytes = 256 * 2 ** 20

function restoreWithinBudget(
  { clock }: RehearsalEnv,
  { point, signal, onProgress }: RehearsalRequest,
  site: TrialSite,
  { onDamage }: Findings,
): Promise<TrialResult> {
  const stateBytes = stateBytesOf(point.image)
  const place = { clock, signal, disk: "the archiver's disk", roomBytes: () => site.roomBytes() }
  return withinBudget(place, stateBytes + baseBytes, (budget) =>
    site.run(
      {
        sampleBytes: Math.min(sampleBytesMax, (budget.bytes - stateBytes) / 8),
        onProgress: (count) => {
          budget.progressed()
          onProgress(count)
        },
        onDamage,
      },
      budget.signal,
    ),
  )
}

function verdictOf(damaged: number, error: StoreError | undefined): Pick<RehearsalReport, 'outcome' | 'cause'> {
  if (damaged > 0) {
    const files = damaged === 1 ? '1 file in the store is' : `${damaged} files in the store are`
    return { outcome: 'failed', cause: `${files} damaged or missing: the next point sends the content again` }
  }
  if (error === undefined) return { outcome: 'passed', cause: '' }
  return { outcome: error.code === 'NO_SPACE' ? 'skipped' : 'failed', cause: error.message }
}

/** The files come first, so they are also checked on a machine that has no room for the restore. */
export async function rehearse(
  env: RehearsalEnv,
  request: RehearsalRequest,
  site: TrialSite,
): Promise<RehearsalReport> {
  const { archive, point, cursor, signal } = request
  const startedMs = env.clock.monotonicMs()
  const damaged = new Set<string>()
  const onDamage = (name: string): void => void (damaged.size < jobLimits.notesMax && damaged.add(name))
  const found: Findings = { readBytes: 0, cursor, damaged, onDamage }
  let trial: TrialResult | undefined
  let error: StoreError | undefined
  try {
    await scrub(env, request, found)
    const missing = await checkPresence(env.crypto, archive, point, onDamage)
    if (missing > 0) {
      const problem = `the point lacks ${missing} of ${point.image.chunks} chunks`
      throw new StoreError('DATA_LOST', `${problem}: see "holdfast archive status" and "holdfast fsck"`)
    }
    if (damaged.size === 0) trial = await restoreWithinBudget(env, request, site, found)
  } catch (thrown) {
    throwIfAborted(signal)
    error = asStoreError(thrown, 'rehearse')
  }
  const verdict = verdictOf(damaged.size, error)
  const detail = error?.cause instanceof Error ? error.cause.message : ''
  env.log.info('archive rehearsal ended', { point: point.id, ...verdict, detail, ...trial })
  // The sample may lie in the packs that were read, so a sum could claim too much.
  const readBytes = Math.max(found.readBytes, trial?.refilledBytes ?? 0)
  return {
    ...verdict,
    point: point.id,
    readBytes,
    shareRead: point.image.bytes === 0 ? 1 : Math.min(1, readBytes / point.image.bytes),
    tookMs: Math.round(env.clock.monotonicMs() - startedMs),
    fullRestoreMs: trial?.fullRestoreMs ?? null,
    damagedFiles: [...damaged],
    cursor: found.cursor,
  }
}
