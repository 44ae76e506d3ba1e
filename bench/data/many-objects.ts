/**
 * Measures how the object count affects puts. One cluster is filled with 1 KiB objects. It then alternates with an
 * initially empty one at 4 KiB puts, 64 in flight. Nothing is deleted, because deletion would overlap the other
 * cluster's run, so the result includes both final object counts.
 */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { closedLoop } from '../../src/cli/bench/closed-loop.ts'
import { connect, type Store } from '../../src/main/index.ts'
import { rounded, say } from '../lib/figures.ts'
import { measureCluster } from './holdfast-store.ts'
import { startCluster, stopAtEnd } from '../lib/processes.ts'
import { measureRows, type Row } from './rows.ts'
import type { Work } from './store.ts'

const bucket = 'stored'
/** The fill ends with its last object, not by the clock. */
const fillLoop = { bytes: 1024, inFlight: 256, seconds: 7 * 86_400, warmSeconds: 0 }
const sayEvery = 100_000
/** The goal for the ratio of put times, filled cluster to empty cluster. */
const ratioMax = 1.15

export interface ObjectsPlan extends Pick<Work, 'seconds' | 'write'> {
  readonly objects: number
  readonly rounds: number
}

/** Objects a second. */
async function fill(store: Store, objects: number): Promise<number> {
  await store.buckets.create(bucket)
  const { perSecond } = await closedLoop(fillLoop, async (number) => {
    if (number >= objects) return false
    if (number % sayEvery === 0) say(`filling: ${number} of ${objects} objects`)
    await store.put(bucket, String(number).padStart(9, '0'), randomBytes(fillLoop.bytes))
    return true
  })
  return perSecond
}

async function startSide(directory: string, name: string, port: string) {
  const cluster = await startCluster(join(directory, name), ['--port', port])
  const store = await connect({ meta: cluster.file.meta.map((node) => node.address) })
  stopAtEnd(() => store.close())
  return { name, store, can: () => true, run: (work: Work) => measureCluster(cluster, work) }
}

async function summaryOf({ medians, runs, work }: Row, store: Store) {
  return {
    objectsAtEnd: (await store.admin.status()).objects,
    perSecond: rounded(medians.perSecond),
    p50Ms: rounded(medians.p50Ms, 2),
    p99Ms: rounded(medians.p99Ms, 2),
    cpuMicrosecondsPerPut: rounded((medians.cpuPerGB * work.bytes) / 1000),
    eachPerSecond: runs.map((run) => rounded(run.perSecond)),
  }
}

export async function manyObjects(directory: string, { objects, rounds, seconds, write }: ObjectsPlan) {
  const filled = await startSide(directory, 'filled', '17400')
  const fillPerSecond = rounded(await fill(filled.store, objects))
  const empty = await startSide(directory, 'empty', '17500')
  const work: Work = { kind: 'put', bytes: 4096, inFlight: 64, seconds, write, chunks: false }
  // Filling has warmed up one cluster's JIT. The other needs a long warm-up too, or it would look slow.
  const [ofFilled, ofEmpty] = (await measureRows([filled, empty], work, rounds, 2 * seconds)) as [Row, Row]
  const ratio = ofEmpty.medians.perSecond / ofFilled.medians.perSecond
  const met = ratio <= ratioMax
  const verdict = `goal: at most ${ratioMax}, ${met ? 'met' : 'missed'}`
  say(`with ${objects} objects a put takes ${rounded(ratio, 2)} of its time in an empty cluster (${verdict})`)
  return {
    objects,
    write,
    fillPerSecond,
    filled: await summaryOf(ofFilled, filled.store),
    empty: await summaryOf(ofEmpty, empty.store),
    timePerPutOfEmpty: rounded(ratio, 2),
    met,
  }
}
