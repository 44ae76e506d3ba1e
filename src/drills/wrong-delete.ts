/**
 * The drill wrong-delete: a folder of the load's bucket is deleted and overwritten, and then reverted. The bucket has no
 * versioning, and has undo only meanwhile.
 */

import { StoreError } from '../model/errors.ts'
import { undoPeriods } from '../model/objects/undo.ts'
import { inParallel } from './load.ts'
import type { Scenario } from './scenario.ts'
import type { Stage } from './stage.ts'

const prefix = 'folder/'
const names = Array.from({ length: 200 }, (_, at) => `${prefix}${at}`)
const objectBytes = 16 * 1024
const overwritten = 50
const cleanUpMs = 60_000

/** A cluster time after all earlier changes, and before all later ones. */
async function markTime(stage: Stage): Promise<number> {
  const { store, load, signal } = stage
  const { timeMs } = await store.admin.undo.get(load.bucket, { signal })
  await stage.poll('cluster time advances', async () => {
    const now = await store.admin.undo.get(load.bucket, { signal })
    return now.timeMs > timeMs ? now : ''
  })
  return timeMs
}

async function damage(stage: Stage): Promise<void> {
  const { store, load, signal } = stage
  stage.reach('T0', `began to delete ${names.length - overwritten} objects and to overwrite ${overwritten}`)
  await inParallel(names.slice(overwritten), async (name) => {
    await store.delete(load.bucket, name, { signal })
  })
  await inParallel(names.slice(0, overwritten), async (name) => {
    await store.put(load.bucket, name, 'wrong', { signal })
  })
  stage.reach('T1', 'the whole folder is damaged, and the drill reacts at once')
}

async function revert(stage: Stage, at: number): Promise<void> {
  const { store, load, signal } = stage
  const point = await store.rewind.begin(load.bucket, { at, prefix, signal })
  stage.reach('T2', 'the revert began')
  let restored = 0
  let after: string | undefined
  do {
    const { outcomes, next } = await store.rewind.step(point, { after, signal })
    restored += outcomes.filter(({ action }) => action === 'restore').length
    after = next
  } while (after !== undefined)
  const result = `the revert restored ${restored} of ${names.length} objects`
  if (restored === names.length) return stage.reach('T3', result)
  // Undo may yield to new data. The verification would report that as a loss.
  const [reach] = (await store.admin.undo.get(load.bucket, { signal })).buckets
  if (reach !== undefined && reach.horizonMs > at)
    throw new StoreError('CONDITION_FAILED', `${result}: undo is limited by ${reach.limitedBy}: see "holdfast status"`)
  stage.failures.push(result)
}

async function play(stage: Stage): Promise<void> {
  const { store, load, signal } = stage
  const { undo } = store.admin
  const { bucket } = load
  try {
    await undo.set({ bucket, periodMs: undoPeriods.minMs }, { signal })
    const off = (await store.admin.status({ signal })).undo?.bucketsOff ?? 0
    if (off > 0) stage.step(`undo is off for ${off} of the other buckets, so the result does not apply to them`)
    await load.addUnread(names, objectBytes)
    const at = await markTime(stage)
    await damage(stage)
    await revert(stage, at)
  } finally {
    // Without the signal, so that an interrupted drill keeps nothing either.
    await undo.set({ bucket, periodMs: 0, confirm: true }, { timeoutMs: cleanUpMs })
  }
}

export const wrongDelete: Scenario = {
  name: 'wrong-delete',
  title: 'Undo a wrong delete',
  about:
    "a folder of the drill's bucket, which has no versioning, is deleted and overwritten: a revert restores every byte",
  needs: [],
  recorded: false,
  check: (store, signal) => store.admin.undo.get('holdfast-drill', { signal }),
  selectTargets: () => ({ storage: [], meta: [] }),
  play,
}
