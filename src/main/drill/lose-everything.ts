/** The machines of the drill lose-everything. A further, separate Holdfast is the archive's store. */

import { readFile } from 'node:fs/promises'
import { assert } from '../../base/assert.ts'
import { type ArchiveWorld, runArchiveDrill } from '../../drills/archive/run.ts'
import type { DrillEvent, DrillReport, DrillRequest } from '../../drills/types.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { createArchives } from '../../replication/archive/admin/archives.ts'
import type { Store } from '../../sdk/api/types.ts'
import { withSignal } from '../../sdk/call/scope.ts'
import type { Connection } from '../find-cluster.ts'
import { openStore } from '../open-store.ts'
import { s3Env } from '../replicator/s3-env.ts'
import { Cleanups } from '../service/service-env.ts'
import { DrillServers } from './servers.ts'

const bucket = 'archive'

export async function drillOnArchive(
  request: DrillRequest,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal,
): Promise<DrillReport> {
  const clock = createNodeClock()
  watch({ kind: 'step', atMs: clock.wallMs(), text: 'starting three servers and an S3 store for the drill' })
  const servers = await DrillServers.plan(signal)
  const cleanups = new Cleanups()
  const open = async (connection: Connection): Promise<Store> => {
    const store = await openStore(connection)
    cleanups.add(() => store.close())
    return store
  }
  try {
    const [original, { origin, ...vault }] = await withSignal(
      Promise.all([servers.start(), servers.startStore()]),
      signal,
    )
    const { credentials } = vault
    assert(credentials !== undefined && original.ca !== undefined, 'a server is secure')
    await (await open(vault)).buckets.create(bucket, { signal })
    const keyFile = await servers.exportMasterKey()
    const kept = { ...original, ca: await readFile(original.ca, 'utf8'), meta: [servers.restoredAddress] }
    const stores = { A: await open(original), B: await open(kept) }
    const archives = createArchives(stores.A, async () => s3Env())
    const world: ArchiveWorld = {
      clock,
      stores,
      makePoint: async (limit) => {
        await archives.add({ place: { origin, bucket, prefix: '' }, credentials }, { signal: limit })
        await archives.run({ wait: true, signal: limit })
      },
      destroy: () => servers.destroyAll(),
      restore: () => servers.restoreFrom(`${origin}/${bucket}`, credentials, keyFile),
      startRestored: () => servers.startRestored(),
      cluster: { about: 'temporary local servers and an S3 store', settings: ['security required'] },
    }
    return await runArchiveDrill(world, request, watch, signal)
  } finally {
    try {
      await cleanups.run()
    } finally {
      await servers.close()
    }
  }
}
