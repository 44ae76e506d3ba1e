/**
 * Measures how losing a storage node affects writers and readers. A killed node's connections break immediately. A hung
 * node's stay open without responses.
 */

import { randomBytes } from 'node:crypto'
import { closedLoop } from '../../src/cli/bench/closed-loop.ts'
import { connect, type Store } from '../../src/main/index.ts'
import { nowMs, pause, rounded, say } from '../lib/figures.ts'
import { type BenchCluster, startCluster, stopAtEnd } from '../lib/processes.ts'

const writers = 16
const writeBytes = 64 * 1024
const readBytes = 4096
const readObjects = 2000
const beforeSeconds = 2
/** Longer than any wait that the goals allow. */
const afterSeconds = 8

type Loss = 'SIGKILL' | 'SIGSTOP'

/** A local cluster with the bucket `bench`, for the time of the work. */
export async function withCluster<T>(
  directory: string,
  work: (store: Store, cluster: BenchCluster) => Promise<T>,
): Promise<T> {
  const cluster = await startCluster(directory, ['--port', '17600'])
  const store = await connect({ meta: cluster.file.meta.map((node) => node.address) })
  try {
    await store.buckets.create('bench')
    return await work(store, cluster)
  } finally {
    await store.close()
    await cluster.stop()
  }
}

function lose(cluster: BenchCluster, loss: Loss): () => void {
  const pid = cluster.file.storage[0]?.pid as number
  let hung = loss === 'SIGSTOP'
  const back = (): void => {
    if (hung) process.kill(pid, 'SIGCONT')
    hung = false
  }
  // A hung node could not be stopped.
  stopAtEnd(() => Promise.resolve(back()))
  process.kill(pid, loss)
  return back
}

/** The longest time without a completed write of 16 writers, from the loss of a storage node on. */
export function writesWithout(directory: string, loss: Loss, write: 'all' | 'quorum'): Promise<number> {
  return withCluster(directory, async (store, cluster) => {
    const body = randomBytes(writeBytes)
    let lastMs = Number.NaN
    let gapMs = 0
    let back = (): void => undefined
    const plan = { inFlight: writers, seconds: beforeSeconds + afterSeconds, warmSeconds: 0, bytes: writeBytes }
    const loop = closedLoop(plan, async (number) => {
      await store.put('bench', `w${number}`, body, { write })
      gapMs = Math.max(gapMs, nowMs() - lastMs || 0)
      lastMs = nowMs()
      return true
    })
    try {
      await pause(beforeSeconds * 1000)
      gapMs = 0
      lastMs = nowMs()
      back = lose(cluster, loss)
      await loop
    } finally {
      back()
    }
    say(`${loss} of a storage node, ${write}: ${rounded(gapMs)} ms without a completed write`)
    return rounded(gapMs)
  })
}

/** p99 of 4 KiB gets with all nodes up, and after one hangs. */
export function readsWithout(directory: string) {
  return withCluster(directory, async (store, cluster) => {
    const body = randomBytes(readBytes)
    const plan = { inFlight: writers, seconds: 60, warmSeconds: 0, bytes: readBytes }
    await closedLoop(plan, async (number) => {
      if (number >= readObjects) return false
      await store.put('bench', `r${number}`, body, { write: 'all' })
      return true
    })
    const read = (warmSeconds: number): Promise<{ readonly p99Ms: number }> =>
      closedLoop({ ...plan, seconds: 4, warmSeconds }, async (number) => {
        await (await store.get('bench', `r${number % readObjects}`)).bytes()
        return true
      })
    const healthy = (await read(1)).p99Ms
    const back = lose(cluster, 'SIGSTOP')
    try {
      const hung = (await read(0)).p99Ms
      say(`p99 of gets: ${rounded(healthy, 1)} ms, with a hung node ${rounded(hung, 1)} ms`)
      return { healthyP99Ms: rounded(healthy, 2), hungP99Ms: rounded(hung, 2), ratio: rounded(hung / healthy, 2) }
    } finally {
      back()
    }
  })
}
