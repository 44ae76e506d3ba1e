/** The workloads of the S3 benchmark, and how each is measured on a running store. */

import { closedLoop, type LoopFigures, type LoopPlan } from '../../src/cli/bench/closed-loop.ts'
import { median, nowMs } from '../lib/figures.ts'
import { cpuSeconds } from '../lib/processes.ts'
import { wakeUpsOf } from '../lib/usage.ts'
import type { S3Store } from '../peers/s3-store.ts'
import { Client, keyOf, newObject, type StoredObject } from './client.ts'
import type { Connection } from './connection.ts'

export interface Cell {
  readonly name: string
  readonly kind: 'put' | 'get' | 'list'
  readonly bytes: number
  readonly inFlight: number
}

const loads = [
  { name: '4k-1', bytes: 4 << 10, inFlight: 1 },
  { name: '4k', bytes: 4 << 10, inFlight: 64 },
  { name: '64k', bytes: 64 << 10, inFlight: 16 },
  { name: '4m-1', bytes: 4 << 20, inFlight: 1 },
  { name: '4m-16', bytes: 4 << 20, inFlight: 16 },
]

/** Gets come first, so that no store still works off the puts of an earlier cell while it is read. */
export const cells: readonly Cell[] = [
  ...(['get', 'put'] as const).flatMap((kind) =>
    loads.map((load) => ({ ...load, kind, name: `${kind}-${load.name}` })),
  ),
  { name: 'list', kind: 'list', bytes: 16, inFlight: 1 },
]

export const isLarge = (cell: Cell): boolean => cell.bytes >= 1 << 20
export const listedKeys = 10_000
const listingsMin = 3
const cellWarmSeconds = 1
const putsReadBack = 8
/** Four times what Holdfast's caches hold: 48 MiB of index records on three nodes, or 6,000 manifests. */
const readSetOf = (bytes: number): number => Math.min(24_000, (256 << 20) / bytes)

export interface CellFigures {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** CPU time for each operation, of each server process by its name. */
  readonly serverCpuMs: Readonly<Record<string, number>>
  /** Voluntary context switches of all server threads for each operation. */
  readonly wakeUps?: number
  readonly clientCpuMs: number
}

/** A closed loop with one connection for each operation in flight. */
export function loopOver(
  client: Client,
  plan: LoopPlan,
  operation: (connection: Connection, number: number) => Promise<unknown>,
): Promise<LoopFigures> {
  return client.connected(plan.inFlight, (idle) =>
    closedLoop(plan, async (number) => {
      const connection = idle.pop() as Connection
      await operation(connection, number)
      idle.push(connection)
      return true
    }),
  )
}

/** Puts a small object and reads it three times. */
export function smallRequests(client: Client, prefix: string, inFlight: number, seconds: number): Promise<LoopFigures> {
  return loopOver(client, { inFlight, seconds, warmSeconds: 0, bytes: 4096 }, async (connection, number) => {
    const { path, payload } = newObject(prefix, number, 4096)
    await connection.put(path, payload)
    for (let reads = 0; reads < 3; reads++) await connection.get(path, payload)
  })
}

export class CellRunner {
  readonly #store: S3Store
  readonly #client: Client
  readonly #readSetSize: (bytes: number) => number
  /** The objects that gets read, by their size. */
  readonly #readSets = new Map<number, StoredObject[]>()
  /** Each round continues with the next key, so that puts never overwrite and gets cover their whole set. */
  #next = 0

  /** `readSetSize` gives the number of objects that the gets of one size cycle through. */
  constructor(store: S3Store, readSetSize: (bytes: number) => number = readSetOf) {
    this.#readSetSize = readSetSize
    this.#store = store
    this.#client = new Client(store)
  }

  /** Stores what the cell reads. It is read once, or twice if large: a store may keep a first read out of the page cache. */
  async prepare(cell: Cell): Promise<void> {
    const { name, kind, bytes } = cell
    if (kind === 'list') await this.#client.fill(name, listedKeys, bytes, 64)
    if (kind !== 'get' || this.#readSets.has(bytes)) return
    const inFlight = isLarge(cell) ? 8 : 64
    const objects = await this.#client.fill(name, this.#readSetSize(bytes), bytes, inFlight)
    await this.#client.verify(isLarge(cell) ? [...objects, ...objects] : objects, inFlight)
    this.#readSets.set(bytes, objects)
  }

  measure(cell: Cell, seconds: number): Promise<CellFigures> {
    if (cell.kind === 'list') return this.#list(cell, seconds)
    return cell.kind === 'put' ? this.#put(cell, seconds) : this.#get(cell, seconds)
  }

  async #put(cell: Cell, seconds: number): Promise<CellFigures> {
    const latest: StoredObject[] = []
    const figures = await this.#loop(cell, seconds, (connection, number) => {
      const object = newObject(cell.name, this.#next++, cell.bytes)
      latest[number % putsReadBack] = object
      return connection.put(object.path, object.payload)
    })
    await this.#client.verify(latest)
    return figures
  }

  async #get(cell: Cell, seconds: number): Promise<CellFigures> {
    const objects = this.#readSets.get(cell.bytes) ?? []
    return this.#loop(cell, seconds, (connection) => {
      const { path, payload } = objects[this.#next++ % objects.length] as StoredObject
      return connection.get(path, payload)
    })
  }

  /** One operation is a whole listing. */
  async #list({ name }: Cell, seconds: number): Promise<CellFigures> {
    const listMs = async (): Promise<number> => {
      const startMs = nowMs()
      const keys = await this.#client.list(name)
      const tookMs = nowMs() - startMs
      if (keys.length === listedKeys && keys.every((key, number) => key === keyOf(name, number))) return tookMs
      throw new Error(`the listing is wrong: it has ${keys.length} keys, and ${listedKeys} were stored`)
    }
    for (const endMs = nowMs() + cellWarmSeconds * 1000; nowMs() < endMs;) await listMs()
    const [before, clientBefore] = [this.#cpu(), process.cpuUsage()]
    const times: number[] = []
    for (const endMs = nowMs() + seconds * 1000; times.length < listingsMin || nowMs() < endMs;) {
      times.push(await listMs())
    }
    const { user, system } = process.cpuUsage(clientBefore)
    return {
      perSecond: 1000 / median(times),
      p50Ms: median(times),
      p99Ms: Math.max(...times),
      serverCpuMs: cpuMsEach(before, this.#cpu(), times.length),
      clientCpuMs: (user + system) / 1000 / times.length,
    }
  }

  async #loop(cell: Cell, seconds: number, operation: Parameters<typeof loopOver>[2]): Promise<CellFigures> {
    const samples: { cpu: Record<string, number>; wakeUps: number }[] = []
    // These timers are set before the loop's own, so both have fired when it returns.
    const timers = [cellWarmSeconds, cellWarmSeconds + seconds].map((at) =>
      setTimeout(
        () => samples.push({ cpu: this.#cpu(), wakeUps: wakeUpsOf(Object.values(this.#store.pids)) }),
        at * 1000,
      ),
    )
    try {
      const loop = await loopOver(this.#client, { ...cell, seconds, warmSeconds: cellWarmSeconds }, operation)
      const { perSecond, p50Ms, p99Ms, operations } = loop
      const serverCpuMs = cpuMsEach(samples[0]?.cpu ?? {}, samples[1]?.cpu ?? {}, operations)
      const wakeUps = ((samples[1]?.wakeUps ?? 0) - (samples[0]?.wakeUps ?? 0)) / operations
      return { perSecond, p50Ms, p99Ms, serverCpuMs, wakeUps, clientCpuMs: (loop.cpuSeconds * 1000) / operations }
    } finally {
      timers.forEach(clearTimeout)
    }
  }

  #cpu(): Record<string, number> {
    return Object.fromEntries(Object.entries(this.#store.pids).map(([name, pid]) => [name, cpuSeconds(pid)]))
  }
}

function cpuMsEach(
  before: Record<string, number>,
  after: Record<string, number>,
  operations: number,
): Record<string, number> {
  return Object.fromEntries(
    Object.entries(after).map(([name, seconds]) => [name, ((seconds - (before[name] ?? 0)) * 1000) / operations]),
  )
}
