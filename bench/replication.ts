/**
 * Replication between two local clusters: the feed's cost, the first copy against `sync`, the lag, the replicator's memory,
 * and the bytes on the link.
 *
 * Usage: npm run bench -- replication [--part feed,copy,lag,wire,backlog] [--rounds 3] [--seconds 10] [--backlog 1000000]
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { connect, type JobLag, type Store } from '../src/main/index.ts'
import { circumstances, median, nowMs, pause, quantile, rounded, say, writeResults } from './lib/figures.ts'
import { type BenchCluster, peakMebibytes, runCli, runInScratch, startCluster, stopAtEnd } from './lib/processes.ts'
import { measureWire } from './lib/replication-wire.ts'
import { commandLineOf, familyOf } from './lib/usage.ts'
import { countOf, wordsOf } from './lib/words.ts'

const small = randomBytes(4096)
const putsPerSecond = 200
const copySets = [
  { name: '4k', count: 5_000, bytes: 4096 },
  { name: '4m', count: 100, bytes: 4 << 20 },
] as const

interface Setup {
  readonly source: BenchCluster
  readonly a: Store
  readonly b: Store
  /** A meta address of the destination. */
  readonly remote: string
  readonly rounds: number
  readonly seconds: number
  readonly backlog: number
}

/** Calls `work` with 0, 1, 2 and so on while `more` allows it. Returns the number of calls. */
async function inParallel(
  workers: number,
  more: (at: number) => boolean,
  work: (at: number) => Promise<unknown>,
): Promise<number> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (more(next)) await work(next++)
  }
  await Promise.all(Array.from({ length: workers }, worker))
  return next
}

async function replication({ source }: Setup, ...args: string[]): Promise<void> {
  await runCli(['replication', ...args, '--dir', source.directory])
}

async function lagOf({ a }: Setup): Promise<JobLag> {
  const [lag] = await a.admin.jobs.lag()
  if (lag === undefined || lag.parked > 0) throw new Error(`the rule does not work: ${JSON.stringify(lag)}`)
  return lag
}

/** Adds the only rule, and waits for its first copy. */
async function replicate(setup: Setup, bucket: string, destination: string): Promise<void> {
  await setup.b.buckets.create(destination)
  await replication(setup, 'add', bucket, '--to', `${setup.remote}/${destination}`)
  while ((await lagOf(setup)).state !== 'following') await pause(50)
}

async function measureFeed({ a, rounds, seconds }: Setup): Promise<object> {
  await a.buckets.create('feed-off')
  await a.buckets.create('feed-on', { config: { feed: { maxAgeMs: 86_400_000, maxChanges: 1_000_000 } } })
  const rate = async (bucket: string): Promise<number> => {
    const [startMs, prefix] = [nowMs(), randomBytes(4).toString('hex')]
    const more = (): boolean => nowMs() - startMs < 1000 * seconds
    const puts = await inParallel(64, more, (at) => a.put(bucket, `${prefix}/${at}`, small))
    return rounded((1000 * puts) / (nowMs() - startMs))
  }
  const rates = { 'feed-off': [] as number[], 'feed-on': [] as number[] }
  const order: (keyof typeof rates)[] = ['feed-off', 'feed-on']
  for (const bucket of order) await rate(bucket)
  for (let round = 0; round < rounds; round++) {
    for (const bucket of order.reverse()) rates[bucket].push(await rate(bucket))
  }
  return { ...rates, costPercent: rounded(100 * (1 - median(rates['feed-on']) / median(rates['feed-off'])), 1) }
}

/** Both times include the start of their processes. */
async function measureCopy(setup: Setup): Promise<object[]> {
  const { source, a, b, remote, rounds } = setup
  const results = []
  for (const { name, count, bytes } of copySets) {
    const bucket = `copy-${name}`
    await a.buckets.create(bucket)
    await inParallel(
      16,
      (at) => at < count,
      (at) => a.put(bucket, `k${at}`, randomBytes(bytes)),
    )
    const copies = {
      sync: async (to: string): Promise<void> => {
        await b.buckets.create(to)
        await runCli(['sync', bucket, `holdfast://${remote}/${to}`, '--dir', source.directory])
      },
      rule: (to: string): Promise<void> => replicate(setup, bucket, to),
    }
    const seconds = { sync: [] as number[], rule: [] as number[] }
    const order: (keyof typeof copies)[] = ['sync', 'rule']
    for (let round = 0; round < rounds; round++) {
      for (const way of order.reverse()) {
        const [to, startMs] = [`${bucket}-${way}-${round}`, nowMs()]
        await copies[way](to)
        seconds[way].push(rounded((nowMs() - startMs) / 1000, 2))
        const copied = (await b.buckets.list()).find((one) => one.name === to)
        if (copied?.bytes !== count * bytes) throw new Error(`${to} is incomplete`)
        if (way === 'rule') await replication(setup, 'rm', bucket)
      }
    }
    results.push({ count, bytes, seconds, timesSync: rounded(median(seconds.sync) / median(seconds.rule), 2) })
  }
  return results
}

/** The time from a put's commit at the source until a watcher sees it at the destination. */
async function measureLag(setup: Setup): Promise<object> {
  const { a, b, seconds, rounds } = setup
  await a.buckets.create('lag')
  await replicate(setup, 'lag', 'lag')
  const [warmPuts, total] = [seconds * putsPerSecond, (rounds + 1) * seconds * putsPerSecond]
  const { cursor } = await b.changes('lag')
  const arrivedMs = new Map<string, number>()
  const watch = async (): Promise<void> => {
    for await (const { key } of b.watch('lag', { after: cursor }))
      if (arrivedMs.set(key, Date.now()).size === total) break
  }
  const watching = watch()
  const puts = []
  for (const startMs = nowMs(); puts.length < total; await pause(2)) {
    const due = Math.min(total, ((nowMs() - startMs) * putsPerSecond) / 1000)
    while (puts.length < due) puts.push(a.put('lag', `k${puts.length}`, small))
  }
  const written = (await Promise.all(puts)).slice(warmPuts)
  await watching
  await replication(setup, 'rm', 'lag')
  const lags = written
    .map(({ key, modifiedMs }) => (arrivedMs.get(key) ?? Number.NaN) - modifiedMs)
    .sort((x, y) => x - y)
  return { puts: lags.length, p50Ms: quantile(lags, 0.5), p99Ms: quantile(lags, 0.99), maxMs: lags.at(-1) }
}

/** Watches the start of the catch-up only. The backlog consists of empty objects, which are quick to write. */
async function measureBacklog(setup: Setup): Promise<object> {
  const { source, a, backlog, rounds, seconds } = setup
  const batch = 125
  await a.buckets.create('backlog', { config: { feed: { maxAgeMs: 86_400_000, maxChanges: 2 * backlog } } })
  await replicate(setup, 'backlog', 'backlog')
  await replication(setup, 'pause', 'backlog')
  const put = (key: string): { put: { bucket: string; key: string; body: string } } => ({
    put: { bucket: 'backlog', key, body: '' },
  })
  await inParallel(
    8,
    (at) => at * batch < backlog,
    (at) => a.commit(Array.from({ length: batch }, (_, i) => put(`${at}/${i}`))),
  )
  const { lagObjects: changes } = await lagOf(setup)
  await replication(setup, 'resume', 'backlog')
  const watchedSeconds = 2 * rounds * seconds
  await pause(1000 * watchedSeconds)
  const delivered = changes - (await lagOf(setup)).lagObjects
  const isReplicator = (pid: number): boolean => commandLineOf(pid).includes('\0replicator\0')
  const pid = familyOf(source.process.pid ?? 0).find(isReplicator)
  if (pid === undefined) throw new Error('no replicator runs')
  return { changes, watchedSeconds, delivered, peakMiB: rounded(peakMebibytes(pid)) }
}

const parts = { feed: measureFeed, copy: measureCopy, lag: measureLag, wire: measureWire, backlog: measureBacklog }
const names = Object.keys(parts) as (keyof typeof parts)[]
const { values } = parseArgs({
  options: {
    part: { type: 'string', default: names.join(',') },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '10' },
    backlog: { type: 'string', default: '1000000' },
  },
})
const chosen = wordsOf('--part', values.part, names)
const sizes = {
  rounds: countOf('--rounds', values.rounds),
  seconds: countOf('--seconds', values.seconds),
  backlog: countOf('--backlog', values.backlog),
}

await runInScratch(tmpdir(), async (scratch) => {
  const start = (name: string, port: number): Promise<BenchCluster> =>
    startCluster(join(scratch, name), ['--port', `${port}`, '--storage', '3', '--zones', '3'])
  const [source, destination] = [await start('a', 17_400), await start('b', 17_600)]
  const [a, b] = [await connect({ dir: source.directory }), await connect({ dir: destination.directory })]
  for (const store of [a, b]) stopAtEnd(() => store.close())
  const setup = { source, a, b, remote: destination.file.meta.map(({ address }) => address).join(','), ...sizes }
  const results: Record<string, object> = {}
  for (const name of names.filter((one) => chosen.has(one))) {
    results[name] = await parts[name](setup)
    process.stdout.write(`${name}: ${JSON.stringify(results[name])}\n`)
  }
  say(`results in ${writeResults('replication', { ...circumstances(), ...sizes, ...results })}`)
})
