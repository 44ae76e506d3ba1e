/** One large file through `aws s3 cp`, and the latency of small gets on the same gateway meanwhile. */

import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { median, nowMs, pause, say } from '../lib/figures.ts'
import { region } from '../peers/s3-store.ts'
import { Client, type StoredObject } from '../s3/client.ts'
import type { Plan, Row } from './plan.ts'
import { type ComparedStore, cpuOfStore } from './stores.ts'

const pieceBytes = 128 << 20
const figures = ['MB/s', 'CPU s/GB', 'median ms of gets meanwhile', 'p99 ms of gets meanwhile'] as const
const kinds = ['4+2', 'default'] as const
const bucketOf = (kind: (typeof kinds)[number]): string => (kind === '4+2' ? 'file-coded' : 'file-default')

function copy(store: ComparedStore, folder: string, target: string, isCoded: boolean): Promise<unknown> {
  writeFileSync(join(folder, 'ca.pem'), store.ca ?? '')
  const env = {
    PATH: process.env['PATH'],
    HOME: folder,
    AWS_ACCESS_KEY_ID: store.accessKeyId,
    AWS_SECRET_ACCESS_KEY: store.secretAccessKey,
    AWS_DEFAULT_REGION: region,
    AWS_CA_BUNDLE: join(folder, 'ca.pem'),
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  const storageClass = isCoded && store.code === undefined ? ['--storage-class', 'REDUCED_REDUNDANCY'] : []
  const args = ['--endpoint-url', `https://${store.endpoints[0]}`, 's3', 'cp', '--only-show-errors', ...storageClass]
  return promisify(execFile)('aws', [...args, join(folder, 'file'), target], { env })
}

/** In ascending order. */
function latenciesDuring(
  store: ComparedStore,
  { path, payload }: StoredObject,
  work: Promise<unknown>,
): Promise<number[]> {
  const state = { isOver: false }
  const end = (): void => void (state.isOver = true)
  work.then(end, end)
  return new Client(store).connected(1, async ([connection]) => {
    const latencies: number[] = []
    for (; !state.isOver; await pause(100)) {
      const startMs = nowMs()
      await connection!.get(path, payload)
      latencies.push(nowMs() - startMs)
    }
    return latencies.sort((a, b) => a - b)
  })
}

async function prepare(store: ComparedStore, folder: string, bytes: number) {
  const client = new Client(store)
  for (const kind of kinds) await client.call('PUT', `/${bucketOf(kind)}`)
  const coding = await store.code?.(bucketOf('4+2'))
  const [small] = (await client.fill('beside-file', 1, 4096, 1)) as [StoredObject]
  /** One value for each of `figures`. */
  const round = async (kind: (typeof kinds)[number], key: string): Promise<number[]> => {
    const [startCpu, startMs] = [cpuOfStore(store), nowMs()]
    const copied = copy(store, folder, `s3://${bucketOf(kind)}/${key}`, kind === '4+2').then(async () => {
      if (kind === '4+2') await coding?.untilCoded()
      return nowMs() - startMs
    })
    const [tookMs, latencies] = await Promise.all([copied, latenciesDuring(store, small, copied)])
    const cpu = (cpuOfStore(store) - startCpu) / (bytes / 1e9)
    return [bytes / 1000 / tookMs, cpu, median(latencies), latencies[Math.floor(0.99 * latencies.length)] ?? Number.NaN]
  }
  return { round, results: { '4+2': [] as number[][], default: [] as number[][] } }
}

export async function codedFile(stores: readonly ComparedStore[], { rounds, seconds }: Plan): Promise<Row[]> {
  // One process with one disk has no room for a stripe.
  if (stores[0]?.code === undefined) return []
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-bench-file-'))
  try {
    for (let i = 0; i < seconds; i++) appendFileSync(join(folder, 'file'), randomBytes(pieceBytes))
    const turns: Awaited<ReturnType<typeof prepare>>[] = []
    for (const store of stores) turns.push(await prepare(store, folder, seconds * pieceBytes))
    for (let at = 0; at < rounds; at++) {
      for (const kind of kinds) {
        for (const { round, results } of at % 2 === 0 ? turns : turns.toReversed())
          results[kind].push(await round(kind, `${at}`))
        say(`file, ${kind}: ${turns.map(({ results }) => results[kind].at(-1)?.[0]?.toFixed(0)).join(', ')} MB/s`)
      }
    }
    return kinds.flatMap((kind) =>
      figures.map((figure, at) => {
        const samples = turns.map(({ results }) => results[kind].map((values) => values[at] ?? Number.NaN))
        return { name: `aws s3 cp, ${kind}, ${figure}`, values: samples.map(median), samples }
      }),
    )
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
