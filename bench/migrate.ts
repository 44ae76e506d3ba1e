/**
 * `holdfast migrate` against `rclone copy`, and its memory and restart with many versions.
 *
 * Usage: npm run bench -- migrate [--part 4k,64m,versions] [--rounds 3] [--concurrency 32] [--versions 1000000]
 * bench/README.md describes the method.
 */

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { ClusterFile } from '../src/main/local/cluster-file.ts'
import type { Credentials } from '../src/model/access/security.ts'
import { StoreError } from '../src/model/errors.ts'
import { circumstances, median, nowMs, pause, rounded, say, writeResults } from './lib/figures.ts'
import {
  alone,
  type BenchCluster,
  endProcess,
  outputOf,
  peakMebibytes,
  runInScratch,
  stopAtEnd,
} from './lib/processes.ts'
import { countOf, wordsOf } from './lib/words.ts'
import { startGeneratedSource } from './migrate/generated-source.ts'
import { isOnPath } from './peers/daemons.ts'
import { startMinio } from './peers/minio.ts'
import type { S3Access } from './peers/s3-store.ts'
import { bucketPath, Client, elements } from './s3/client.ts'
import { gatewayOfUp, startUp } from './s3/holdfast.ts'

const sets = { '4k': { count: 3000, bytes: 4096 }, '64m': { count: 6, bytes: 64 << 20 } } as const

const { values } = parseArgs({
  options: {
    part: { type: 'string', default: '4k,64m,versions' },
    rounds: { type: 'string', default: '3' },
    concurrency: { type: 'string', default: '32' },
    versions: { type: 'string', default: '1000000' },
  },
})
const parts = wordsOf('--part', values.part, ['4k', '64m', 'versions'])
const plan = {
  rounds: countOf('--rounds', values.rounds),
  concurrency: countOf('--concurrency', values.concurrency),
  versions: countOf('--versions', values.versions),
}
const missing = ['minio', 'rclone'].find((program) => !isOnPath(program))
if (missing !== undefined && (parts.has('4k') || parts.has('64m'))) {
  throw new StoreError('USAGE', `${missing} is not installed`)
}

async function run(program: string, args: readonly string[], variables: Record<string, string>): Promise<void> {
  // rclone refuses AWS_CA_BUNDLE, so nothing else is passed on.
  const env = { PATH: process.env['PATH'], AWS_EC2_METADATA_DISABLED: 'true', ...variables }
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'], env })
  stopAtEnd(() => endProcess(child, 'SIGKILL'))
  await outputOf(child)
}

/** No further pass begins during the benchmark. */
function migrate({ cli, directory }: BenchCluster, bucket: string, from: string, key: Credentials): Promise<void> {
  const flags = ['--from', from, '--wait', '--concurrency', `${plan.concurrency}`, '--interval', '12h']
  const variables = { AWS_ACCESS_KEY_ID: key.accessKeyId, AWS_SECRET_ACCESS_KEY: key.secretAccessKey }
  return run(process.execPath, [cli, 'migrate', 'start', bucket, ...flags, '--dir', directory], variables)
}

function remoteOf(name: string, { endpoints, accessKeyId, secretAccessKey }: S3Access): Record<string, string> {
  const settings = {
    TYPE: 's3',
    PROVIDER: 'Minio',
    ENDPOINT: `http://${endpoints[0]}`,
    ACCESS_KEY_ID: accessKeyId,
    SECRET_ACCESS_KEY: secretAccessKey,
  }
  return Object.fromEntries(Object.entries(settings).map(([key, value]) => [`RCLONE_CONFIG_${name}_${key}`, value]))
}

async function countObjects(gateway: S3Access, bucket: string): Promise<number> {
  let count = 0
  for (let after = ''; ;) {
    const query = `list-type=2&start-after=${encodeURIComponent(after)}`
    const keys = elements(await new Client(gateway).call('GET', `/${bucket}?${query}`), 'Key')
    if (keys.length === 0) return count
    count += keys.length
    after = keys.at(-1) ?? ''
  }
}

async function measureCopy(directory: string, name: keyof typeof sets): Promise<object> {
  const { count, bytes } = sets[name]
  const source = await startMinio(join(directory, 'minio'), 1)
  await new Client(source).makeBucket()
  await new Client(source).fill(name, count, bytes, 16)
  const cluster = await startUp(join(directory, 'holdfast'), 3)
  const gateway = gatewayOfUp(cluster)
  const remotes = { RCLONE_CONFIG: '/dev/null', ...remoteOf('FROM', source), ...remoteOf('TO', gateway) }
  const width = ['--transfers', `${plan.concurrency}`, '--checkers', `${plan.concurrency}`]
  const copiers = {
    migrate: (bucket: string) => migrate(cluster, bucket, `http://${source.endpoints[0]}${bucketPath}`, source),
    rclone: (bucket: string) => run('rclone', ['copy', `from:${bucketPath}`, `to:${bucket}`, ...width], remotes),
  }
  const seconds = { migrate: [] as number[], rclone: [] as number[] }
  // Round 0 warms both paths, and does not count.
  for (let round = 0; round <= plan.rounds; round++) {
    for (const tool of round % 2 === 0 ? (['migrate', 'rclone'] as const) : (['rclone', 'migrate'] as const)) {
      const [bucket, startMs] = [`${tool}-${round}`, nowMs()]
      await copiers[tool](bucket)
      const took = rounded((nowMs() - startMs) / 1000, 2)
      const copied = await countObjects(gateway, bucket)
      if (copied !== count) throw new Error(`${tool} copied ${copied} of ${count} objects`)
      say(`${name}, round ${round}, ${tool}: ${took} s`)
      if (round > 0) seconds[tool].push(took)
    }
  }
  const rateOf = (times: readonly number[]): number => rounded(count / median(times), 2)
  return { count, bytes, seconds, perSecond: { migrate: rateOf(seconds.migrate), rclone: rateOf(seconds.rclone) } }
}

async function measureVersions(directory: string): Promise<object> {
  const source = await startGeneratedSource(plan.versions)
  const cluster = await startUp(directory, 3)
  const replicator = (): number =>
    (JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8')) as ClusterFile).replicator?.pid ?? 0
  const startMs = nowMs()
  const copy = migrate(cluster, 'generated', source.url, { accessKeyId: 'any', secretAccessKey: 'any' })
  const untilRead = async (count: number): Promise<void> => {
    while (source.reads.first < count) {
      if (await Promise.race([copy.then(() => true), pause(50)])) throw new Error('the migration ended early')
    }
  }
  // An early kill leaves most versions to one process, whose peak then shows any growth.
  await untilRead(plan.versions / 10)
  const firstPeakMiB = peakMebibytes(replicator())
  process.kill(replicator(), 'SIGKILL')
  const [killedMs, readAtKill] = [performance.now(), source.reads.first]
  await untilRead(readAtKill + 10 * plan.concurrency)
  const resumedSeconds = (performance.now() - killedMs) / 1000
  await copy
  const { repeated } = source.reads
  const oldestMs = repeated.reduce((oldest, version) => Math.min(oldest, source.firstReadMs[version] ?? 0), killedMs)
  return {
    perSecond: rounded((1000 * plan.versions) / (nowMs() - startMs)),
    peakMiB: { beforeKill: firstPeakMiB, atEnd: peakMebibytes(replicator()) },
    restart: {
      readAgain: repeated.length,
      repeatedSeconds: rounded((killedMs - oldestMs) / 1000, 2),
      resumedSeconds: rounded(resumedSeconds, 2),
    },
  }
}

await runInScratch(tmpdir(), async (scratch) => {
  const results: Record<string, object> = {}
  for (const part of parts) {
    results[part] = await alone(join(scratch, part), (directory) =>
      part === 'versions' ? measureVersions(directory) : measureCopy(directory, part),
    )
    process.stdout.write(`${part}: ${JSON.stringify(results[part])}\n`)
  }
  say(`results in ${writeResults('migrate', { ...circumstances(), plan, results })}`)
})
