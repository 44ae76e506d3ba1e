/**
 * Disk engine puts and reads, compared with plain files that do the same I/O in the same directory.
 *
 * Usage: npm run bench -- disk [--part large,medium,small,read,amplification,flushes] [--rounds 5] [--mib 1024] [--dir DIR]
 * Figures are medians of the rounds. Only the ratios are comparable between machines. The engine writes into recycled
 * extents, because the oldest chunks are deleted as new ones arrive. Results go to bench/results/.
 */

import { readdirSync, statSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { createXxHasher } from '../src/drivers/system/hasher.ts'
import { dropPageCache } from '../src/cli/bench/baselines.ts'
import { BareFile, bareReads, timed, type Work } from './disk/disk-floors.ts'
import {
  type BenchDisk,
  bytesToStorage,
  inParallel,
  openBenchDisk,
  putChunk,
  readChunk,
  receiveChunk,
} from './disk/engine.ts'
import { flushesForEachPut } from './disk/flushes.ts'
import { circumstances, median, pause, rounded, say, writeResults } from './lib/figures.ts'
import { wordsOf } from './lib/words.ts'

const partsKnown = ['large', 'medium', 'small', 'read', 'amplification', 'flushes']
const KiB = 1024
const MiB = 1024 * KiB
const extentBytes = 128 * MiB
/** The window of live bytes. Older chunks are deleted. */
const windowBytes = 512 * MiB

interface Plan {
  readonly parts: ReadonlySet<string>
  readonly rounds: number
  readonly bytes: number
  readonly directory: string
}

function planOf(args: readonly string[]): Plan {
  const { values } = parseArgs({
    args: [...args],
    options: {
      part: { type: 'string', default: partsKnown.join(',') },
      rounds: { type: 'string', default: '5' },
      mib: { type: 'string', default: '1024' },
      dir: { type: 'string', default: tmpdir() },
    },
  })
  return {
    parts: wordsOf('--part', values.part, partsKnown),
    rounds: Number(values.rounds),
    bytes: Number(values.mib) * MiB,
    directory: values.dir,
  }
}

interface Pair {
  readonly engine: Work[]
  readonly bare: Work[]
  /** The plain-file baseline with copying and hashing added, which is the minimum work of any store. */
  readonly least?: Work[]
}

interface Figures {
  readonly enginePerSecond: number
  readonly barePerSecond: number
  /** Median over the rounds of engine to bare. */
  readonly ratio: number
  readonly engineCpuSecondsPerGigabyte: number
  readonly bareCpuSecondsPerGigabyte: number
  readonly leastCpuSecondsPerGigabyte?: number
}

/** `units`: what one round did, in operations or megabytes. */
function figuresOf({ engine, bare, least }: Pair, units: number, bytes: number): Figures {
  const cpu = (works: readonly Work[]): number => rounded(median(works.map((w) => w.cpuSeconds / (bytes / 1e9))), 2)
  return {
    enginePerSecond: rounded(median(engine.map(({ seconds }) => units / seconds))),
    barePerSecond: rounded(median(bare.map(({ seconds }) => units / seconds))),
    ratio: rounded(median(engine.map(({ seconds }, i) => (bare[i]?.seconds ?? Number.NaN) / seconds)), 2),
    engineCpuSecondsPerGigabyte: cpu(engine),
    bareCpuSecondsPerGigabyte: cpu(bare),
    ...(least === undefined ? {} : { leastCpuSecondsPerGigabyte: cpu(least) }),
  }
}

function show(name: string, unit: string, figures: Figures): void {
  const { enginePerSecond, barePerSecond, ratio, leastCpuSecondsPerGigabyte: least } = figures
  const copied = least === undefined ? '' : `, ${least} when it copies and hashes`
  say(
    `${name}: engine ${enginePerSecond} ${unit}, bare ${barePerSecond}: ${ratio}; CPU-s/GB ${figures.engineCpuSecondsPerGigabyte} and ${figures.bareCpuSecondsPerGigabyte}${copied}`,
  )
}

/** Ids of the chunks that a part has put, oldest first, so that the window can be kept. */
class Window {
  readonly #disk: BenchDisk
  readonly #chunkBytes: number
  #next: number
  #oldest: number

  constructor(disk: BenchDisk, firstId: number, chunkBytes: number) {
    this.#disk = disk
    this.#chunkBytes = chunkBytes
    this.#next = firstId
    this.#oldest = firstId
  }

  async put(chunk: Uint8Array, how: typeof putChunk = receiveChunk): Promise<void> {
    await how(this.#disk.disk, this.#next++, chunk)
  }

  /** Deletes what is beyond the window. */
  async trim(keepBytes: number): Promise<void> {
    const ids: number[] = []
    while ((this.#next - this.#oldest) * this.#chunkBytes > keepBytes) ids.push(this.#oldest++)
    if (ids.length > 0) await this.#disk.disk.delete(ids)
  }

  get ids(): number[] {
    return Array.from({ length: this.#next - this.#oldest }, (_, i) => this.#oldest + i)
  }
}

function filled(bench: BenchDisk, bytes: number): Uint8Array {
  const chunk = bench.extents.arena(bytes)
  const words = new Uint32Array(chunk.buffer, 0, bytes / 4)
  for (let i = 0; i < words.length; i++) words[i] = Math.imul(i, 0x9e3779b1) >>> 0
  return chunk
}

interface Puts {
  readonly chunkBytes: number
  readonly width: number
  readonly firstId: number
  /**
   * If true, puts that completed together restart in one event-loop iteration, and the disk idles until the last is
   * hashed. Otherwise their data arrives as from a socket.
   */
  readonly lockstep?: boolean
}

/** Puts of `chunkBytes`, `width` in flight, against bare writes grouped as the engine grouped its own. */
async function puts(
  plan: Plan,
  bench: BenchDisk,
  { chunkBytes, width, firstId, lockstep = false }: Puts,
): Promise<Figures & { readonly meanGroup: number }> {
  const chunk = filled(bench, chunkBytes)
  const window = new Window(bench, firstId, chunkBytes)
  const bytes = Math.min(plan.bytes, windowBytes)
  const count = Math.floor(bytes / chunkBytes)
  const direct = bench.extents.mode === 'direct'
  const file = await BareFile.make(plan.directory, 'bare', windowBytes, filled(bench, 4 * MiB), direct)
  const engines: Work[] = []
  const bares: Work[] = []
  const leasts: Work[] = []
  const hasher = await createXxHasher()
  const sum = new Uint8Array(8)
  const copies = filled(bench, chunkBytes * width)
  let place = 0
  /** Each chunk in flight has its own buffer. A shared one would be served from the CPU cache. */
  const held = (count: number): Uint8Array[] =>
    Array.from({ length: count }, () => {
      place = (place + 1) % width
      return copies.subarray(place * chunkBytes, (place + 1) * chunkBytes)
    })
  /** Copies and hashes the data, as a store must. */
  const taken = (count: number): Uint8Array[] =>
    held(count).map((copy) => {
      copy.set(chunk)
      for (let at = 0; at < chunkBytes; at += 64 * KiB) hasher.sumInto(copy.subarray(at, at + 64 * KiB), sum, 0)
      return copy
    })
  const put = (): Promise<void> => window.put(chunk, lockstep ? putChunk : receiveChunk)
  let groups = 0
  // One extra round: in the first, neither side has recycled space to write into.
  for (let round = 0; round <= plan.rounds + 1; round++) {
    const before = bench.syncs()
    const engine = await timed(() => inParallel(count, width, put))
    const syncs = Math.min(count, Math.max(1, bench.syncs() - before))
    await window.trim(0)
    const rest = await timed(() => recycled(bench))
    const appendAll = (piecesOf: (most: number) => Uint8Array[]): Promise<Work> =>
      timed(async () => {
        const doneAfter = (sync: number): number => Math.round((sync * count) / syncs)
        for (let sync = 0; sync < syncs; sync++) await file.append(piecesOf(doneAfter(sync + 1) - doneAfter(sync)))
      })
    const bare = await appendAll(held)
    const least = await appendAll(taken)
    // A disk may be faster after being idle, so both sides start after the same pause.
    await pause(rest.seconds * 1000)
    if (round < 2) continue
    engines.push(engine)
    bares.push(bare)
    leasts.push(least)
    groups += count / syncs
  }
  await file.close()
  const figures = figuresOf({ engine: engines, bare: bares, least: leasts }, bytes / 1e6, bytes)
  return { ...figures, meanGroup: rounded(groups / plan.rounds, 1) }
}

/** Resolves when the engine has reclaimed the extents without live data. */
async function recycled(bench: BenchDisk): Promise<void> {
  const until = Date.now() + 10_000
  let before = -1
  while (Date.now() < until) {
    const now = bench.disk.status().freeForNewBytes
    if (now === before) return
    before = now
    await new Promise((resolve) => setTimeout(resolve, 1500))
  }
}

/** Durable puts of 4 KiB: 64 in flight share their syncs; the same puts one at a time have each its own. */
async function small(plan: Plan, bench: BenchDisk): Promise<Figures & { readonly meanGroup: number }> {
  const chunk = filled(bench, 4 * KiB)
  const together = 20_000
  const alone = 2_000
  const pair: Pair = { engine: [], bare: [] }
  let id = 300_000_000
  let groups = 0
  for (let round = 0; round <= plan.rounds; round++) {
    const before = bench.syncs()
    const engine = await timed(() => inParallel(together, 64, () => putChunk(bench.disk, id++, chunk)))
    const group = together / Math.max(1, bench.syncs() - before)
    const bare = await timed(() => inParallel(alone, 1, () => putChunk(bench.disk, id++, chunk)))
    if (round === 0) continue
    pair.engine.push(engine)
    const scale = together / alone
    pair.bare.push({ seconds: bare.seconds * scale, cpuSeconds: bare.cpuSeconds * scale })
    groups += group
  }
  return { ...figuresOf(pair, together, together * chunk.length), meanGroup: rounded(groups / plan.rounds, 1) }
}

interface ReadFigures {
  readonly plain: Figures
  readonly checked: Figures
}

const firstRead = 400_000_000

/**
 * Random 64 KiB reads from 4 MiB chunks, 16 in flight, each block once per round. Baseline reads use the same files.
 * `checked` reads also hash the data, as the engine does. `prepare` runs before each of the three.
 */
async function reads(plan: Plan, bench: BenchDisk, prepare: () => Promise<void>): Promise<ReadFigures> {
  const chunks = windowBytes / (4 * MiB)
  const block = 64 * KiB
  const operations = windowBytes / block
  const inChunks = Array.from({ length: operations }, (_, i) => ({
    id: firstRead + (i % chunks),
    at: Math.floor(i / chunks) * block,
  }))
  const inFiles = extentsIn(plan.directory).flatMap(({ name, size }) =>
    Array.from({ length: Math.floor(size / block) }, (_, i) => ({ path: name, at: i * block })),
  )
  const hasher = await createXxHasher()
  const sum = new Uint8Array(8)
  const engines: Work[] = []
  const plain: Work[] = []
  const checked: Work[] = []
  for (let round = 0; round <= plan.rounds; round++) {
    shuffle(inChunks)
    shuffle(inFiles)
    await prepare()
    const engine = await timed(() =>
      inParallel(operations, 16, (i) => {
        const { id, at } = inChunks[i] as (typeof inChunks)[number]
        return readChunk(bench.disk, id, at, block)
      }),
    )
    const places = inFiles.slice(0, operations)
    await prepare()
    const bare = await bareReads(places, block, 16)
    await prepare()
    const hashed = await bareReads(places, block, 16, (bytes) => hasher.sumInto(bytes, sum, 0))
    if (round === 0) continue
    engines.push(engine)
    plain.push(bare)
    checked.push(hashed)
  }
  const against = (bare: Work[]): Figures => figuresOf({ engine: engines, bare }, operations, windowBytes)
  return { plain: against(plain), checked: against(checked) }
}

/** Shuffles uniformly, in place. */
function shuffle(items: unknown[]): void {
  for (let i = items.length - 1; i > 0; i--) {
    const j = Math.floor(Math.random() * (i + 1))
    ;[items[i], items[j]] = [items[j], items[i]]
  }
}

function extentsIn(directory: string): { name: string; size: number; taken: number }[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.includes('extent-'))
    .map((name) => {
      const { size, blocks } = statSync(join(directory, name))
      return { name: join(directory, name), size, taken: blocks * 512 }
    })
}

interface Amplification {
  readonly writtenPerStored: number
  /** Bytes returned to the filesystem per deleted byte, after idle compaction. */
  readonly backPerDeleted: number
}

/**
 * Write amplification for 4 MiB chunks of which every fifth is deleted, including idle compaction. Uses its own disk,
 * which counts as idle after two seconds without clients.
 */
async function amplification(plan: Plan): Promise<Amplification> {
  const directory = join(plan.directory, 'amplification')
  const compaction = { liveRatio: 0.5, bytesPerSecond: 256 * MiB, idleMs: 2000 }
  const bench = await openBenchDisk(directory, { extentBytes, reserveBytes: 64 * MiB, compaction })
  try {
    return await amplified(plan, bench, directory)
  } finally {
    await bench.disk.close()
  }
}

async function amplified(plan: Plan, bench: BenchDisk, directory: string): Promise<Amplification> {
  const chunkBytes = 4 * MiB
  const chunk = filled(bench, chunkBytes)
  const count = Math.floor(plan.bytes / chunkBytes)
  const first = 500_000_000
  const before = bytesToStorage()
  await inParallel(count, 8, (i) => putChunk(bench.disk, first + i, chunk))
  const deleted = Array.from({ length: Math.ceil(count / 5) }, (_, i) => first + i * 5)
  const taken = (): number => extentsIn(directory).reduce((sum, extent) => sum + extent.taken, 0)
  const full = taken()
  await bench.disk.delete(deleted)
  await settled()
  return {
    writtenPerStored: rounded((bytesToStorage() - before) / (count * chunkBytes), 3),
    backPerDeleted: rounded((full - taken()) / (deleted.length * chunkBytes), 3),
  }
}

/** Resolves when compaction has finished. */
async function settled(): Promise<void> {
  const until = Date.now() + 120_000
  let quiet = 0
  let before = bytesToStorage()
  while (quiet < 8 && Date.now() < until) {
    await new Promise((resolve) => setTimeout(resolve, 1000))
    const now = bytesToStorage()
    quiet = now - before < MiB ? quiet + 1 : 0
    before = now
  }
}

async function main(): Promise<void> {
  const plan = planOf(process.argv.slice(2))
  const directory = await mkdtemp(join(plan.directory, 'holdfast-bench-'))
  try {
    await measure({ ...plan, directory })
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

/** Each part uses its own disk, because background compaction would add reads and writes. */
async function measure(plan: Plan): Promise<void> {
  const results: Record<string, unknown> = {}
  if (plan.parts.has('amplification')) {
    const figures = await amplification(plan)
    const { writtenPerStored, backPerDeleted } = figures
    say(
      `4 MiB chunks, a fifth deleted: ${writtenPerStored} written for each byte, ${backPerDeleted} back for each deleted`,
    )
    results['amplification'] = figures
  }
  if (plan.parts.has('flushes')) {
    const flushes = rounded(await flushesForEachPut(join(plan.directory, 'flushes')), 2)
    say(`lone puts of 4 KiB: ${flushes} device flushes for each`)
    results['flushes'] = flushes
  }
  const options = { extentBytes, reserveBytes: 64 * MiB }
  const bench = await openBenchDisk(join(plan.directory, 'puts'), options)
  const { mode } = bench.extents
  say(`extents written in mode ${mode}, ${plan.rounds} rounds`)
  try {
    await warmUp(bench)
    await allPuts(plan, bench, results)
  } finally {
    await bench.disk.close()
  }
  if (plan.parts.has('read')) {
    const directory = join(plan.directory, 'reads')
    const other = await openBenchDisk(directory, options)
    try {
      await allReads({ ...plan, directory }, other, results)
    } finally {
      await other.disk.close()
    }
  }
  const path = writeResults('disk', { ...circumstances(), mode, rounds: plan.rounds, results })
  say(`results in ${path}`)
}

/** Warms up the JIT as on a long-running node. The few large puts of a round would not. */
async function warmUp(bench: BenchDisk): Promise<void> {
  const chunk = filled(bench, 64 * KiB)
  const window = new Window(bench, 100_000_000, chunk.length)
  for (let round = 0; round < 50; round++) {
    for (const width of [1, 16]) await inParallel(100, width, () => window.put(chunk))
    await window.trim(0)
  }
  await recycled(bench)
}

async function allPuts(plan: Plan, bench: BenchDisk, results: Record<string, unknown>): Promise<void> {
  if (plan.parts.has('large')) {
    for (const width of [1, 4, 16]) {
      const figures = await puts(plan, bench, { chunkBytes: 4 * MiB, width, firstId: width * 1_000_000 })
      show(`put 4 MiB, ${width} in flight, group ${figures.meanGroup}`, 'MB/s', figures)
      results[`put4MiB${width}`] = figures
    }
  }
  if (plan.parts.has('medium')) {
    const figures = await puts(plan, bench, { chunkBytes: 64 * KiB, width: 16, firstId: 200_000_000 })
    show(`put 64 KiB, 16 in flight, group ${figures.meanGroup}`, 'MB/s', figures)
    results['put64KiB16'] = figures
    const lockstep = await puts(plan, bench, { chunkBytes: 64 * KiB, width: 16, firstId: 250_000_000, lockstep: true })
    show(`the same in lockstep, group ${lockstep.meanGroup}`, 'MB/s', lockstep)
    results['put64KiB16Lockstep'] = lockstep
  }
  if (plan.parts.has('small')) {
    const figures = await small(plan, bench)
    show(`put 4 KiB, 64 in flight against 1, group ${figures.meanGroup}`, 'puts/s', figures)
    results['put4KiB64'] = figures
  }
}

async function allReads(plan: Plan, bench: BenchDisk, results: Record<string, unknown>): Promise<void> {
  const chunk = filled(bench, 4 * MiB)
  await inParallel(windowBytes / chunk.length, 4, (i) => putChunk(bench.disk, firstRead + i, chunk))
  const sources = [
    ['from the disk', 'Cold', dropPageCache],
    ['out of the page cache', '', async () => {}],
  ] as const
  for (const [source, suffix, prepare] of sources) {
    const { plain, checked } = await reads(plan, bench, prepare)
    show(`read 64 KiB at random ${source}, 16 at once`, 'reads/s', plain)
    show('the same, the bare reads hashed too', 'reads/s', checked)
    results[`read64KiB${suffix}`] = plain
    results[`read64KiB${suffix}Checked`] = checked
  }
}

await main()
