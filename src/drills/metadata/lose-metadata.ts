/**
 * The drill lose-metadata: every meta directory is destroyed under load, and the cluster is restored from the backup on
 * the disks of one machine. Writes after that backup are lost, and the report names each. Any other loss fails the drill.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import { contentOf } from '../content.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import type { Targets } from '../state.ts'
import type { DiskBackups } from './disk-backups.ts'
import type { Snapshot } from './journal.ts'

/** The time from the backups to the failure, whose writes are lost. */
const exposedMs = 3000

/** Has each storage node's machine store a backup. Resolves to the time of each one's snapshot. */
async function takeBackups(
  stage: Stage,
  backups: DiskBackups,
  nodes: readonly string[],
): Promise<ReadonlyMap<string, Snapshot>> {
  const { admin } = stage.store
  const snapshots = new Map<string, Snapshot>()
  const timed = (node: string): Pick<Admin, 'status' | 'backup'> => ({
    status: (options) => admin.status(options),
    backup: async (take, options) => {
      const fromMs = stage.clock.monotonicMs()
      const summary = await admin.backup(take, options)
      if (summary.claim) snapshots.set(node, { fromMs, toMs: stage.clock.monotonicMs() })
      return summary
    },
  })
  const done = new AbortController()
  const signal = AbortSignal.any([stage.signal, done.signal])
  const keeping = Promise.all(nodes.map((node) => backups.keep(node, timed(node), signal)))
  try {
    const stored = stage.poll('every machine has stored a backup', async () =>
      snapshots.size === nodes.length ? snapshots : `${snapshots.size} of ${nodes.length} have`,
    )
    await Promise.race([stored, keeping])
    return await stored
  } finally {
    done.abort()
    await keeping
  }
}

/** Repeats `work` while it fails with CONDITION_FAILED, or with another error if `isPassing` says so. */
function untilAccepted<T extends object>(
  stage: Stage,
  what: string,
  work: () => Promise<T>,
  isPassing = (error: StoreError): boolean => error.code === 'CONDITION_FAILED',
): Promise<T> {
  return stage.poll(what, () =>
    work().catch((error: unknown) => {
      if (stage.signal.aborted || !isStoreError(error) || !isPassing(error)) throw error
      return error.message
    }),
  )
}

async function play(stage: Stage, { meta }: Targets, seed: number): Promise<void> {
  const { backups, clock, load, signal, store } = stage
  if (backups === undefined) throw new StoreError('CONDITION_FAILED', 'this cluster keeps no backups on its disks')
  const nodes = (await store.admin.status({ signal })).nodes.map(({ id }) => id)
  const source = nodes[seed % nodes.length] ?? ''
  load.beginJournal()
  const snapshot = (await takeBackups(stage, backups, nodes)).get(source)
  if (snapshot === undefined) throw new StoreError('INTERNAL', 'every storage node has a backup')
  stage.step(`stored a metadata backup on the disks of each of ${nodes.join(', ')}`)
  await stage.hold(exposedMs)

  await stage.act('kill', meta)
  await backups.destroyMeta()
  stage.step('deleted every meta directory')
  await load.suspend()
  const sinceT0 = (atMs = clock.monotonicMs()): number => Math.round(atMs - stage.t0MonotonicMs)
  const begunMs = sinceT0()
  // A restore is refused until the storage nodes have noticed that their leader is gone.
  const { id, file, createdMs } = await untilAccepted(stage, 'the metadata is restored', () => backups.restore(source))
  const restoreMs = sinceT0() - begunMs
  stage.point('T2', sinceT0(), `restored meta node ${id} from the disks of ${source}`)
  await backups.startRestored()
  const put = () => store.put(load.bucket, 'after-restore', contentOf(seed, 1024), { signal })
  await untilAccepted(stage, 'a put succeeds', put, () => true)
  const outageMs = sinceT0()
  stage.step('the restored cluster acknowledged a put')

  const { lostWrites, objects, bytes } = await load.rollBack(snapshot)
  stage.metadataLoss = {
    node: source,
    file,
    backupAgeMs: Math.max(0, Math.round(stage.t0Ms - createdMs)),
    restoreMs,
    outageMs,
    restoredObjects: objects,
    restoredBytes: bytes,
    lostWrites: lostWrites.map(({ name, to, acknowledgedMs }) => ({
      key: name,
      kind: to === undefined ? 'delete' : 'put',
      bytes: to?.length ?? 0,
      atMs: sinceT0(acknowledgedMs),
    })),
  }
  stage.step(`read back ${objects} objects; ${lostWrites.length} writes after the backup are lost`)
  load.resume()
  // This deletes the chunks that the backup does not know. The final verification shows that it deleted no others.
  await untilAccepted(stage, 'deletes are resumed', () => store.admin.deletes.resume({ signal }))
  stage.step('resumed the held deletes')
  await stage.recordHealthy()
}

export const loseMetadata: Scenario = {
  name: 'lose-metadata',
  title: 'Lose all metadata',
  about:
    'every meta directory is destroyed: the cluster is restored from a backup on the data disks, and loses only the writes after it',
  needs: ['kill'],
  recorded: false,
  cluster: { meta: 3, storage: 3, zones: 1, machines: 3, chunkBytes: limits.chunkBytesDefault },
  selectTargets: ({ meta }) => ({ meta: meta.map(({ id }) => id), storage: [] }),
  play,
}
