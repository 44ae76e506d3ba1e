/**
 * The archive's first point, restore and next point, against restic with the same files and store.
 *
 * Usage: npm run bench -- archive [--part 64m,16k,change,volume] [--tool holdfast,restic] [--store s3|directory] [--scale 1] [--rounds 3] [--objects 1000000] [--keep DIR]
 * bench/README.md describes the method.
 */

import { execFileSync } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { StoreError } from '../src/model/errors.ts'
import { defaultTuning } from '../src/sdk/volumes/engine/tuning.ts'
import { type Figures, firstSnapshot, Server, Site } from './archive/tools.ts'
import { generate } from './generator/generate.ts'
import { bucket, generatedKey, generatedObject } from './generator/plan.ts'
import { circumstances, median, pause, rounded, say, writeResults } from './lib/figures.ts'
import { alone, runInScratch } from './lib/processes.ts'
import { countOf, wordsOf } from './lib/words.ts'
import { isOnPath } from './peers/daemons.ts'
import { startMinio } from './peers/minio.ts'
import { Client } from './s3/client.ts'
import { piecesOf } from './s3/payload.ts'

const sets = { '64m': { count: 32, bytes: 64 << 20, width: 2 }, '16k': { count: 30_000, bytes: 16 << 10, width: 64 } }
const changedBytes = 4096

const { values } = parseArgs({
  options: {
    part: { type: 'string', default: '64m,16k,change,volume' },
    tool: { type: 'string', default: 'holdfast,restic' },
    store: { type: 'string', default: 's3' },
    scale: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '3' },
    objects: { type: 'string', default: '1000000' },
    keep: { type: 'string' },
  },
})
const parts = wordsOf('--part', values.part, ['64m', '16k', 'change', 'volume'])
const tools = wordsOf('--tool', values.tool, ['holdfast', 'restic'])
const rounds = countOf('--rounds', values.rounds)
const objects = countOf('--objects', values.objects)
const isDirectory = values.store === 'directory'
if (!isDirectory && values.store !== 's3') throw new StoreError('USAGE', '--store is s3 or directory')
const scale = Number(values.scale)
if (!(scale > 0)) throw new StoreError('USAGE', '--scale is a number above 0')
for (const set of Object.values(sets)) set.count = Math.ceil(set.count * scale)
const missing = [...(isDirectory ? [] : ['minio']), 'restic'].find((program) => !isOnPath(program))
if (missing !== undefined) throw new StoreError('USAGE', `${missing} is not installed`)

/** For each figure and tool, the value of each round. */
const results: Record<string, Record<string, number[]>> = {}

function record(subject: string, tool: string, figures: Figures): void {
  const entries = Object.entries(figures).map(([name, value]) => [name, rounded(value, 2)] as const)
  say(`${subject}, ${tool}: ${entries.map((entry) => entry.join(' ')).join('; ')}`)
  for (const [name, value] of entries) ((results[`${subject}: ${name}`] ??= {})[tool] ??= []).push(value)
}

/** A folder has 1,000 files. */
const pathOf = (files: string, number: number): string => join(files, String(Math.floor(number / 1000)), String(number))
const upTo = (count: number): number[] => Array.from({ length: count }, (_, number) => number)

function writeFiles(files: string, numbers: readonly number[], contentOf: (number: number) => Uint8Array): void {
  for (const number of numbers) {
    if (number % 1000 === 0) mkdirSync(dirname(pathOf(files, number)), { recursive: true })
    writeFileSync(pathOf(files, number), contentOf(number))
  }
  execFileSync('sync', ['-f', files])
}

async function each(
  numbers: readonly number[],
  width: number,
  work: (number: number) => Promise<unknown>,
): Promise<void> {
  const left = numbers.values()
  const worker = async (): Promise<void> => {
    for (const number of left) await work(number)
  }
  await Promise.all(Array.from({ length: width }, worker))
}

/** Runs `work` with an empty MinIO, or an empty directory. */
function atSite(directory: string, work: (site: Site) => Promise<void>): Promise<void> {
  return alone(directory, async () => {
    if (isDirectory) return work(new Site(undefined, 'site', directory))
    const store = await startMinio(join(directory, 'minio'), 1)
    await new Client(store).makeBucket()
    await work(new Site(store, 'site', directory))
  })
}

/** A kept server may still have the archive of an interrupted run. */
async function startWithoutArchive(server: Server): Promise<void> {
  await server.start()
  for (const job of (await server.store.admin.jobs.list()).jobs) await server.store.admin.jobs.remove(job)
}

async function measureSet(name: keyof typeof sets, source: string, work: string): Promise<void> {
  const { count, bytes, width } = sets[name]
  const [files, server] = [join(source, 'files'), new Server(source, 'old')]
  const contentOf = (number: number): Buffer => readFileSync(pathOf(files, number))
  if (!server.exists) {
    // Fresh random bytes, because restic finds repeated content at any offset.
    writeFiles(files, upTo(count), () => randomBytes(bytes))
    await server.start()
    await server.store.buckets.create(bucket)
    await each(upTo(count), width, (number) => server.store.put(bucket, generatedKey(number), contentOf(number)))
    await server.stop()
  }
  const checkSample = (read: (number: number) => Promise<Uint8Array>): Promise<void> =>
    each(
      upTo(count).filter((number) => number % 31 === 0),
      width,
      async (number) => {
        if (!contentOf(number).equals(await read(number))) throw new Error(`file ${number} was not restored`)
      },
    )
  const measures = {
    holdfast: async (site: Site): Promise<void> => {
      await startWithoutArchive(server)
      record(`${name}, first point`, 'holdfast', await server.firstPoint(site))
      await server.cli(site, 'archive', 'rm')
      await server.stop()
      const restored = new Server(work, 'new')
      record(`${name}, restore`, 'holdfast', await restored.restore(site, server.keyFile))
      await restored.start()
      await checkSample(async (number) => (await restored.store.get(bucket, generatedKey(number))).bytes())
      await restored.stop()
    },
    restic: async (site: Site): Promise<void> => {
      record(`${name}, first point`, 'restic', await firstSnapshot(site, files))
      const restore = await site.run('restic', 'restore', '--no-cache', 'latest', '--target', join(work, 'new'))
      record(`${name}, restore`, 'restic', { ...restore, 'sync s': (await site.run('sync', '-f', work)).s })
      await checkSample(async (number) => readFileSync(pathOf(join(work, 'new', files), number)))
    },
  }
  for (let round = 0; round < rounds; round++) {
    for (const tool of round % 2 === 0 ? tools : [...tools].toReversed()) await atSite(work, measures[tool])
  }
}

/** `next` overwrites the given objects, and makes a point. */
async function measureChanges(site: Site, tool: string, next: (numbers: number[]) => Promise<Figures>): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    const numbers = upTo(Math.floor(objects / 100)).map((at) => 100 * at + randomInt(100))
    const before = await site.storedBytes()
    const figures = await next(numbers)
    const sent = ((await site.storedBytes()) - before) / numbers.length
    record('change, next point', tool, {
      ...figures,
      'sent of changed': sent / changedBytes,
      'extra bytes an object': sent - changedBytes,
    })
  }
}

const changes = {
  holdfast: async (source: string, site: Site): Promise<void> => {
    const server = new Server(source, 'old')
    if (!server.exists) {
      await server.start()
      await server.store.buckets.create(bucket)
      await server.stop()
      await generate([server.machine], objects)
    }
    await startWithoutArchive(server)
    record('change, first point', 'holdfast', await server.firstPoint(site))
    await measureChanges(site, 'holdfast', async (numbers) => {
      await each(numbers, 64, (number) => server.store.put(bucket, generatedKey(number), randomBytes(changedBytes)))
      return server.nextPoint(site)
    })
    await server.stop()
  },
  restic: async (source: string, site: Site): Promise<void> => {
    const files = join(source, 'files')
    if (!existsSync(files))
      writeFiles(files, upTo(objects), (number) => Buffer.concat([...piecesOf(generatedObject(number).payload)]))
    record('change, first point', 'restic', await firstSnapshot(site, files))
    await measureChanges(site, 'restic', (numbers) => {
      writeFiles(files, numbers, () => randomBytes(changedBytes))
      return site.run('restic', 'backup', '--quiet', files)
    })
  },
}

/** A merge stores unchanged blocks in new chunks, so the next point sends them again. */
async function measureVolume(server: Server, site: Site): Promise<void> {
  const [size, points, writes] = [64 << 20, 8, 820]
  // An idle volume turns its log into layers, and merges them.
  const idleMs = defaultTuning.idleMs + 2000
  await server.start()
  await server.store.volumes.create('disk', { size })
  const volume = await server.store.volumes.open('disk')
  const write = async (count: number, bytes: number, blockOf: (number: number) => number): Promise<void> => {
    for (const number of upTo(count)) await volume.write(blockOf(number) * bytes, randomBytes(bytes))
    await volume.flush()
    await pause(idleMs)
  }
  await write(size >> 20, 1 << 20, (number) => number)
  await server.firstPoint(site)
  const ratios: number[] = []
  while (ratios.length < points) {
    const before = await site.storedBytes()
    await write(writes, changedBytes, () => randomInt(size / changedBytes))
    await server.cli(site, 'archive', 'run', '--wait')
    ratios.push(((await site.storedBytes()) - before) / (writes * changedBytes))
  }
  const mean = ratios.reduce((sum, ratio) => sum + ratio, 0) / points
  record('volume, sent of written', 'holdfast', { mean, median: median(ratios), most: Math.max(...ratios) })
  await server.stop()
}

await runInScratch(tmpdir(), async (scratch) => {
  const [kept, work] = [resolve(values.keep ?? scratch), join(scratch, 'work')]
  for (const part of parts) {
    if (part === 'volume') await atSite(work, (site) => measureVolume(new Server(work, 'old'), site))
    else if (part !== 'change') await measureSet(part, join(kept, part), work)
    else for (const tool of tools) await atSite(work, (site) => changes[tool](join(kept, String(objects)), site))
  }
  const rows = Object.entries(results).map(([name, byTool]) => [
    name,
    ...[...tools].map((tool) => (byTool[tool] ? String(rounded(median(byTool[tool]), 2)) : '-')),
  ])
  process.stdout.write(`${table(['', ...tools], rows, [...tools])}\n`)
  say(
    `results in ${writeResults(isDirectory ? 'archive-directory' : 'archive', { ...circumstances(), sets, objects, results })}`,
  )
})
