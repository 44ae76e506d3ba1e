/** Block volumes and snapshots. The cluster checks the caller's rights on the reserved bucket. */

import { parseTime } from '../../cli/context.ts'
import { parseSize } from '../../cli/settings/cluster.ts'
import { putOptions } from '../../cli/put-options.ts'
import { findFamily, findRemoved } from '../../cli/volumes/family.ts'
import { finalReasons, showRemoval, showRollback } from '../../cli/volumes/history-text.ts'
import { StoreError } from '../../model/errors.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { FinalReason } from '../../sdk/api/volume-types.ts'
import type { VolumesPage } from '../protocol.ts'
import type { Input } from './input.ts'
import type { Call } from './route.ts'

const volumesMax = 1000

/** With `name`, only that volume and its snapshots. A grant on one volume allows this, but not the list. */
export async function listVolumes(store: Store, input: Input, limits: CallLimits): Promise<VolumesPage> {
  const name = input.optional('name')
  const { volumes } = store
  const all = name === '' ? await volumes.list(limits) : undefined
  const { own, expiring } =
    all === undefined
      ? await findFamily(volumes, name, limits)
      : { own: all, expiring: await findRemoved(volumes, limits, all) }
  const newest = expiring.toSorted((a, b) => b.createdMs - a.createdMs).slice(0, volumesMax)
  return { volumes: own.slice(0, volumesMax), total: own.length, expiring: newest, nowMs: Date.now() }
}

function sizeOf(input: Input, name: string): number {
  return parseSize(input.text(name).trim(), 'the size')
}

/** A change of a large volume touches many records, so it runs as a task. The page shows a result that is a text. */
function onVolume(
  title: string,
  change: (volumes: Store['volumes'], name: string, input: Input, limits: CallLimits) => Promise<unknown>,
): Call {
  return ({ volumes }, input, _limits, { tasks }) => {
    const name = input.text('volume').trim()
    return tasks.start('volumes', `${title} ${name}`, async ({ signal, print }) => {
      const result = await change(volumes, name, input, { signal })
      if (typeof result === 'string') print(result)
    })
  }
}

export const createVolume: Call = onVolume('Create', (volumes, name, input, limits) => {
  const [count, concern] = [input.optional('replicas').trim(), input.optional('write')]
  const { replicas, write } = putOptions({ ...(count && { replicas: count }), ...(concern && { write: concern }) })
  return volumes.create(name, { ...limits, size: sizeOf(input, 'size'), replicas, write })
})

export const resizeVolume: Call = onVolume('Resize', (volumes, name, input, limits) =>
  volumes.resize(name, sizeOf(input, 'newSize'), limits),
)

export const snapshotVolume: Call = onVolume('Take a snapshot of', (volumes, name, input, limits) =>
  volumes.snapshot(name, input.text('snapshot').trim(), limits),
)

export const cloneVolume: Call = onVolume('Clone', (volumes, name, input, limits) =>
  volumes.clone(name, input.text('clone').trim(), limits),
)

/** With `unlessFinal`, a volume that undo cannot keep stays. */
export const deleteVolume: Call = onVolume('Delete', async (volumes, name, input, limits) => {
  const beforeFinal = async (reason: FinalReason): Promise<void> => {
    if (!input.flag('unlessFinal')) return
    const advice = 'to delete it all the same, choose "Delete it permanently"'
    throw new StoreError('CONDITION_FAILED', `this cannot be undone, because ${finalReasons[reason]}: ${advice}`)
  }
  const options = { ...limits, force: input.flag('force'), now: input.flag('now'), beforeFinal }
  const removal = await volumes.remove(name, options)
  return name.includes('@')
    ? undefined
    : showRemoval(name, removal, () => 'press Restore in the list of removed volumes')
})

export const rollBackVolume: Call = onVolume('Roll back', async (volumes, name, input, limits) => {
  const snapshot = `${name}@${input.text('snapshot').trim()}`
  const done = await volumes.rollback(snapshot, { ...limits, force: input.flag('force') })
  return showRollback(snapshot, done, (saved) => `roll back to ${saved}`)
})

/** Without both times, the schedule ends. */
export const scheduleVolume: Call = onVolume('Schedule snapshots of', (volumes, name, input, limits) => {
  const [every, keep] = [input.optional('snapshotEvery').trim(), input.optional('snapshotKeep').trim()]
  const time = (text: string, what: string): number => parseTime(text, what, Number.MAX_SAFE_INTEGER)
  const schedule =
    every + keep === '' ? null : { everyMs: time(every, 'the interval'), keepMs: time(keep, 'the period') }
  return volumes.schedule(name, schedule, limits)
})
