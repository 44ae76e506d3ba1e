/** Runs the drill lose-everything: a point under load, the loss of all machines, and a restore on an empty one. */

import { equalBytes } from '../../base/bytes.ts'
import type { Clock } from '../../ports/clock.ts'
import { contentOf } from '../content.ts'
import { Recorder, since } from '../recorder.ts'
import { untilHealthy } from '../run.ts'
import { readBack } from '../site/read-back.ts'
import { type Stores, WriteLoad } from '../site/write-load.ts'
import type { DrillEvent, DrillReport, DrillRequest } from '../types.ts'
import { judge, type Observations } from './judge.ts'
import { loseEverything } from './summary.ts'

export interface ArchiveWorld {
  readonly clock: Clock
  /** A is a client of the original, and B of the restored cluster. Both have the original's key and CA. */
  readonly stores: Stores
  makePoint(signal: AbortSignal): Promise<unknown>
  /** Kills all machines, and deletes their directories and disks. */
  destroy(): Promise<void>
  restore(): Promise<unknown>
  startRestored(): Promise<void>
  readonly cluster: DrillReport['cluster']
}

/** Of the bucket and of the volume. */
const name = 'holdfast-drill'
const volumeBytes = 8 * 2 ** 20

async function recover(world: ArchiveWorld, record: Recorder, load: WriteLoad, seen: Observations): Promise<void> {
  record.phase('recovery')
  const startedMs = record.nowMs()
  record.point('T1', 'an empty machine starts the restore')
  await record.within('the restore', () => world.restore())
  seen.restoreMs = Math.round(record.nowMs() - startedMs)
  record.point('T2', 'the metadata and all chunks are restored')
  await record.within('the start of the restored machine', () => world.startRestored())
  record.point('T3', 'the restored machine is ready')
  load.start('B')
  await record.within('the first write', () => load.nextWrite())
  seen.outageMs = Math.round(record.nowMs() - seen.killedMs)
  record.point('T4', 'it acknowledged its first write, with a key of the original')
  await record.measure()
  await record.within('the last writes', () => load.stop())
}

/** Resolves even if the drill failed. Rejects after an abort, or after an error before the kill. */
export async function runArchiveDrill(
  world: ArchiveWorld,
  request: DrillRequest,
  emit: (event: DrillEvent) => void,
  signal: AbortSignal,
): Promise<DrillReport> {
  const { clock, stores, cluster } = world
  const { seed = 1 } = request
  const record = new Recorder({ clock, request, emit, signal })
  const image = contentOf(seed, volumeBytes)
  record.phase('start')
  await untilHealthy({ clock, store: stores.A }, signal)
  await stores.A.buckets.create(name, { config: { versioning: 'Enabled' }, signal })
  await stores.A.volumes.create(name, { size: volumeBytes, fill: (volume) => volume.write(0, image), signal })
  const load = new WriteLoad({ clock, stores, bucket: name, seed, signal, onSlice: (slice) => record.slice(slice) })
  const { writes, series } = load
  try {
    record.phase('warm-up')
    load.start('A')
    await record.warmUp()
    await record.within('a write', () => load.nextWrite())
    const archived = writes.length
    await record.within('the point', (limit) => world.makePoint(limit))
    record.step('made a point of the archive under load')
    record.phase('baseline')
    await record.measure()
    record.phase('failure')
    const seen: Observations = { writes, archived, killedMs: record.nowMs() }
    record.point('T0', 'killed all machines, and deleted their directories and disks', seen.killedMs)
    await world.destroy()
    await load.cancel()
    seen.stopped = await record.failureOf(() => recover(world, record, load, seen))
    const [killedMs, endMs] = [seen.killedMs - record.offsetMs, clock.monotonicMs()]
    await load.close()
    seen.stopped ??= await record.failureOf(async () => {
      record.phase('verification')
      seen.reading = await readBack({ store: stores.B, bucket: name }, writes, signal)
      await record.within('the read of the volume', async (limit) => {
        const volume = await stores.B.volumes.open(name, { signal: limit })
        seen.isVolumeIntact = equalBytes(await volume.read(0, volumeBytes, { signal: limit }), image)
        await volume.close({ signal: limit })
      })
    })
    return record.report({
      scenario: loseEverything,
      ...judge(seen),
      load: {
        ...load.totals(),
        errors: since(seen.killedMs, load.errors),
        longestGapMs: series.longestGapMs(killedMs, endMs),
      },
      series: series.columns(load.startMs, endMs, killedMs),
      cluster,
    })
  } finally {
    await load.close()
  }
}
