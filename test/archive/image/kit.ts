/** Takes images of states in memory, and loads them into such states. */

import { expect } from 'chai'
import { loadImage } from '../../../src/archive/image/load.ts'
import { takeImage } from '../../../src/archive/image/take.ts'
import type { Batches, Table } from '../../../src/archive/types.ts'
import { compareBytes, equalBytes } from '../../../src/base/bytes.ts'
import { BackupWriter } from '../../../src/core/meta/schema/backup-format.ts'
import { imagePieces } from '../../../src/meta/state/image.ts'
import type { ImageHead } from '../../../src/model/archive/points.ts'
import type { KvEntry, KvOperation, KvRange } from '../../../src/ports/kv.ts'
import { MemoryScratch } from '../../../src/sim/archive/fakes.ts'
import { simHasher as hasher } from '../../../src/sim/world/sinks.ts'
import { nameOfKey, World } from '../../core/meta/world.ts'

type Source = Parameters<typeof takeImage>[1]['store']

export interface Taken {
  readonly head: ImageHead
  readonly records: KvEntry[]
  readonly table: Table
}

export async function* each<T>(items: Iterable<T>): AsyncGenerator<T> {
  yield* items
}

export async function all<T>(batches: Batches<T>): Promise<T[]> {
  const items: T[] = []
  for await (const batch of batches) items.push(...batch)
  return items
}

function within(records: readonly KvEntry[], { gte, lt }: KvRange = {}): KvEntry[] {
  return records.filter(({ key }) => (!gte || compareBytes(key, gte) >= 0) && (!lt || compareBytes(key, lt) < 0))
}

export function backupOf(world: World): Source {
  const records = [...world.map.keys()]
    .sort()
    .map((name) => ({ key: Buffer.from(name, 'latin1'), value: world.map.get(name)! }))
  const head = { ...world.cluster(), ...world.applied(), createdMs: 0, node: 'm1', members: [], fileBytes: 0 }
  async function* bytes(): AsyncGenerator<Uint8Array> {
    const writer = new BackupWriter((from, into, at) => hasher.sumInto(from, into, at))
    const iterate = (range: KvRange) => each(within(records, range))
    yield writer.head(head)
    for await (const piece of imagePieces({ get: async (key) => world.getSync(key), iterate, close: async () => {} })) {
      yield writer.piece(piece)
    }
    yield writer.end()
  }
  return { admin: { backup: (consume) => consume(bytes()).then(() => head) } }
}

export async function take(store: Source, excluded: string[] = []): Promise<Taken> {
  const scratch = new MemoryScratch()
  await scratch.write('image-7', [])
  const image = await takeImage({ hasher }, { store, scratch, excluded, signal: new AbortController().signal })
  const records = await all(image.records())
  expect(records.every(({ key }, i) => i === 0 || compareBytes(records[i - 1]!.key, key) < 0)).to.equal(true)
  expect(await all(image.chunks())).to.have.length(image.head.chunks)
  await image.close()
  expect(scratch.stored.size).to.equal(0)
  const table: Table = {
    get: async (at) => records.find(({ key }) => equalBytes(key, at))?.value,
    scan: (range) => each([within(records, range)]),
  }
  return { head: image.head, records, table }
}

export async function load({ table, head }: Taken, isRehearsal = false): Promise<World> {
  const world = new World()
  const batch = async (writes: readonly KvOperation[]): Promise<void> => {
    for (const write of writes) {
      if (write.type === 'put') world.map.set(nameOfKey(write.key), write.value)
      else world.map.delete(nameOfKey(write.key))
    }
  }
  const kv = { batch, getSync: (key: Uint8Array) => world.getSync(key), flush: async () => {} }
  await loadImage(kv, table, head, { replicas: 1, isRehearsal })
  return world
}
