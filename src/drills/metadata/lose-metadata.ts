/**
 * The drill lose-metadata: all machines are killed under load, every meta directory is destroyed, and the cluster is
 * restored from the disks of one machine. The report names each lost write. One that is 2 s old fails the drill.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { contentOf } from '../content.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import type { Targets } from '../../model/drills/live.ts'
import { VolumeLoad } from './volume-load.ts'

const machines = 3
const lostMsMax = 2000
/** For this long before the failure, the writes are recorded and the volume is written. */
const recordedMs = 4000
const pollMs = 100
const backedUpMs = 120_000

/** Waits until every machine of a new cluster is a member and has stored its first backup. */
export async function untilBackedUp(clock: Clock, store: Store, signal: AbortSignal): Promise<void> {
  const endMs = clock.monotonicMs() + backedUpMs
  while ((await store.admin.status({ signal })).lastBackup?.machines.length !== machines) {
    if (clock.monotonicMs() > endMs) throw new StoreError('TIMEOUT', 'a machine has stored no metadata backup')
    await sleep(clock, pollMs, signal)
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

async function play(stage: Stage, { storage: nodes }: Targets, seed: number): Promise<void> {
  const { backups, clock, load, signal, store } = stage
  if (backups === undefined) throw new StoreError('CONDITION_FAILED', 'this cluster keeps no backups on its disks')
  const source = nodes[seed % nodes.length] ?? ''
  load.beginJournal()
  const volume = new VolumeLoad(store, clock)
  await volume.start(signal)
  await stage.hold(recordedMs)

  await stage.act('kill', nodes)
  await Promise.all([load.suspend(), volume.stop()])
  await backups.destroyMeta()
  stage.step('deleted every meta directory')
  const sinceT0 = (atMs = clock.monotonicMs()): number => Math.round(atMs - stage.t0MonotonicMs)
  const begunMs = sinceT0()
  const { id, file, createdMs } = await backups.restore(source)
  const restoreMs = sinceT0() - begunMs
  stage.point('T2', sinceT0(), `restored meta node ${id} from the disks of ${source}`)
  await stage.act('start', nodes)
  const put = () => store.put(load.bucket, 'after-restore', contentOf(seed, 1024), { signal })
  await untilAccepted(stage, 'a put succeeds', put, () => true)
  const outageMs = sinceT0()
  stage.step('the restored cluster acknowledged a put')

  const allowed = { fromMs: stage.t0MonotonicMs - recordedMs, toMs: Number.POSITIVE_INFINITY }
  const { lostWrites, objects, bytes } = await load.rollBack(allowed)
  const lostFlushes = await volume.lostFlushes(signal)
  if (lostFlushes === undefined) stage.failures.push('the volume is not as it was after any flush')
  const lostMs = Math.max(0, -sinceT0(lostWrites[0]?.acknowledgedMs), -sinceT0(lostFlushes?.[0]))
  if (lostMs >= lostMsMax) stage.failures.push(`the writes of the last ${lostMs} ms were lost`)
  stage.metadataLoss = {
    node: source,
    file,
    backupAgeMs: Math.max(0, Math.round(stage.t0Ms - createdMs)),
    restoreMs,
    outageMs,
    restoredObjects: objects,
    restoredBytes: bytes,
    lostMs,
    volume: { flushes: volume.flushedMs.length, lostFlushes: (lostFlushes ?? volume.flushedMs).length },
    lostWrites: lostWrites.map(({ name, to, acknowledgedMs }) => ({
      key: name,
      kind: to === undefined ? 'delete' : 'put',
      bytes: to?.length ?? 0,
      atMs: sinceT0(acknowledgedMs),
    })),
  }
  stage.step(`read back ${objects} objects and the volume; the writes of the last ${lostMs} ms are lost`)
  load.resume()
  // This deletes the chunks that the restored metadata does not know. The final verification shows that it deleted no others.
  await untilAccepted(stage, 'deletes are resumed', () => store.admin.deletes.resume({ signal }))
  stage.step('resumed the held deletes')
  await stage.until('every machine is a member again', ({ meta }) => {
    return meta.filter(({ role }) => role !== 'learner').length === machines
  })
  await stage.recordHealthy()
  if ((await volume.lostFlushes(signal))?.length !== lostFlushes?.length) {
    stage.failures.push('the volume changed after the restore')
  }
}

export const loseMetadata: Scenario = {
  name: 'lose-metadata',
  title: 'Lose all metadata',
  about:
    'every meta directory is destroyed: the cluster is restored from a backup and its journal on the data disks, and loses under 2 s of writes',
  needs: ['kill'],
  recorded: false,
  cluster: { meta: machines, storage: machines, zones: 1, machines, chunkBytes: limits.chunkBytesDefault },
  selectTargets: ({ meta, nodes }) => ({ meta: meta.map(({ id }) => id), storage: nodes.map(({ id }) => id) }),
  play,
}
