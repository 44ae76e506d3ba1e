/**
 * Permanently kills a storage node. Measures each step to full redundancy, the copy rate against this machine's
 * baseline, and the effect on active clients.
 * The steps come from the cluster's own incident record. A local cluster's 5 s repair delay is reported separately.
 */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { closedLoop } from '../../src/cli/bench/closed-loop.ts'
import { appendBaseline } from '../../src/cli/bench/baselines.ts'
import type { Store } from '../../src/main/index.ts'
import type { Incident } from '../../src/sdk/api/incident-types.ts'
import { bareCopies } from '../disk/disk-floors.ts'
import { pause, rounded, say } from '../lib/figures.ts'
import type { BenchCluster } from '../lib/processes.ts'
import { withCluster } from './storage-loss.ts'

const chunkBytes = 4 << 20
/** Replicas per chunk, and the number of storage nodes. */
const copies = 3
const nodes = 4
const floorBytes = 1 << 30
/** The number of concurrent copies in a cluster of this size. */
const floorLanes = 6
const clientBytes = 64 * 1024
const clientSeconds = 8
const preparedObjects = 500
const smallBytes = 16 * 1024
const writers = 32

async function* randomBody(bytes: number): AsyncGenerator<Buffer> {
  const block = randomBytes(chunkBytes)
  for (let at = 0; at < bytes; at += block.length) {
    block.writeBigUInt64LE(BigInt(at), 0)
    yield Buffer.from(block)
  }
}

/** Puts so much that each storage node holds about `gib`. */
async function fill(store: Store, gib: number): Promise<void> {
  const bytes = Math.round((gib * 2 ** 30 * nodes) / copies)
  await store.put('bench', 'body', Readable.from(randomBody(bytes)), { write: 'all' })
}

/** Kills the fullest storage node. Returns the time and what the node held. */
async function kill(
  store: Store,
  { file }: BenchCluster,
): Promise<{ readonly node: string; readonly killedMs: number }> {
  const { nodes: all } = await store.admin.status()
  const [fullest] = [...all].sort((a, b) => (b.disks[0]?.chunks ?? 0) - (a.disks[0]?.chunks ?? 0))
  const victim = file.storage.find(({ id }) => id === fullest?.id)
  if (victim === undefined) throw new Error('no storage node')
  const killedMs = Date.now()
  process.kill(victim.pid, 'SIGKILL')
  return { node: victim.id, killedMs }
}

async function incidentOf(store: Store, node: string, until: (incident: Incident) => boolean): Promise<Incident> {
  for (;;) {
    const { incidents } = await store.admin.incidents.list({ limit: 5 })
    const found = incidents.find(({ kind, subject }) => kind === 'node' && subject === node)
    if (found !== undefined && until(found)) return found
    await pause(100)
  }
}

/** Without clients. */
export function repairSteps(directory: string, gib: number) {
  return withCluster(directory, async (store, cluster) => {
    await fill(store, gib)
    const { node, killedMs } = await kill(store, cluster)
    const incident = await incidentOf(store, node, ({ verifiedMs }) => verifiedMs !== null)
    const { detectedMs, decidedMs, wholeMs, verifiedMs, bytesRepaired } = incident
    const [decided, whole, verified] = [decidedMs ?? Number.NaN, wholeMs ?? Number.NaN, verifiedMs ?? Number.NaN]
    const floor = await appendBaseline(directory, floorBytes, copies, chunkBytes)
    const copyFloor = await bareCopies(join(directory, 'copies'), floorBytes, chunkBytes, floorLanes)
    const megabytesPerSecond = bytesRepaired / 1000 / (detectedMs - killedMs + whole - decided)
    const putFloor = floor.megabytesPerSecond / copies
    const steps = {
      gigabytes: rounded(bytesRepaired / 1e9, 2),
      detectionMs: detectedMs - killedMs,
      waitMs: decided - detectedMs,
      copyMs: whole - decided,
      wholeMs: whole,
      rereadMs: verified - whole,
      megabytesPerSecond: rounded(megabytesPerSecond),
      putFloorMegabytesPerSecond: rounded(putFloor),
      ofPutFloor: rounded(megabytesPerSecond / putFloor, 2),
      /** The disk's copy rate without other load. */
      copyFloorMegabytesPerSecond: { fresh: rounded(copyFloor.fresh), recycled: rounded(copyFloor.recycled) },
    }
    say(`repair without clients: ${JSON.stringify(steps)}`)
    return steps
  })
}

/** The same with many small chunks, where their number matters rather than their bytes. */
export function smallRepairSteps(directory: string, objects: number) {
  return withCluster(directory, async (store, cluster) => {
    let next = 0
    const writer = async (): Promise<void> => {
      while (next < objects) await store.put('bench', `s${next++}`, randomBytes(smallBytes), { write: 'all' })
    }
    await Promise.all(Array.from({ length: writers }, writer))
    const { node } = await kill(store, cluster)
    const incident = await incidentOf(store, node, ({ verifiedMs }) => verifiedMs !== null)
    const copyMs = (incident.wholeMs ?? Number.NaN) - (incident.decidedMs ?? Number.NaN)
    const { chunksRepaired } = incident
    const steps = { chunks: chunksRepaired, copyMs, chunksPerSecond: rounded((chunksRepaired * 1000) / copyMs) }
    say(`repair of chunks of ${smallBytes} bytes: ${JSON.stringify(steps)}`)
    return steps
  })
}

/** p99 of puts and gets of 64 KiB, 8 of each in flight, before a node dies and while its chunks are copied. */
export function clientsDuringRepair(directory: string, gib: number) {
  return withCluster(directory, async (store, cluster) => {
    const body = randomBytes(clientBytes)
    for (let i = 0; i < preparedObjects; i++) await store.put('bench', `r${i}`, body, { write: 'all' })
    await fill(store, gib)
    const plan = { inFlight: 8, seconds: clientSeconds, warmSeconds: 2, bytes: clientBytes }
    const clients = async () => {
      const [puts, gets] = await Promise.all([
        closedLoop(plan, async (number) => {
          await store.put('bench', `w${number}`, body)
          return true
        }),
        closedLoop(plan, async (number) => {
          await (await store.get('bench', `r${number % preparedObjects}`)).bytes()
          return true
        }),
      ])
      return {
        putP99Ms: rounded(puts.p99Ms, 1),
        getP99Ms: rounded(gets.p99Ms, 1),
        putsPerSecond: rounded(puts.perSecond),
      }
    }
    const quiet = await clients()
    const { node } = await kill(store, cluster)
    await incidentOf(store, node, ({ decidedMs }) => decidedMs !== null)
    const repairing = await clients()
    const after = await incidentOf(store, node, () => true)
    const result = {
      quiet,
      repairing,
      putRatio: rounded(repairing.putP99Ms / quiet.putP99Ms, 2),
      getRatio: rounded(repairing.getP99Ms / quiet.getP99Ms, 2),
      /** False if the repair finished before the clients did. */
      repairedThroughout: after.wholeMs === null,
      repairedGigabytes: rounded(after.bytesRepaired / 1e9, 2),
    }
    say(`clients while a dead node's chunks are copied: ${JSON.stringify(result)}`)
    return result
  })
}
