/** Large puts through one address, as behind a floating one, on limited links. It counts the bytes that each causes. */

import { readFileSync } from 'node:fs'
import { median, nowMs, pause, say } from '../lib/figures.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { bucketPath, Client, newObject } from '../s3/client.ts'
import { bytesSentBy, limitLink } from './hosts.ts'
import type { Plan, Row } from './plan.ts'
import type { ComparedStore } from './stores.ts'

const objectBytes = 8 << 20
const inFlight = 10
export const figures = ['MB/s', 'bytes sent for each', 'bytes written for each', 'bytes read for each'] as const

/** Sent by all hosts, written to their disks, and read from those. */
export function counters({ endpoints, pids }: S3Store): number[] {
  const io = Object.values(pids).map((pid) => readFileSync(`/proc/${pid}/io`, 'utf8'))
  const total = (field: RegExp): number => io.reduce((sum, text) => sum + Number(field.exec(text)?.[1]), 0)
  const sent = endpoints.reduce((sum, endpoint) => sum + bytesSentBy(endpoint), 0)
  return [sent, total(/^write_bytes: (\d+)/m), total(/^read_bytes: (\d+)/m)]
}

/** One value for each of `figures`. */
async function round(store: S3Store, bucket: string, name: string, mbit: number, { seconds }: Plan): Promise<number[]> {
  const client = new Client({ ...store, endpoints: store.endpoints.slice(0, 1) })
  const count = Math.max(inFlight, Math.round((seconds * Math.min(mbit || 200, 200)) / 12))
  const [before, startMs] = [counters(store), nowMs()]
  const objects = Array.from({ length: count }, (_, at) => newObject(name, at, objectBytes, bucket))
  await client.putAll(objects, inFlight)
  const tookMs = nowMs() - startMs
  // The leader waits 10 s for a replica before it orders a repair.
  await pause(4000 * seconds)
  const bytes = count * objectBytes
  const counted = counters(store).map((after, at) => (after - (before[at] ?? 0)) / bytes)
  await client.verify(objects.slice(-1))
  return [bytes / 1000 / tookMs, ...counted]
}

/** Holdfast's bucket has the policy 4+2, and MinIO keeps its default. */
export async function codedOnLimitedLinks(stores: readonly ComparedStore[], plan: Plan): Promise<Row[]> {
  const bucket = 'coded-links'
  for (const store of stores) {
    await new Client(store).call('PUT', `/${bucket}`)
    await store.code?.(bucket)
  }
  return (await onLimitedLinks(stores, plan, `/${bucket}`)).map((row) => ({ ...row, name: `4+2: ${row.name}` }))
}

export async function onLimitedLinks(stores: readonly S3Store[], plan: Plan, bucket = bucketPath): Promise<Row[]> {
  const endpoints = stores.flatMap((store) => store.endpoints)
  const rows: Row[] = []
  // One process has no link between machines.
  for (const mbit of endpoints.length > stores.length ? plan.mbits : []) {
    for (const endpoint of endpoints) limitLink(endpoint, mbit)
    const link = mbit === 0 ? 'free links' : `${mbit} Mbit/s`
    const turns = stores.map((store) => ({ store, rounds: [] as number[][] }))
    for (let at = 0; at < plan.rounds; at++) {
      for (const { store, rounds } of at % 2 === 0 ? turns : turns.toReversed())
        rounds.push(await round(store, bucket, `link-${mbit}-${at}`, mbit, plan))
      say(
        `${link}: ${turns
          .map(({ rounds }) =>
            rounds
              .at(-1)
              ?.map((value) => value.toFixed(2))
              .join(' '),
          )
          .join(', ')}`,
      )
    }
    for (const [at, figure] of figures.entries()) {
      const samples = turns.map(({ rounds }) => rounds.map((values) => values[at] ?? Number.NaN))
      rows.push({ name: `put-8m-${inFlight}, ${link}, ${figure}`, values: samples.map(median), samples })
    }
    for (const endpoint of endpoints) limitLink(endpoint, 0)
  }
  return rows
}
