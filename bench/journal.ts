/**
 * What the journal and the mark cost: small S3 puts on `holdfast server` at the newest cluster version, against version 4.
 *
 * Usage: npm run bench -- journal --before CHECKOUT [--part single,three] [--flight 1,64] [--rounds 9] [--seconds 2] [--warm 15]
 * CHECKOUT is a build of release 0.4. bench/README.md describes the method.
 */

import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { connect } from '../src/main/index.ts'
import { readClusterFile } from '../src/main/local/cluster-file.ts'
import { StoreError } from '../src/model/errors.ts'
import { circumstances, cpuOf, median, nowMs, rounded, say, writeResults } from './lib/figures.ts'
import { alone, binPath, runInScratch, stopAtEnd } from './lib/processes.ts'
import { familyOf } from './lib/usage.ts'
import { countOf, countsOf, wordsOf } from './lib/words.ts'
import { Daemons, freePorts } from './peers/daemons.ts'
import { Client, newObject } from './s3/client.ts'
import type { Connection } from './s3/connection.ts'

const { values } = parseArgs({
  options: {
    before: { type: 'string' },
    part: { type: 'string', default: 'single,three' },
    flight: { type: 'string', default: '1,64' },
    rounds: { type: 'string', default: '9' },
    seconds: { type: 'string', default: '2' },
    warm: { type: 'string', default: '15' },
  },
})
if (values.before === undefined) throw new StoreError('USAGE', 'give --before with a built checkout of release 0.4')
const releaseBin = resolve(values.before, 'bin/holdfast')
const parts = wordsOf('--part', values.part, ['single', 'three'] as const)
const flights = countsOf('--flight', values.flight)
const rounds = countOf('--rounds', values.rounds)
const seconds = countOf('--seconds', values.seconds)
const warmSeconds = countOf('--warm', values.warm)
const stores = ['release 0.4', 'version 4', 'newest version'] as const

interface Cluster {
  readonly client: Client
  readonly pids: readonly number[]
}

interface Turn {
  readonly rate: number
  readonly cpuMs: number
}

async function untilHealthy(daemons: Daemons, dir: string, members: number): Promise<void> {
  const store = await connect({ dir })
  await daemons.until('the cluster is healthy', async () => {
    const { verdict, lastBackup } = await store.admin.status()
    return verdict === 'healthy' && lastBackup?.machines.length === members
  })
  await store.close()
}

/** Only the release can create a cluster of version 4, so it creates all of them. */
async function startCluster(root: string, store: (typeof stores)[number], machines: number): Promise<Cluster> {
  const [port = 0] = await freePorts(1)
  const names = Array.from({ length: machines }, (_, i) => `m${i + 1}`)
  const network = `127.0.${47 + stores.indexOf(store)}`
  const first = join(root, 'm1')
  const [creating, daemons] = [new Daemons(root), new Daemons(root)]
  for (const one of [creating, daemons]) stopAtEnd(() => one.stop('SIGTERM'))
  const untilReady = (among: Daemons, name: string) =>
    among.until(`${name} is ready`, async () => {
      const file = readClusterFile(join(root, name))
      return (file?.pid === among.pids[name] && file?.s3) || false
    })
  for (const [i, name] of names.entries()) {
    const place = ['--machine', name, '--listen', `${network}.${i + 1}`, '--port', String(port), '--s3-tls', 'off']
    const start = i === 0 ? ['--init'] : ['--join', `${network}.1:${port}`, '--token-file', join(first, 'join-token')]
    const layout = machines === 1 ? ['--single'] : ['--disk', join(root, `${name}-a`), join(root, `${name}-b`)]
    creating.start(name, releaseBin, ['server', '--data', join(root, name), ...place, ...start, ...layout])
    await untilReady(creating, name)
  }
  await untilHealthy(creating, first, machines)
  await creating.stop('SIGTERM')
  const bin = store === 'release 0.4' ? releaseBin : binPath
  for (const name of names) daemons.start(name, bin, ['server', '--data', join(root, name)])
  const gateways = await Promise.all(names.map((name) => untilReady(daemons, name)))
  await untilHealthy(daemons, first, machines)
  if (store === 'newest version') await daemons.run(bin, ['upgrade', '--yes', '--dir', first])
  const endpoints = gateways.map(({ endpoint }) => new URL(endpoint).host)
  const client = new Client({ ...(await untilReady(daemons, 'm1')), endpoints })
  await client.makeBucket()
  return { client, pids: Object.values(daemons.pids).flatMap(familyOf) }
}

let objects = 0

async function putFor({ client, pids }: Cluster, inFlight: number, forSeconds: number): Promise<Turn> {
  const [startMs, startCpu, startObjects] = [nowMs(), cpuOf(pids), objects]
  const putAll = async (connection: Connection): Promise<void> => {
    while (nowMs() < startMs + forSeconds * 1000) {
      const { path, payload } = newObject('journal', objects++, 4096)
      await connection.put(path, payload)
    }
  }
  await client.connected(inFlight, (connections) => Promise.all(connections.map(putAll)))
  const puts = objects - startObjects
  return { rate: (puts * 1000) / (nowMs() - startMs), cpuMs: ((cpuOf(pids) - startCpu) * 1000) / puts }
}

/** The turns of each store, in the order of `stores`. */
async function measure(clusters: readonly Cluster[], inFlight: number): Promise<Turn[][]> {
  const turns: Turn[][] = clusters.map(() => [])
  for (let round = 0; round < rounds; round++) {
    const order = [...clusters.entries()]
    order.push(...order.splice(0, round % order.length))
    for (const [at, cluster] of order) turns[at]?.push(await putFor(cluster, inFlight, seconds))
  }
  return turns
}

function rowOf(name: string, turns: readonly Turn[][]): string[] {
  const newest = turns.at(-1) ?? []
  const of = (own: Turn[], field: keyof Turn): number => median(own.map((turn) => turn[field]))
  const ratio = (own: Turn[]): number => median(own.map(({ rate }, round) => (newest[round]?.rate ?? 0) / rate))
  return [
    name,
    ...turns.map((own) => `${rounded(of(own, 'rate'))}/s, ${rounded(of(own, 'cpuMs'), 2)} CPU ms`),
    ...turns.slice(0, -1).map((own) => ratio(own).toFixed(2)),
  ]
}

await runInScratch(tmpdir(), async (scratch) => {
  const results: Record<string, Turn[][]> = {}
  for (const part of parts) {
    await alone(join(scratch, part), async (root) => {
      const clusters: Cluster[] = []
      for (const [at, store] of stores.entries())
        clusters.push(await startCluster(join(root, String(at)), store, part === 'single' ? 1 : 3))
      for (const cluster of clusters) await putFor(cluster, 16, warmSeconds)
      for (const inFlight of flights) results[`${part}, ${inFlight} in flight`] = await measure(clusters, inFlight)
    })
  }
  const rows = Object.entries(results).map(([name, turns]) => rowOf(name, turns))
  const head = ['', ...stores.map((store) => store.toUpperCase()), '5 OF RELEASE', '5 OF 4 (GOAL 0.95)']
  process.stdout.write(`${table(head, rows)}\n`)
  say(`results in ${writeResults('journal', { ...circumstances(), seconds, stores, results })}`)
})
