/** Makes and prunes points all the time, restores the last one, and takes the archive over. */

import { archivesOf } from '../../../src/main/index.ts'
import { archiveStateOf } from '../../../src/model/archive/state.ts'
import { s3Env } from '../../../src/main/replicator/s3-env.ts'
import { findArchive } from '../../../src/replication/archive/admin/operator.ts'
import { requestTask } from '../../../src/replication/archive/admin/request.ts'
import type { TestMachine } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'
import type { Context, Feature } from '../types.ts'
import { Turnover } from '../watch.ts'
import { inBucket, inDirectory } from './archive-stores.ts'

export function archive(context: Context): Feature {
  const { cluster, tally } = context
  const archives = archivesOf(cluster.store)
  const store = (cluster.shape.directory ? inDirectory : inBucket)(context)
  const [points, packs] = [new Turnover(), new Turnover()]
  const { intervalSeconds } = cluster.shape.sizes
  const env = s3Env()

  /** Pruning is daily, and no command asks for it. */
  async function prune(signal: AbortSignal): Promise<void> {
    const operator = { store: cluster.store, env, signal, wait: true }
    await requestTask(operator, await findArchive(operator), 'prune')
    tally.count('archive prunings')
  }

  async function look(): Promise<void> {
    const { added, removed } = points.next((await archives.points()).points.map(({ id }) => id))
    tally.count('archive points', added)
    tally.count('archive points pruned', removed)
    const [status] = await archives.status()
    const { rehearsal } = archiveStateOf(await findArchive({ store: cluster.store, signal: tally.failed }))
    if (status?.lost || status?.damagedFiles || rehearsal?.outcome === 'failed')
      throw new Error(`the archive is damaged: ${JSON.stringify(status)}`)
    tally.count('archive packs deleted', packs.next([...(await store.packSizes()).keys()]).removed)
  }

  /** The packs of an old archive are partly dead, and the new owner must still not send their data again. */
  async function takeOver(spare: TestMachine): Promise<void> {
    const before = await store.packSizes()
    await store.beforeTakeover?.(spare)
    await spare.ok('takeover --yes')
    const point = await spare.withStore((own) => archivesOf(own).run({ wait: true }))
    const sentBytes = [...(await store.packSizes())].reduce(
      (sum, [name, size]) => sum + (before.has(name) ? 0 : size),
      0,
    )
    if (point?.state !== 'complete' || sentBytes > point.bytes / 10)
      throw new Error(`the first point after the takeover sent ${sentBytes} bytes: ${JSON.stringify(point)}`)
    tally.count('takeovers of the archive')
  }

  return {
    required: {
      ...store.required,
      'archive points': [2, 0.5],
      'archive prunings': [2, 0.5],
      'archive points pruned': [1, 0.5],
      'archive packs deleted': [1, 0.3],
    },
    prepare: () => store.add(`--every ${intervalSeconds}s --keep ${intervalSeconds}s`),
    loops: [
      { pauseMs: 2000, step: () => cluster.attempt('prune the archive', () => prune(tally.failed).then(look)) },
      ...(store.loops ?? []),
    ],
    restore: async (checkAll) => {
      await archives.run({ wait: true })
      await archives.pause()
      const spare = cluster.add('spare')
      await succeeds(store.restore(spare).ended)
      await cluster.start(spare, [])
      await checkAll([spare])
      await takeOver(spare)
      await cluster.stop(spare)
      await store.close?.()
      tally.count('restores from the archive')
    },
  }
}
