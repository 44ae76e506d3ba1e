/**
 * How soon `holdfast server` serves, and what its single process takes, against MinIO with one drive.
 *
 * Usage: npm run bench -- server [--part three,single,witness] [--rounds 5] [--seconds 30]
 * Each measurement has a new store, alone on the machine. bench/README.md describes the method.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { connect } from '../src/main/index.ts'
import { idleAfterSeconds } from './footprint/parts.ts'
import { circumstances, median, nowMs, pause, rounded, say, writeResults } from './lib/figures.ts'
import { alone, runInScratch } from './lib/processes.ts'
import { type Started, startMachine, startWitness } from './lib/server-machine.ts'
import { diskTaken, familyOf, idleOf } from './lib/usage.ts'
import { countOf, wordsOf } from './lib/words.ts'
import { freePorts } from './peers/daemons.ts'
import { startMinio } from './peers/minio.ts'
import { isInstalled } from './peers/s3-peers.ts'
import { bucketPath, Client, newObject } from './s3/client.ts'

type Figures = Record<string, number>

const objectMiB = 1024
/** A process releases the memory of its start within this time. */
const witnessSettlesMs = 60_000
const { values } = parseArgs({
  options: {
    part: { type: 'string', default: 'three,single' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '30' },
  },
})
const parts = wordsOf('--part', values.part, ['three', 'single', 'witness'] as const)
const rounds = countOf('--rounds', values.rounds)
const seconds = countOf('--seconds', values.seconds)

async function put(store: Started, bytes: number): Promise<void> {
  const { path, payload } = newObject('server', bytes, bytes)
  await new Client(store).connected(1, ([connection]) => connection!.put(path, payload))
}

async function firstPut(store: Started): Promise<void> {
  await new Client(store).call('PUT', bucketPath)
  await put(store, 3)
}

async function measureThree(root: string): Promise<Figures> {
  const [port = 0] = await freePorts(1)
  const startMs = nowMs()
  await startMachine(root, 1, port, ['--init'])
  const joining = ['--join', `127.0.46.1:${port}`, '--token-file', join(root, 'm1', 'join-token')]
  await startMachine(root, 2, port, joining)
  await firstPut(await startMachine(root, 3, port, joining))
  const putMs = nowMs()
  const store = await connect({ dir: join(root, 'm3') })
  const isWhole = async (): Promise<boolean> => {
    const { verdict, meta } = await store.admin.status()
    return verdict === 'healthy' && meta.filter(({ role }) => role !== 'learner').length === 3
  }
  while (!(await isWhole())) await pause(100)
  await store.close()
  return {
    'three machines: first put, s': (putMs - startMs) / 1000,
    'three machines: healthy with three members, s': (nowMs() - startMs) / 1000,
  }
}

async function measureWitness(root: string): Promise<Figures> {
  const [port = 0] = await freePorts(1)
  const joining = (token: string): string[] => ['--join', `127.0.46.1:${port}`, '--token-file', token]
  await startMachine(root, 1, port, ['--init'])
  const second = await startMachine(root, 2, port, joining(join(root, 'm1', 'join-token')))
  const store = await connect({ dir: join(root, 'm1') })
  writeFileSync(join(root, 'token'), (await store.admin.tokens.create({ role: 'witness' })).token)
  await store.close()
  const pid = await startWitness(root, 3, port, joining(join(root, 'token')))
  await firstPut(second)
  await pause(witnessSettlesMs)
  const { cpuPercent, rssMiB, pssMiB } = await idleOf(familyOf(pid), seconds)
  return {
    'witness: idle CPU, % of a core': cpuPercent,
    'witness: idle RSS, MiB': rssMiB,
    'witness: idle PSS, MiB': pssMiB,
    'witness: idle memory with shared pages once, MiB': residentOnceMiB(familyOf(pid)),
  }
}

/** RSS counts the pages of Node.js itself in each process, and PSS shares them with the servers of this host. */
function residentOnceMiB(pids: readonly number[]): number {
  const field = (name: string): number[] =>
    pids.map((pid) =>
      Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]),
    )
  return (field('RssAnon').reduce((sum, kib) => sum + kib) + Math.max(...field('RssFile'))) / 1024
}

async function measureSingle(
  start: (root: string) => Promise<Started>,
  root: string,
  isFull: boolean,
): Promise<Figures> {
  const startMs = nowMs()
  const store = await start(root)
  const readyMs = nowMs()
  await firstPut(store)
  const times = { 'ready, s': (readyMs - startMs) / 1000, 'first put, s': (nowMs() - startMs) / 1000 }
  if (!isFull) return times
  await pause(startMs + idleAfterSeconds * 1000 - nowMs())
  const { cpuPercent, rssMiB } = await idleOf(Object.values(store.pids).flatMap(familyOf), seconds)
  await put(store, objectMiB * 2 ** 20)
  const perByte = (await diskTaken(root)) / objectMiB
  return {
    ...times,
    'idle CPU, % of a core': cpuPercent,
    'idle RSS, MiB': rssMiB,
    'bytes on disk for each byte': perByte,
  }
}

await runInScratch(tmpdir(), async (scratch) => {
  const singles = {
    holdfast: async (root: string) => startMachine(root, 1, (await freePorts(1))[0] ?? 0, ['--init', '--single']),
    ...(parts.has('single') && isInstalled('minio') && { minio: (root: string) => startMinio(root, 1) }),
  }
  const results: Record<string, Record<string, number[]>> = {}
  const turn = async (store: string, measure: (root: string) => Promise<Figures>): Promise<void> => {
    const figures = await alone(join(scratch, store), measure)
    say(`${store}: ${JSON.stringify(figures)}`)
    for (const [name, value] of Object.entries(figures)) ((results[name] ??= {})[store] ??= []).push(value)
  }
  for (let round = 1; round <= rounds; round++) {
    if (parts.has('three')) await turn('holdfast', measureThree)
    if (parts.has('witness')) await turn('holdfast', measureWitness)
    for (const [store, start] of parts.has('single') ? Object.entries(singles) : []) {
      await turn(store, (root) => measureSingle(start, root, round === rounds))
    }
  }
  const cell = (figures: number[] | undefined): string => (figures ? String(rounded(median(figures), 2)) : '-')
  const rows = Object.entries(results).map(([name, { holdfast, minio }]) => [name, cell(holdfast), cell(minio)])
  process.stdout.write(`${table(['', 'HOLDFAST', 'MINIO'], rows, ['HOLDFAST', 'MINIO'])}\n`)
  say(`results in ${writeResults('server', { ...circumstances(), idleSeconds: seconds, results })}`)
})
