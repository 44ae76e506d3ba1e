/**
 * Gives a volume the objects of one of its snapshots.
 *
 * Invariants: the volume changes only after it is saved. From then until the last commit it is `creating`, so that no client
 * of any release attaches it, and its head names the rollback. It has a new id and a new writer, so no earlier client commits.
 */

import { volumeKeys } from '../../../core/volume/keys.ts'
import type { Head } from '../../../core/volume/records.ts'
import { StoreError } from '../../../model/errors.ts'
import { attachedError, checkListing, checkUnchanged, watchWriter } from '../attach.ts'
import type { EngineEnv } from '../engine/state.ts'
import { totalSize } from '../fence.ts'
import {
  changeHead,
  checkReady,
  createRecords,
  entryOf,
  findRecords,
  hasCode,
  listData,
  randomToken,
  readRecords,
  type VolumeRecords,
} from '../heads.ts'
import { checkMayDelete, commitInBatches, newHead } from '../lifecycle.ts'
import type { DataObject } from '../object-port.ts'
import { askCluster, requireExpiring, takeExpiring } from './expiring.ts'
import { checkNotWritten, stopWriter } from './stop-writer.ts'
import type { VolumeRollback } from '../../api/volume-types.ts'

/** How long the saved state stays in a cluster without undo. */
const savedMsDefault = 86_400_000

interface Job {
  readonly env: EngineEnv
  readonly name: string
  readonly source: VolumeRecords
  /** The snapshot's objects, under the volume's keys. */
  readonly wanted: readonly (DataObject & { readonly from: string })[]
  readonly force: boolean
  readonly signal: AbortSignal
}

/** A refusal halfway would leave the volume unusable until the quota is raised. */
function checkFits({ name, wanted }: Job, storedBytes: number, quotaBytes: number): void {
  const lacking = totalSize(wanted) - storedBytes - quotaBytes
  if (lacking <= 0) return
  throw new StoreError('QUOTA_EXCEEDED', `volume ${name} would exceed a quota by ${lacking} bytes: raise it first`)
}

async function save(job: Job, found: VolumeRecords): Promise<{ stopped: VolumeRecords; saved: string | null }> {
  const { env, name, force, signal } = job
  const mayReplace = force ? () => true : await watchWriter(env, found, signal)
  const check = (now: VolumeRecords): void => {
    if (now.head.attachment === null || mayReplace(now)) return
    throw attachedError(name, now.head.attachment, 'detach it there, or force the rollback (--force)')
  }
  check(await readRecords(env, name, signal))
  const { timeMs, undoMs, quotaBytes } = await askCluster(env, name, signal)
  checkFits(job, found.fence.bytes, quotaBytes)
  const stopped = await stopWriter(env, found, check, signal)
  try {
    const period = { kind: 'before', timeMs, keepMs: undoMs || savedMsDefault } as const
    return { stopped, saved: (await takeExpiring(env, stopped, period, signal)).name }
  } catch (error) {
    if (!hasCode(error, 'CORRUPT') && !hasCode(error, 'DATA_LOST')) throw error
    if (force) return { stopped, saved: null }
    throw new StoreError(error.code, `${error.message}. To roll it back without saving it, force that (--force)`)
  }
}

/** Makes this client the writer of the volume in the state `creating`. */
async function begin(job: Job): Promise<VolumeRecords> {
  const { env, name, source, signal } = job
  const found = await findRecords(env, name, signal)
  if (found === undefined) {
    const head = newHead(env, { ...source.head, readOnly: false, source: source.name }, 'creating')
    const rollback = { to: source.name, saved: null }
    await createRecords(env, name, { ...head, schedule: source.head.schedule, rollback }, signal)
    return own(await readRecords(env, name, signal), head.writer)
  }
  // An interrupted rollback or removal has left nothing to save.
  const isBroken = Boolean(found.head.rollback) || found.head.state === 'deleting'
  if (!isBroken) checkReady(found)
  const { stopped, saved } = isBroken
    ? { stopped: found, saved: found.head.rollback?.saved ?? null }
    : await save(job, found)
  const writer = randomToken(env)
  // The lists of removed volumes tell by the source which ones are back.
  const origin = entryOf(source).expiry?.kind === 'removed' && { source: source.name }
  const records = await changeHead(env, name, signal, (now) => {
    checkNotWritten(stopped, now)
    const fresh = { id: randomToken(env), writer, attachment: null, holds: [], keptAs: undefined }
    return { ...fresh, state: 'creating', ...origin, readOnly: false, rollback: { to: source.name, saved } }
  })
  return own(records, writer)
}

function own(records: VolumeRecords, writer: string): VolumeRecords {
  if (records.head.writer === writer) return records
  throw new StoreError('FENCED', `another client is removing volume ${records.name} or rolling it back`)
}

/** No key is ever used for other content, so the objects that both have stay. Deletes come first, for the quotas. */
async function replaceObjects({ env, name, wanted, signal }: Job, records: VolumeRecords): Promise<void> {
  const present = await listData(env, name, signal)
  const sizes = new Map(wanted.map(({ key, size }) => [key, size]))
  const staying = new Set(present.flatMap(({ key, size }) => (sizes.get(key) === size ? key : [])))
  const isOther = ({ key }: DataObject): boolean => !staying.has(key)
  const writer = { records, token: records.head.writer, signal }
  await commitInBatches(env, writer, present.filter(isOther), (deletes) => ({ deletes }))
  const later = { ...writer, records: await readRecords(env, name, signal) }
  await commitInBatches(env, later, wanted.filter(isOther), (copies) => ({ copies }))
}

/** The counts are set, not carried on, because those of a damaged volume are wrong. */
async function finish({ env, name, source, wanted, signal }: Job, writer: string): Promise<VolumeRecords> {
  for (;;) {
    const now = own(await readRecords(env, name, signal), writer)
    const { size, regionBytes } = source.head
    const head: Head = { ...now.head, size, regionBytes, state: 'ready', rollback: undefined }
    const fence = { commits: now.fence.commits + 1, objects: wanted.length, bytes: totalSize(wanted) }
    try {
      await env.objects.commit(
        [
          { kind: 'record', key: volumeKeys.head(name), text: JSON.stringify(head), ifVersion: now.headVersion },
          { kind: 'record', key: volumeKeys.fence(name), text: JSON.stringify(fence), ifVersion: now.fenceVersion },
        ],
        { signal },
      )
      return { ...now, head, fence }
    } catch (error) {
      if (!hasCode(error, 'CONDITION_FAILED')) throw error
    }
  }
}

export async function rollBack(
  env: EngineEnv,
  snapshot: string,
  force: boolean,
  signal: AbortSignal,
): Promise<VolumeRollback> {
  const name = snapshot.slice(0, snapshot.indexOf('@'))
  await requireExpiring(env, 'a rollback', signal)
  await checkMayDelete(env, name, signal)
  const source = await readRecords(env, snapshot, signal)
  checkReady(source)
  const listing = await listData(env, snapshot, signal)
  checkListing(await checkUnchanged(env, source, signal), listing)
  const wanted = listing.map(({ key, size }) => ({ key: volumeKeys.moved(key, snapshot, name), size, from: key }))
  const job = { env, name, source, wanted, force, signal }
  const records = await begin(job)
  const savedAs = records.head.rollback?.saved ?? null
  try {
    await replaceObjects(job, records)
    return { volume: entryOf(await finish(job, records.head.writer)), savedAs }
  } catch (error) {
    if (!(error instanceof StoreError) || error.code === 'FENCED') throw error
    const back = savedAs === null ? '' : `, or roll back to ${savedAs}`
    const message = `${error.message}. The rollback of volume ${name} may be unfinished: repeat it${back}`
    throw new StoreError(error.code, message, { details: error.details, outcome: 'unknown', cause: error })
  }
}
