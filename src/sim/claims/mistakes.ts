/** A wrong delete or overwrite, and the `revert`, `undo` or `volume rollback` that takes it back. */

import { isStoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Store } from '../../sdk/api/types.ts'
import { resolveTime } from '../../sdk/rewind/time.ts'
import { pauseMs } from '../../sdk/undo/bursts.ts'
import type { Facts } from '../archive/model.ts'
import { outageCodes } from '../undo/past.ts'
import { folders } from './bucket.ts'
import { undoBursts } from './undo-bursts.ts'
import { delay, type Trial } from './trial.ts'

interface Mistake {
  readonly what: string
  commit(keys: readonly string[]): Promise<void>
  /** True if something that outranks undo may need its space. */
  mayDisplace(keys: readonly string[]): boolean
}

/** A time of the cluster that is before every later change. */
async function timeBefore(store: Store, bucket: string): Promise<number> {
  const nowMs = async (): Promise<number> => (await store.admin.undo.get(bucket)).timeMs
  const atMs = await nowMs()
  for (let laterMs = atMs; laterMs <= atMs;) laterMs = await nowMs()
  return atMs
}

/** The time in the command that a `MASS_DELETE` offers, or 0. */
async function advisedTime(store: Store, bucket: string): Promise<number> {
  const { codes, notices } = await store.admin.status()
  const text = [...codes, ...notices].flatMap(({ code, summary }) => (code === 'MASS_DELETE' ? summary : [])).join()
  const at = new RegExp(`holdfast revert ${bucket} --at ([\\dT:.-]+Z)`).exec(text)?.[1]
  return at === undefined ? 0 : resolveTime(at, Number.MAX_SAFE_INTEGER)
}

function differenceOf(found: Facts, wanted: Facts): string | undefined {
  const wrong = Object.keys({ ...found, ...wanted }).filter((key) => found[key] !== wanted[key])
  const [key] = wrong
  return key && `${wrong.length} keys differ: ${key} is ${found[key] ?? 'absent'}, not ${wanted[key] ?? 'absent'}`
}

async function commitAndRevert(trial: Trial, mistake: Mistake): Promise<void> {
  const { testbed, bucket, random } = trial
  const { store } = testbed
  const before = await bucket.list()
  const unexpected = bucket.compare(before)
  if (unexpected !== undefined) throw new Error(`before ${mistake.what}, ${unexpected}`)
  const prefix = random.chance(0.5) ? '' : random.pick(folders)
  const keys = Object.keys(before).filter((key) => key.startsWith(prefix))
  if (keys.length === 0) return
  // The work before it would be part of its burst.
  if (trial.prefersUndo) await testbed.sleep(2000)
  const beforeMs = await timeBefore(store, bucket.name)
  const startedMs = testbed.nowMs()
  await mistake.commit(keys)
  // After a longer pause, a part that undo has given up whole would be a burst of its own.
  const isOneBurst = testbed.nowMs() - startedMs < pauseMs
  await delay(trial)
  // An earlier time is that of an earlier mistake.
  const atMs = Math.max(beforeMs, await advisedTime(store, bucket.name))
  const undo = trial.prefersUndo && isOneBurst ? await undoBursts(store, bucket.name, prefix, beforeMs) : undefined
  if (undo) trial.count('mistakes chosen from the list')
  const failure = await bucket.change(before, undo ?? (() => testbed.revert(bucket.name, prefix, atMs)))
  if (failure !== undefined) await bucket.accept()
  const horizonMs = (await store.admin.undo.get(bucket.name)).buckets[0]?.horizonMs ?? 0
  const isExcused = (testbed.hasOtherWriters || mistake.mayDisplace(keys)) && horizonMs > atMs
  const command = `the ${undo ? 'undo' : 'revert'} of ${mistake.what} of ${keys.length} objects`
  const difference = async (): Promise<string | undefined> => differenceOf(await bucket.read(), before)
  await trial.judge({ command, failure, difference }, isExcused ? undefined : trial.promise)
}

/** Only the last replica of live data outranks it. */
export function wrongDelete(trial: Trial): Promise<void> {
  const { bucket, status } = trial
  return commitAndRevert(trial, {
    what: 'a delete',
    commit: (keys) => bucket.remove(keys),
    mayDisplace: () => status.chunks.lastCopy > 0,
  })
}

/** Puts outrank recent undo only if they would fail otherwise. A repair may take their room. */
function hasRoomFor({ bucket, status }: Trial, keys: readonly string[]): boolean {
  const nodes = status.nodes.filter(({ mode }) => mode !== 'decommissioned')
  const disks = nodes.flatMap((node) => node.disks).filter(({ state }) => state === 'ok')
  // A disk without room for the largest chunk counts as full.
  const roomBytes = Math.min(...disks.map(({ freeForNewBytes }) => freeForNewBytes)) - limits.chunkBytesMax
  return status.chunks.degraded === 0 && bucket.bytesAtMost(keys) <= roomBytes
}

export function wrongOverwrite(trial: Trial): Promise<void> {
  const commit = async (keys: readonly string[]): Promise<void> => {
    for (const key of keys) await trial.bucket.put(key)
  }
  return commitAndRevert(trial, { what: 'an overwrite', commit, mayDisplace: (keys) => !hasRoomFor(trial, keys) })
}

/** Writers that keep running may take the space of undo, and the revert must then say so. */
export function wrongDeleteThenPuts(trial: Trial): Promise<void> {
  const { bucket } = trial
  const commit = async (keys: readonly string[]): Promise<void> => {
    await bucket.remove(keys)
    await bucket.writeElsewhere(keys.length)
  }
  return commitAndRevert(trial, { what: 'a delete', commit, mayDisplace: (keys) => !hasRoomFor(trial, keys) })
}

/** "Can lose" does not cover kept data, so the revert may fail. It must not put back an object that cannot be read. */
export async function wrongDeleteThenDisks(trial: Trial, count: number): Promise<void> {
  const { bucket, testbed } = trial
  let repair: (() => Promise<void>) | undefined
  const commit = async (keys: readonly string[]): Promise<void> => {
    await bucket.remove(keys)
    await delay(trial)
    const now = (await testbed.store.admin.status()).tolerance?.data.disks ?? 0
    repair = await testbed.loseDisks?.(Math.min(count, now))
  }
  const mistake = { what: 'a delete and a lost disk', commit, mayDisplace: () => true }
  await commitAndRevert({ ...trial, promise: undefined }, mistake)
  await repair?.()
}

function refusalOf(error: unknown): string {
  if (!isStoreError(error) || error.code === 'INTERNAL' || outageCodes.includes(error.code)) throw error
  return error.message
}

/** The volume is in use. Its snapshot yields to what outranks the undo of objects. */
export async function wrongVolumeRemoval(trial: Trial): Promise<void> {
  const { testbed, volume, status } = trial
  const { volumes } = testbed.store
  await volume.use()
  const sinceMs = testbed.nowMs()
  const removal = await volume.remove()
  await volume.crash()
  await delay(trial)
  const failure =
    removal.keptAs === null
      ? `the removal was final: ${removal.reason}`
      : await volumes.rollback(removal.keptAs).then(() => undefined, refusalOf)
  const kept = await volumes.expiring({ volume: volume.name })
  const hasYielded = removal.keptAs !== null && !kept.some(({ name }) => name === removal.keptAs)
  const isExcused = hasYielded && (testbed.hasOtherWriters || status.chunks.lastCopy > 0)
  const result = { command: 'the rollback of a removed volume', failure, difference: () => volume.check(sinceMs) }
  if (await trial.judge(result, isExcused ? undefined : trial.promise)) return
  await volume.use()
  await volume.crash()
  await volume.read()
}
