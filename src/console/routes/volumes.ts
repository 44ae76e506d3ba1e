/** Block volumes and snapshots. The cluster checks the caller's rights on the reserved bucket. */

import { parseSize } from '../../cli/settings/cluster.ts'
import { putOptions } from '../../cli/put-options.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { VolumesPage } from '../protocol.ts'
import type { Input } from './input.ts'
import type { Call } from './route.ts'

const volumesMax = 1000

/** With `name`, only that volume. A grant on one volume allows this, but not the list. */
export async function listVolumes(store: Store, input: Input, limits: CallLimits): Promise<VolumesPage> {
  const name = input.optional('name')
  const all = name === '' ? await store.volumes.list(limits) : [await store.volumes.info(name, limits)]
  return { volumes: all.slice(0, volumesMax), total: all.length, nowMs: Date.now() }
}

function sizeOf(input: Input, name: string): number {
  return parseSize(input.text(name).trim(), 'the size')
}

/** A change of a large volume touches many records, so it runs as a task. */
function onVolume(
  title: string,
  change: (volumes: Store['volumes'], name: string, input: Input, limits: CallLimits) => Promise<unknown>,
): Call {
  return ({ volumes }, input, _limits, { tasks }) => {
    const name = input.text('volume').trim()
    return tasks.start('volumes', `${title} ${name}`, ({ signal }) => change(volumes, name, input, { signal }))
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

export const deleteVolume: Call = onVolume('Delete', (volumes, name, input, limits) =>
  volumes.delete(name, { ...limits, force: input.flag('force') }),
)
