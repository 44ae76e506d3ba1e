/** Makes and prunes points all the time, and restores the last one. The archive's store is another `holdfast server`. */

import { join } from 'node:path'
import { folders } from '../../../src/core/archive/names.ts'
import { archivesOf } from '../../../src/main/index.ts'
import { archiveStateOf } from '../../../src/model/archive/state.ts'
import { s3Env } from '../../../src/main/replicator/s3-env.ts'
import { findArchive } from '../../../src/replication/archive/admin/operator.ts'
import { requestTask } from '../../../src/replication/archive/admin/request.ts'
import { archiveBucket, ArchiveSite } from '../../support/archive/site.ts'
import { peerOf } from '../../support/peers/peers.ts'
import { succeeds } from '../../support/server/restore.ts'
import type { Context, Feature } from '../types.ts'
import { Turnover } from '../watch.ts'

export function archive({ cluster, tally }: Context): Feature {
  const archives = archivesOf(cluster.store)
  const vault = cluster.add('vault')
  const [points, packs] = [new Turnover(), new Turnover()]
  const { intervalSeconds } = cluster.shape.sizes
  const env = s3Env()
  let site: ArchiveSite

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
    const names: string[] = []
    await vault.withStore(async (store) => {
      for await (const { key } of store.list(archiveBucket, { prefix: folders.packs })) names.push(key)
    })
    tally.count('archive packs deleted', packs.next(names).removed)
  }

  return {
    required: {
      'archive points': [2, 0.5],
      'archive prunings': [2, 0.5],
      'archive points pruned': [1, 0.5],
      'archive packs deleted': [1, 0.3],
    },
    prepare: async () => {
      const flags = ['--init', '--single', '--s3-tls', 'off', '--backup-interval', '1m']
      await cluster.start(vault, flags, { HOLDFAST_GC_GRACE: '10s' })
      const s3 = vault.file.s3!
      site = new ArchiveSite(
        peerOf(new URL(s3.endpoint).host, s3, async () => undefined),
        join(cluster.root, 'master.key'),
      )
      await site.add(cluster.machines[0]!, `--every ${intervalSeconds}s --keep ${intervalSeconds}s`)
    },
    loops: [{ pauseMs: 2000, step: () => cluster.attempt('prune the archive', () => prune(tally.failed).then(look)) }],
    restore: async (checkAll) => {
      await archives.run({ wait: true })
      await archives.pause()
      const spare = cluster.add('spare')
      await succeeds(site.restore(spare, '--single').ended)
      await cluster.start(spare, [])
      await checkAll([spare])
      await cluster.stop(spare)
      await site.peer.stop()
      tally.count('restores from the archive')
    },
  }
}
