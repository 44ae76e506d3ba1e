/**
 * Large objects and large object counts on a real local cluster.
 *
 * Usage: npm run bench -- large-file [--part file,stream,objects] [--gib 5] [--stream 12] [--objects 1000000] [--rounds
 * 6] [--seconds 5] [--write all] [--dir DIR]
 * - `file`: CLI put and get of one file, against 4 MiB objects with 16 in flight: rate, total CPU per GB, peak memory.
 * - `stream`: time and CPU per GiB of one long generated stream, against 1 GiB streams before and after it.
 * - `objects`: time per put in a full cluster, against an empty one (bench/data/many-objects.ts).
 */

import { createHash, randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { LoopFigures } from '../src/cli/bench/closed-loop.ts'
import { connect, type FillSource, type Store } from '../src/main/index.ts'
import { type WriteConcern, writeConcerns } from '../src/model/states.ts'
import { circumstances, cpuOf, nowMs, rounded, say, writeResults } from './lib/figures.ts'
import { manyObjects } from './data/many-objects.ts'
import {
  alone,
  type BenchCluster,
  clusterPids,
  peakMebibytes,
  runCli,
  runInScratch,
  startFreeingCluster,
} from './lib/processes.ts'
import { countOf, wordOf, wordsOf } from './lib/words.ts'

const partsKnown = ['file', 'stream', 'objects']
const gibibyte = 2 ** 30
const benchSeconds = '5s'

interface Plan {
  readonly scratch: string
  readonly gib: number
  readonly streamGib: number
  readonly write: WriteConcern
}

const metaOf = (cluster: BenchCluster): string => cluster.file.meta.map((node) => node.address).join(',')

async function writeRandomFile(path: string, bytes: number): Promise<void> {
  const block = randomBytes(8 << 20)
  const file = await open(path, 'w')
  try {
    for (let at = 0; at < bytes; at += block.length) {
      block.writeBigUInt64LE(BigInt(at), 0)
      await file.write(block, 0, Math.min(block.length, bytes - at), at)
    }
    await file.datasync()
  } finally {
    await file.close()
  }
}

async function sha256(path: string): Promise<string> {
  const hash = createHash('sha256')
  for await (const piece of createReadStream(path, { highWaterMark: 1 << 20 })) hash.update(piece as Buffer)
  return hash.digest('hex')
}

/** Measures one command and compares its rate with that of parallel objects. Output to "-" is discarded. */
async function runLarge(cluster: BenchCluster, bytes: number, parallel: number, args: readonly string[]) {
  const pids = clusterPids(cluster.file)
  const before = cpuOf(pids)
  const run = await runCli([...args, '--meta', metaOf(cluster)], args.includes('-') ? 'dropped' : 'kept')
  const megabytesPerSecond = bytes / 1e6 / run.seconds
  say(
    `${args.slice(0, 3).join(' ')}: ${rounded(megabytesPerSecond)} MB/s; 16 objects in flight: ${rounded(parallel)} MB/s`,
  )
  return {
    megabytesPerSecond: rounded(megabytesPerSecond),
    ofParallelObjects: rounded(megabytesPerSecond / parallel, 2),
    cpuSecondsPerGigabyte: rounded((run.cpu + cpuOf(pids) - before) / (bytes / 1e9), 2),
    clientPeakMebibytes: run.peakMebibytes,
  }
}

/** MB/s of objects of 4 MiB, 16 in flight. */
async function parallelObjects(cluster: BenchCluster, kind: 'put' | 'get', write: string): Promise<number> {
  const args = ['bench', kind, '--keep', '--json', '--no-floors', '--time', benchSeconds, '--write', write]
  const { stdout } = await runCli([...args, '--meta', metaOf(cluster)])
  return (JSON.parse(stdout) as { runs: [LoopFigures] }).runs[0].megabytesPerSecond
}

async function largeFile(cluster: BenchCluster, { scratch, gib, write }: Plan) {
  const bytes = Math.round(gib * gibibyte)
  const source = join(scratch, 'source')
  const copy = join(scratch, 'copy')
  await writeRandomFile(source, bytes)
  await runCli(['mb', 'files', '--meta', metaOf(cluster)])
  const objects = {
    put: await parallelObjects(cluster, 'put', write),
    get: await parallelObjects(cluster, 'get', write),
  }
  const put = await runLarge(cluster, bytes, objects.put, ['put', source, 'files/file', '--write', write])
  const get = await runLarge(cluster, bytes, objects.get, ['get', 'files/file', copy])
  // The parallel gets discard their data too, whereas a get to a file must write it.
  const dropped = await runLarge(cluster, bytes, objects.get, ['get', 'files/file', '-'])
  const identical = (await sha256(source)) === (await sha256(copy))
  if (!identical) process.exitCode = 1
  await runCli(['rm', 'files/file', '--meta', metaOf(cluster)])
  return {
    gib,
    write,
    put,
    get,
    dropped,
    parallelObjects: { put: rounded(objects.put), get: rounded(objects.get) },
    peakMebibytes: {
      meta: cluster.file.meta.map((node) => peakMebibytes(node.pid)),
      storage: cluster.file.storage.map((node) => peakMebibytes(node.pid)),
    },
    identical,
  }
}

/** Generates a stream in which every block is different. */
function generated(bytes: number): FillSource {
  const random = randomBytes(8 << 20)
  let at = 0
  return {
    fill: (into) => {
      const length = Math.min(into.length, bytes - at, random.length / 2)
      const from = at % (random.length / 2)
      into.set(random.subarray(from, from + length))
      if (length >= 8) Buffer.from(into.buffer, into.byteOffset, 8).writeBigUInt64LE(BigInt(at))
      at += length
      return Promise.resolve(length)
    },
  }
}

/** Stores and deletes one stream; seconds and CPU seconds per GiB, this process included. */
async function streamOf(cluster: BenchCluster, store: Store, gib: number, write: Plan['write']) {
  const pids = [process.pid, ...clusterPids(cluster.file)]
  const cpu = cpuOf(pids)
  const startMs = nowMs()
  await store.put('streams', 'stream', generated(gib * gibibyte), { write })
  const seconds = (nowMs() - startMs) / 1000 / gib
  const used = (cpuOf(pids) - cpu) / gib
  await store.delete('streams', 'stream')
  say(`stream of ${gib} GiB: ${rounded(seconds, 2)} s and ${rounded(used, 2)} CPU s per GiB`)
  return { gib, secondsPerGib: rounded(seconds, 2), cpuSecondsPerGib: rounded(used, 2) }
}

async function streams(cluster: BenchCluster, { streamGib, write }: Plan) {
  const store = await connect({ meta: cluster.file.meta.map((node) => node.address) })
  try {
    await store.buckets.create('streams')
    await streamOf(cluster, store, 1, write) // warms up
    const runs = []
    for (const gib of [1, streamGib, 1]) runs.push(await streamOf(cluster, store, gib, write))
    return runs
  } finally {
    await store.close()
  }
}

async function main(): Promise<never> {
  const { values } = parseArgs({
    options: {
      part: { type: 'string', default: partsKnown.join(',') },
      gib: { type: 'string', default: '5' },
      stream: { type: 'string', default: '12' },
      objects: { type: 'string', default: '1000000' },
      rounds: { type: 'string', default: '6' },
      seconds: { type: 'string', default: '5' },
      dir: { type: 'string', default: tmpdir() },
      write: { type: 'string', default: 'all' },
    },
  })
  const parts = wordsOf('--part', values.part, partsKnown)
  const write = wordOf('--write', values.write, writeConcerns)
  const objects = countOf('--objects', values.objects)
  const rounds = countOf('--rounds', values.rounds)
  const seconds = countOf('--seconds', values.seconds)
  return runInScratch(values.dir, async (root) => {
    const result: Record<string, unknown> = {}
    if (parts.has('file') || parts.has('stream')) {
      await alone(join(root, 'large'), async (scratch) => {
        const plan: Plan = { scratch, gib: Number(values.gib), streamGib: Number(values.stream), write }
        // Deleted objects give their space back at once.
        const cluster = await startFreeingCluster(join(scratch, 'cluster'), ['--port', '17400'])
        if (parts.has('file')) result['file'] = await largeFile(cluster, plan)
        if (parts.has('stream')) result['streams'] = await streams(cluster, plan)
      })
    }
    if (parts.has('objects')) {
      result['objects'] = await manyObjects(join(root, 'objects'), { objects, rounds, seconds, write })
    }
    process.stdout.write(`${JSON.stringify(result, null, 2)}\n`)
    writeResults('large-file', { ...circumstances(), ...result })
  })
}

await main()
