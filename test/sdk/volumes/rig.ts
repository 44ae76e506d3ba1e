/** Runs volume clients with tiny sizes against a store in memory, on simulated time. */

import type { OpenVolumeOptions, Volume, Volumes } from '../../../src/sdk/api/volume-types.ts'
import type { VolumeTuning } from '../../../src/sdk/volumes/engine/tuning.ts'
import { createVolumes } from '../../../src/sdk/volumes/volumes.ts'
import { SimProcess, simClock, type Turns, World } from '../../../src/sim/world/clock.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { simEntropy, simHasher, simLog } from '../../../src/sim/world/sinks.ts'
import { turn } from '../../support/turns.ts'
import { MemoryPort, MemoryStore } from './memory-store.ts'

/** A flush logs a write of under 768 bytes, and stores a larger one as a layer. */
export const tiny: VolumeTuning = {
  regionBytes: 4096,
  spillBytes: 4096,
  memoryBytes: 16_384,
  dirtyRegions: 4096,
  indexCacheBytes: 64 * 1024,
  dataCacheBytes: 8192,
  sumCacheBytes: 8192,
  readsBeforeSums: 8,
  readAheadBytes: 2048,
  pageBytes: 4096,
  logBytes: 8192,
  logRecords: 16,
  idleMs: 20_000,
}
export const volumeBytes: number = 4 * tiny.regionBytes

/** A scenario that takes longer in simulated time counts as hung. */
const scenarioMs = 3_600_000

const turns: Turns = async (step) => {
  while (step()) await turn()
}

export interface Client {
  readonly volumes: Volumes
  readonly port: MemoryPort
  readonly host: SimProcess
  /** No call of the client settles afterwards. */
  crash(): void
  readonly crashed: Promise<void>
}

export class Rig {
  readonly world: World = new World({ turns })
  readonly store: MemoryStore = new MemoryStore()
  readonly random: Seeded
  /** The warnings of all clients. */
  readonly warnings: string[] = []

  constructor(seed: number) {
    this.random = new Seeded(seed)
  }

  client(tuning: Partial<VolumeTuning> = {}): Client {
    const { world } = this
    const host = new SimProcess('client')
    host.alive = true
    const port = new MemoryPort(this.store, world, host, this.random.fork('port'))
    const log = simLog(world, host.id, ({ event, fields }) => this.warnings.push(`${event}: ${fields['reason']}`))
    const env = {
      clock: simClock(world, host),
      entropy: simEntropy(this.random.fork('entropy')),
      hasher: simHasher,
      log,
      objects: port,
    }
    let onCrash = (): void => undefined
    const crashed = new Promise<void>((resolve) => {
      onCrash = resolve
    })
    const crash = (): void => {
      host.alive = false
      host.incarnation++
      onCrash()
    }
    return { ...createVolumes(env, { tuning: { ...tiny, ...tuning } }), port, host, crash, crashed }
  }

  /** Creates the volume `v`, and opens it in a new client. */
  async start(options?: OpenVolumeOptions, tuning?: Partial<VolumeTuning>): Promise<Client & { volume: Volume }> {
    const client = this.client(tuning)
    await client.volumes.create('v', { size: volumeBytes })
    return { ...client, volume: await client.volumes.open('v', options) }
  }

  /** The content that a new client finds. It takes the volume over. */
  async stored(name = 'v'): Promise<Uint8Array> {
    const volume = await this.client().volumes.open(name, { takeOver: true, mode: 'read-only' })
    const content = await volume.read(0, volume.size)
    await volume.close()
    return content
  }

  /** The sizes of the objects of `v` in one region, or in the log. */
  sizes(place: number | 'log'): number[] {
    return this.store.list(`v/data/${place}/`).map(({ size }) => size)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.world.after(ms, 'sleep', undefined, resolve))
  }
}

/** Runs `scenario` until it settles. Rejects if it hangs. */
export async function simulate(scenario: (rig: Rig) => Promise<void>, seed = 1): Promise<void> {
  const rig = new Rig(seed)
  let isDone = false
  const finish = (): void => {
    isDone = true
  }
  const result = scenario(rig)
  result.then(finish, finish)
  await rig.world.run(
    scenarioMs,
    () => undefined,
    () => isDone,
  )
  if (!isDone) throw new Error('the scenario hangs')
  await result
}

export function filled(length: number, value: number): Uint8Array {
  return new Uint8Array(length).fill(value)
}

/** Writes `length` times `value`, and flushes. */
export async function store(volume: Volume, offset: number, length: number, value: number): Promise<void> {
  await volume.write(offset, filled(length, value))
  await volume.flush()
}

/** Describes content by its runs of bytes other than zero, as `OFFSET+LENGTH=VALUE`. */
export function runsOf(content: Uint8Array): string[] {
  const runs: string[] = []
  for (let from = 0, to = 1; to <= content.length; to++) {
    if (content[to] === content[from]) continue
    if (content[from] !== 0) runs.push(`${from}+${to - from}=${content[from]}`)
    from = to
  }
  return runs
}
