/** The cost of a small range: in a small object, and at both ends of a large multipart object. */

import { median } from '../lib/figures.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { loopOver } from '../s3/cells.ts'
import { Client, newObject, type StoredObject } from '../s3/client.ts'
import type { Plan, Row } from './plan.ts'
import { cpuOfStore } from './stores.ts'

const [rangeBytes, partBytes, GiB] = [4 << 10, 8 << 20, 2 ** 30]
const places = [
  { name: 'of 1 MiB', object: 'small', from: 0, bytes: 1 << 20 },
  { name: 'in the first 0.25 GiB', object: 'large', from: 0, bytes: GiB / 4 },
  { name: 'beyond 2 GiB', object: 'large', from: 2.75 * GiB, bytes: GiB / 4 },
] as const

interface Prepared extends Record<'small' | 'large', StoredObject> {
  readonly store: S3Store
  readonly client: Client
}

async function prepare(store: S3Store): Promise<Prepared> {
  const client = new Client(store)
  const [small, large] = [newObject('ranges', 0, 1 << 20), newObject('ranges', 1, 3 * GiB)]
  await client.putInParts(small, partBytes)
  await client.putInParts(large, partBytes)
  return { store, client, small, large }
}

async function cpuMsOf(
  prepared: Prepared,
  { object, from, bytes }: (typeof places)[number],
  seconds: number,
): Promise<number> {
  const { path, payload } = prepared[object]
  const before = cpuOfStore(prepared.store)
  const plan = { inFlight: 1, seconds, warmSeconds: 0, bytes: rangeBytes }
  // A prime stride visits all blocks.
  const { operations } = await loopOver(prepared.client, plan, (connection, number) =>
    connection.getRange(path, payload, from + ((number * 7919 * rangeBytes) % bytes), rangeBytes),
  )
  return ((cpuOfStore(prepared.store) - before) * 1000) / operations
}

export async function ofRanges(stores: readonly S3Store[], { rounds, seconds }: Plan): Promise<Row[]> {
  const turns: Prepared[] = []
  for (const store of stores) turns.push(await prepare(store))
  const rows = places.map((place) => ({ place, samples: turns.map((): number[] => []) }))
  // The first round warms up.
  for (let round = 0; round <= rounds; round++) {
    for (const { place, samples } of rows) {
      for (const [at, turn] of turns.entries()) {
        const cpuMs = await cpuMsOf(turn, place, seconds)
        if (round > 0) samples[at]?.push(cpuMs)
      }
    }
  }
  return rows.map(({ place, samples }) => ({
    name: `range-4k ${place.name}, CPU ms`,
    values: samples.map(median),
    samples,
  }))
}
