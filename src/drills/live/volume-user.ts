/** Keeps a volume in use during the fault of a live drill, and then checks every sector with a new client. */

import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Volume } from '../../sdk/api/volume-types.ts'
import type { Scenario } from '../scenario.ts'
import type { Stage } from '../stage.ts'
import { type BlockCalls, BlockLoad, volumeBytes } from '../volume/block-load.ts'

/** A tenth of the load of a temporary cluster, because a live one has its own users. */
const everyMs = 100
const timeoutMs = 60_000

function callsOf(volume: Volume, signal: AbortSignal): BlockCalls {
  const limits = { signal, timeoutMs }
  return {
    read: (offset, length) => volume.read(offset, length, limits),
    write: (offset, bytes) => volume.write(offset, bytes, limits),
    flush: () => volume.flush(limits),
  }
}

/** It takes no signal, because it also runs after an interrupt. A key without a right to volumes has made none. */
export async function removeVolume({ volumes }: Store, name: string): Promise<void> {
  await volumes.delete(name, { force: true, now: true, timeoutMs }).catch((error: unknown) => {
    const absent = ['NOT_FOUND', 'PERMISSION_DENIED', 'INCOMPATIBLE_VERSION']
    if (!isStoreError(error) || !absent.includes(error.code)) throw error
  })
}

/** Undefined if the key, a quota or the cluster version allows no volume. The drill then runs without one. */
async function prepare(stage: Stage, load: BlockLoad, opened: Volume[]): Promise<Volume | undefined> {
  const { store, signal } = stage
  try {
    await store.volumes.create(stage.load.bucket, { size: volumeBytes, signal })
    const volume = await store.volumes.open(stage.load.bucket, { client: 'a live drill', signal })
    opened.push(volume)
    await load.probe(callsOf(volume, signal))
    return volume
  } catch (error) {
    const excused = ['PERMISSION_DENIED', 'QUOTA_EXCEEDED', 'INCOMPATIBLE_VERSION']
    if (!isStoreError(error) || !excused.includes(error.code)) throw error
    stage.step(`no volume is tested: ${error.message}`)
    return undefined
  }
}

async function verify(stage: Stage, load: BlockLoad, volume: Volume, opened: Volume[]): Promise<void> {
  const { store, clock, signal } = stage
  await load.stop()
  const longestGapMs = load.series.longestGapMs(stage.t0MonotonicMs, clock.monotonicMs())
  const [failed] = load.errors
  if (failed !== undefined) stage.failures.push(`the client of the volume got an error: ${failed.text}`)
  // A write that has failed may or may not be there.
  load.ledger.disconnected()
  await volume.close({ signal, timeoutMs })
  const reader = await store.volumes.open(volume.name, { mode: 'read-only', client: 'a live drill', signal })
  opened.push(reader)
  const verifiedSectors = await load.verify(callsOf(reader, signal))
  const { writes, flushes } = load.counts
  stage.volume = { writes, flushes, longestGapMs, verifiedSectors, lost: load.ledger.lost }
}

/** The volume has the name of the drill's bucket. */
export function withVolume(play: Scenario['play']): Scenario['play'] {
  return async (stage, hit, seed) => {
    const { store, clock, signal } = stage
    const load = new BlockLoad(clock, seed, () => undefined, everyMs)
    const opened: Volume[] = []
    try {
      const volume = await prepare(stage, load, opened)
      if (volume !== undefined) load.start(callsOf(volume, signal), signal)
      await play(stage, hit, seed)
      if (volume !== undefined) await verify(stage, load, volume, opened)
    } finally {
      load.close()
      for (const volume of opened) await volume.close({ signal: AbortSignal.abort() }).catch(() => undefined)
      stage.cleanUps.push(() => removeVolume(store, stage.load.bucket))
    }
  }
}
