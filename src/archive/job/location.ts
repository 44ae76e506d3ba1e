/** Keeps an archive's location current, because disks are added and mounts change while it runs. */

import type { ArchivePlace } from '../../model/archive/place.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { Scope, throwIfAborted, withSignal } from '../../sdk/call/scope.ts'
import type { ArchiverPorts } from './ports.ts'
import type { TaskContext } from './scheduler.ts'

/** A hung data disk or name server must not hold up a point. */
const locateMs = 15_000

/** After a failure, the last result stays. */
export async function updateLocation(
  { env, locate }: ArchiverPorts,
  store: Store,
  place: ArchivePlace,
  { state, update, signal }: TaskContext,
): Promise<void> {
  if (locate === undefined) return
  const scope = new Scope(env.clock, { signal, timeoutMs: locateMs }, 'locate the archive')
  try {
    const { nodes, meta } = await store.admin.status({ signal: scope.signal })
    const inUse = nodes.filter(({ mode }) => mode !== 'decommissioned')
    const cluster = {
      addresses: [...inUse, ...meta].map(({ address }) => address),
      diskPaths: inUse.flatMap(({ disks }) => disks.flatMap(({ path }) => path || [])),
    }
    const location = await withSignal(locate(place, cluster, scope.signal), scope.signal)
    if (location !== undefined) update({ location })
  } catch (error) {
    throwIfAborted(signal)
    env.log.warn('archive not located', { reason: asStoreError(error, 'locate the archive').message })
    update({ location: state().location ?? { kind: 'unknown' } })
  } finally {
    scope.abort(new StoreError('CANCELLED', 'the archive is located'))
    scope.close()
  }
}
