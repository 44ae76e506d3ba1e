/** Large puts that end as 4+2. The time and the bytes count until the last object is coded. */

import { median, nowMs, say } from '../lib/figures.ts'
import { Client, keyOf } from '../s3/client.ts'
import { newPayload } from '../s3/payload.ts'
import { Signer } from '../s3/signer.ts'
import { counters, figures } from './links.ts'
import type { Plan, Row } from './plan.ts'
import { type ComparedStore, cpuOfStore } from './stores.ts'

const bucket = 'coded'
/** One stripe of default chunks. */
const objectBytes = 16 << 20
const inFlight = 8

/** Resolves to a function that runs one round. That gives a value for each of `figures`, and the CPU time. */
async function prepare(store: ComparedStore, count: number): Promise<(name: string) => Promise<number[]>> {
  await new Client(store).call('PUT', `/${bucket}`)
  const coding = await store.code?.(bucket)
  const storageClass = coding === undefined ? { 'x-amz-storage-class': 'REDUCED_REDUNDANCY' } : {}
  const client = new Client(store, new Signer(store, 's3', storageClass))
  return async (name) => {
    const objects = Array.from({ length: count }, (_, at) => ({
      path: `/${bucket}/${keyOf(name, at)}`,
      payload: newPayload(objectBytes),
    }))
    const [before, startCpu, startMs] = [counters(store), cpuOfStore(store), nowMs()]
    await client.putAll(objects, inFlight)
    await coding?.untilCoded()
    const [tookMs, bytes] = [nowMs() - startMs, count * objectBytes]
    const counted = counters(store).map((after, at) => (after - (before[at] ?? 0)) / bytes)
    const cpu = (cpuOfStore(store) - startCpu) / (bytes / 1e9)
    await new Client(store).verify(objects.slice(-1))
    return [bytes / 1000 / tookMs, ...counted, cpu]
  }
}

export async function codedIngest(stores: readonly ComparedStore[], { rounds, seconds }: Plan): Promise<Row[]> {
  // One process with one disk has no room for a stripe.
  if (stores[0]?.code === undefined) return []
  const turns = []
  for (const store of stores) turns.push({ round: await prepare(store, 8 * seconds), results: [] as number[][] })
  for (let at = 0; at < rounds; at++) {
    for (const { round, results } of at % 2 === 0 ? turns : turns.toReversed()) results.push(await round(`round-${at}`))
    say(
      `coded: ${turns
        .map(({ results }) =>
          results
            .at(-1)
            ?.map((value) => value.toFixed(2))
            .join(' '),
        )
        .join(', ')}`,
    )
  }
  const results = turns.map((turn) => turn.results)
  return [...figures, 'CPU s/GB'].map((figure, at) => {
    const samples = results.map((own) => own.map((values) => values[at] ?? Number.NaN))
    return { name: `put-16m-${inFlight} as 4+2, ${figure}`, values: samples.map(median), samples }
  })
}
