/** Holdfast in the data benchmark: a local cluster of real processes, with `holdfast bench` as its client. */

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { prefixOf } from '../../src/cli/bench/bench.ts'
import type { LoopFigures } from '../../src/cli/bench/closed-loop.ts'
import { type CommitOperation, connect, type Store } from '../../src/main/index.ts'
import { pause } from '../lib/figures.ts'
import { type BenchCluster, outputOf, startFreeingCluster, stopAtEnd } from '../lib/processes.ts'
import { type BenchStore, figuresOf, type Figures, readSetSize, type Work } from './store.ts'
import { ProcessWatch } from '../lib/watch.ts'

/** The grace period of deleted chunks. It is short, so that their space is reused within the run. */
const grace = '1s'
/** The bucket of `holdfast bench`. */
const bucket = 'holdfast-bench'
/** Holds only the objects of repeated gets, because `holdfast bench get` reads all objects of a size. */
const readSetBucket = 'read-set'
const deletesAtOnce = 128
/** Limits the wait for deletion, which takes too long for many small objects. */
const emptyMs = 60_000

function argumentsOf(work: Work, dir: string): string[] {
  const args = ['bench', work.kind, '--dir', dir, '--json', '--no-floors', '--keep', '--time', `${work.seconds}s`]
  args.push('--size', `${work.bytes}`, '--parallel', `${work.inFlight}`, '--write', work.write)
  if (work.chunks) args.push('--chunks')
  else if (work.kind === 'get') args.push(...(work.fresh === true ? ['--bucket', readSetBucket] : ['--cold']))
  return args
}

/** Deletes what earlier puts of the size left, as the benches of peers do, and waits until its space can be written again. */
async function recycle(store: Store, bytes: number): Promise<void> {
  if (!(await store.buckets.list()).some((one) => one.name === bucket)) return
  let deletes: CommitOperation[] = []
  for await (const { key } of store.list(bucket, { prefix: prefixOf({ bytes }) })) {
    deletes.push({ delete: { bucket, key } })
    if (deletes.length < deletesAtOnce) continue
    await store.commit(deletes)
    deletes = []
  }
  if (deletes.length > 0) await store.commit(deletes)
  for (const endMs = Date.now() + emptyMs; Date.now() < endMs; await pause(100)) {
    const { objects, nodes } = await store.admin.status()
    if (nodes.every((node) => node.disks.every((disk) => disk.chunks <= objects))) return
  }
}

async function putReadSet(store: Store, bytes: number): Promise<void> {
  if (!(await store.buckets.list()).some((one) => one.name === readSetBucket)) await store.buckets.create(readSetBucket)
  for (let number = 0; number < readSetSize(bytes); number++) {
    await store.put(readSetBucket, `${prefixOf({ bytes })}${number}`, randomBytes(bytes), { write: 'all' })
  }
}

/** Runs `holdfast bench` once, keeping its objects, and measures the nodes' resource use. */
export async function measureCluster(
  cluster: BenchCluster,
  work: Work,
  nodeArgs: readonly string[] = [],
): Promise<Figures> {
  const watch = new ProcessWatch({
    storage: cluster.file.storage.map((node) => node.pid),
    meta: cluster.file.meta.map((node) => node.pid),
  })
  try {
    const client = spawn(process.execPath, [...nodeArgs, cluster.cli, ...argumentsOf(work, cluster.directory)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const { runs } = JSON.parse(await outputOf(client)) as { runs: [LoopFigures] }
    return figuresOf(work, runs[0], watch)
  } finally {
    watch.stop()
  }
}

export interface HoldfastOptions {
  /** The name in the results. */
  readonly name?: string
  readonly port?: number
  readonly secure?: boolean
  /** The built `cli.js` of another checkout. */
  readonly cli?: string
  /** Smaller objects are not deleted between runs. That takes long and frees little space. Default 0. */
  readonly recycledBytesMin?: number
  /** A directory for CPU profiles of the client. */
  readonly profile?: string | undefined
}

/** Three storage nodes, so that each holds a replica of everything, as with the peers. */
export async function startHoldfast(directory: string, options: HoldfastOptions): Promise<BenchStore> {
  const { name = 'holdfast', port = 17_400, secure = false, cli, recycledBytesMin = 0, profile } = options
  const args = ['--port', `${port}`, '--storage', '3', '--zones', '3', ...(secure ? ['--secure'] : [])]
  const cluster = await startFreeingCluster(directory, args, grace, cli)
  const nodeArgs = profile === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profile]
  const store = await connect({ dir: directory })
  stopAtEnd(() => store.close())
  const readSets = new Set<number>()
  const run = async (work: Work): Promise<Figures> => {
    const { kind, bytes, fresh = false } = work
    if (kind === 'put' && !fresh && bytes >= recycledBytesMin) await recycle(store, bytes)
    if (kind === 'get' && fresh && !readSets.has(bytes)) {
      await putReadSet(store, bytes)
      readSets.add(bytes)
    }
    return measureCluster(cluster, work, nodeArgs)
  }
  return { name, can: () => true, run }
}
