/** The list of block volumes. The cluster checks the caller's rights on the reserved bucket. */

import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { VolumesPage } from '../protocol.ts'
import type { Input } from './input.ts'

const volumesMax = 1000

/** With `name`, only that volume. A grant on one volume allows this, but not the list. */
export async function listVolumes(store: Store, input: Input, limits: CallLimits): Promise<VolumesPage> {
  const name = input.optional('name')
  const all = name === '' ? await store.volumes.list(limits) : [await store.volumes.info(name, limits)]
  return { volumes: all.slice(0, volumesMax), total: all.length, nowMs: Date.now() }
}
