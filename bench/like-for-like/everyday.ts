/** Everyday work beyond plain puts and gets: encrypted objects, a long listing, and a bulk delete. */

import { median, nowMs, say } from '../lib/figures.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { Client, keyOf, type StoredObject } from '../s3/client.ts'
import { Signer } from '../s3/signer.ts'
import type { Plan, Row } from './plan.ts'
import { cpuOfStore } from './stores.ts'

const listedKeys = 100_000
const deletedKeys = 1000
const encrypted = { count: 32, bytes: 8 << 20, inFlight: 4 }

interface Workload {
  readonly name: string
  readonly unit: string
  /** Of one round, in that unit. */
  readonly amount: number
  readonly run: (store: S3Store, round: number) => Promise<unknown>
}

async function measureWorkload(stores: readonly S3Store[], rounds: number, workload: Workload): Promise<Row[]> {
  const { name, unit, amount, run } = workload
  const turns = stores.map((store) => ({ store, rates: [] as number[], cpuMs: [] as number[] }))
  for (let round = 0; round < rounds; round++) {
    for (const { store, rates, cpuMs } of round % 2 === 0 ? turns : turns.toReversed()) {
      const [startCpu, startMs] = [cpuOfStore(store), nowMs()]
      await run(store, round)
      rates.push((1000 * amount) / (nowMs() - startMs))
      cpuMs.push((1000 * (cpuOfStore(store) - startCpu)) / amount)
    }
  }
  const [rates, cpuMs] = [turns.map((turn) => turn.rates), turns.map((turn) => turn.cpuMs)]
  say(`${name}: ${rates.map((own) => Math.round(median(own))).join(', ')} ${unit}/s`)
  return [
    { name: `${name}, ${unit}/s`, values: rates.map(median), samples: rates },
    { name: `${name}, CPU ms/${unit}`, values: cpuMs.map(median), samples: cpuMs },
  ]
}

export async function ofEncrypted(stores: readonly S3Store[], { rounds }: Plan): Promise<Row[]> {
  const { count, bytes, inFlight } = encrypted
  const size = { unit: 'MB', amount: (count * bytes) / 1e6 }
  const stored = new Map<S3Store, StoredObject[]>()
  const put: Workload['run'] = async (store, round) => {
    const client = new Client(store, new Signer(store, 's3', { 'x-amz-server-side-encryption': 'AES256' }))
    stored.set(store, await client.fill(`encrypted-${round}`, count, bytes, inFlight))
  }
  const get: Workload['run'] = (store) => new Client(store).verify(stored.get(store) ?? [], inFlight)
  return [
    ...(await measureWorkload(stores, rounds, { name: 'encrypted put-8m-4', ...size, run: put })),
    ...(await measureWorkload(stores, rounds, { name: 'encrypted get-8m-4', ...size, run: get })),
  ]
}

export async function ofManyKeys(stores: readonly S3Store[], { rounds }: Plan): Promise<Row[]> {
  await Promise.all(stores.map((store) => new Client(store).fill('many', listedKeys, 16, 64)))
  const list: Workload['run'] = async (store) => {
    const { length } = await new Client(store).list('many')
    if (length !== listedKeys) throw new Error(`the listing has ${length} keys, and ${listedKeys} were stored`)
  }
  // Each round deletes a tenth of the keys, or less.
  const requests = Math.max(1, Math.floor(listedKeys / deletedKeys / Math.max(10, rounds)))
  const remove: Workload['run'] = async (store, round) => {
    for (let request = round * requests; request < (round + 1) * requests; request++) {
      const keys = Array.from({ length: deletedKeys }, (_, at) => keyOf('many', request * deletedKeys + at))
      await new Client(store).deleteAll(keys)
    }
  }
  const unit = '1,000 keys'
  return [
    ...(await measureWorkload(stores, rounds, {
      name: 'list 100,000 keys',
      unit,
      amount: listedKeys / 1000,
      run: list,
    })),
    ...(await measureWorkload(stores, rounds, { name: 'bulk delete', unit, amount: requests, run: remove })),
  ]
}
