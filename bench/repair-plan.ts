/**
 * How soon the repair of a dead node starts, and what planning costs the leader: the real controllers and state machine
 * on LevelDB, with stub storage nodes that complete every command immediately.
 *
 * Usage: npm run bench repair-plan [-- --chunks 1000000] [--copies 3] [--nodes 12] [--runs 3] [--seconds 10] [--state
 * DIR]
 * The state is generated each time, or once in DIR. Each run uses a copy, in its own process with a meta node's V8
 * flags. Every chunk has one replica on the dying node and the rest on random nodes, so `--copies 2` leaves each with
 * one. Status is polled 20 times a second. Reports the time from the committed death to the first copy command and to
 * the last queued chunk, each phase's longest event-loop stall, the heap size, and copy commands per second.
 */

import { spawn } from 'node:child_process'
import { cpSync, existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Prng } from '../src/base/prng.ts'
import { decode, encode, type Schema } from '../src/base/schema.ts'
import { keys } from '../src/core/meta/schema/keys.ts'
import {
  appliedRecord,
  chunkRecord,
  clusterRecord,
  diskChunkRecord,
  type ReplicaRecord,
} from '../src/core/meta/schema/records.ts'
import { createNodeClock } from '../src/drivers/system/clock.ts'
import { createLevelFactory } from '../src/drivers/leveldb/kv.ts'
import { createTextMetrics } from '../src/drivers/telemetry/metrics-text.ts'
import { metaStores } from '../src/main/node/meta-stores.ts'
import { heapFlags, nodeSettings } from '../src/main/node/node-settings.ts'
import { leaseSpan } from '../src/model/ids.ts'
import type { KvOperation } from '../src/ports/kv.ts'
import { createMachine } from '../src/meta/state/machine.ts'
import { circumstances, pause, rounded, say, writeResults } from './lib/figures.ts'
import {
  type CopyWork,
  deadNet,
  foundState,
  hex,
  leaderConfig,
  OneLeader,
  StandInNode,
  watchLog,
} from './repair/one-leader.ts'
import { alone, endProcess, outputOf, runInScratch, stopAtEnd } from './lib/processes.ts'
import { type LongestTurn, Turns } from './repair/turns.ts'
import { wordsOf } from './lib/words.ts'

const firstChunk = 1 << 16
/** A copy takes a short time. Otherwise the state machine would do nothing but record copies. */
const copyMs = 20
/** Commits asynchronously. Otherwise all effects of an entry would run in the iteration that proposed it. */
const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

async function found(directory: string, nodes: readonly StandInNode[]): Promise<void> {
  const machine = createMachine(metaStores(directory))
  await machine.open()
  await foundState(machine, nodes, Date.now())
  await machine.close()
}

/** Chunks with a copy on disk 1 and the rest on others, as commits leave them. */
async function fill(directory: string, { chunks, copies, nodes }: Plan): Promise<void> {
  const kv = await createLevelFactory(directory).open('state')
  const random = new Prng(2)
  let operations: KvOperation[] = []
  const put = <T>(key: Uint8Array, schema: Schema<T>, value: T): void =>
    void operations.push({ type: 'put', key, value: encode(schema, value) })
  const about = { length: 4 * 2 ** 20, root: new Uint8Array(8), copies, references: 1, pinned: true }
  const times = { commitId: hex(7), committedMs: Date.now() - 60_000, garbageMs: 0 }
  for (let chunk = firstChunk; chunk < firstChunk + chunks; chunk++) {
    // One replica in each of the three zones, as placement chooses.
    const others = [2, 3].map((zone) => zone + 3 * random.below(Math.floor((nodes - zone) / 3) + 1))
    const replicas: ReplicaRecord[] = [1, ...others]
      .slice(0, copies)
      .map((disk) => ({ disk, generation: 1, state: 'current' }))
    put(keys.chunk(chunk), chunkRecord, { ...about, ...times, replicas })
    for (const { disk } of replicas) put(keys.diskChunk(disk, chunk), diskChunkRecord, { copies, replicas })
    if (operations.length < 4096) continue
    await kv.batch(operations, { sync: false })
    operations = []
  }
  const [applied, cluster] = [await kv.get(keys.applied()), await kv.get(keys.cluster())]
  if (applied === undefined || cluster === undefined) throw new Error('the state was never founded')
  const nextChunk = Math.ceil((firstChunk + chunks) / leaseSpan) * leaseSpan
  put(keys.cluster(), clusterRecord, { ...decode(clusterRecord, cluster), nextChunk })
  put(keys.applied(), appliedRecord, { ...decode(appliedRecord, applied), chunks, bytes: chunks * about.length })
  await kv.batch(operations, { sync: true })
  await kv.flush()
  await kv.close()
}

interface Plan {
  readonly chunks: number
  readonly copies: number
  readonly nodes: number
  readonly seconds: number
}

interface Phase {
  readonly longestTurn: LongestTurn
  readonly heapMiB: number
}

const shown = ({ longestTurn: { wallMs, waitedMs, cpuMs }, heapMiB }: Phase): string =>
  `longest event-loop iteration ${wallMs} ms (${waitedMs} without a core), most CPU in one ${cpuMs} ms, heap ${heapMiB} MiB`

const standIns = (count: number, copy: CopyWork): StandInNode[] =>
  Array.from({ length: count }, (_, i) => new StandInNode(i + 1, `z${(i + 1) % 3}`, copy))

async function lead(directory: string, { chunks, nodes: nodeCount, seconds }: Plan) {
  const metrics = createTextMetrics()
  const ordered: number[] = []
  const copy: CopyWork = (_copy, _to, done) => {
    ordered.push(performance.now())
    setTimeout(done, copyMs)
  }
  const nodes = standIns(nodeCount, copy)
  const clock = createNodeClock()
  const machine = createMachine(metaStores(directory), clock)
  await machine.open()
  const random = new Prng(1)
  let downMs: number | undefined
  const env = {
    clock,
    entropy: { bytes: (length: number) => new Uint8Array(length), unit: () => random.unit() },
    hasher: { sumInto: () => undefined },
    metrics,
    log: watchLog((event) => {
      if (event === 'disk does not count') downMs ??= performance.now()
    }),
    net: deadNet,
  }
  const leader = new OneLeader(env, machine, leaderConfig, nextTurn)
  const turns = new Turns()
  const phase = (): Phase => ({
    longestTurn: turns.take(),
    heapMiB: Math.round(process.memoryUsage().heapUsed / 2 ** 20),
  })
  leader.control.becomeLeader(1)
  for (const node of nodes) leader.attach(node)
  const beats = setInterval(() => nodes.forEach((node) => node.beat()), 500)
  await pause(2000)
  const before = phase()
  nodes[0]?.die()
  while (downMs === undefined || ordered.length === 0) await pause(1)
  const firstCopyMs = rounded((ordered[0] ?? Number.NaN) - downMs)
  while ((await queued(leader)) + ordered.length < chunks * 0.999) await pause(50)
  const queuedMs = rounded(performance.now() - downMs)
  const planning = phase()
  const from = ordered.length
  await pause(seconds * 1000)
  const copying = { ...phase(), copiesPerSecond: Math.round((ordered.length - from) / seconds) }
  say(`before: ${shown(before)}`)
  say(`first copy ordered after ${firstCopyMs} ms; all in the queue after ${queuedMs} ms`)
  say(`planning: ${shown(planning)}`)
  say(`copying: ${copying.copiesPerSecond} copies/s, ${shown(copying)}`)
  clearInterval(beats)
  turns.end()
  await leader.control.stop()
  await machine.close()
  return { firstCopyMs, queuedMs, before, planning, copying }
}

async function queued({ control }: OneLeader): Promise<number> {
  const { queue } = (await (await control.loadedLeader()).status.run()).repair
  return Object.values(queue ?? {}).reduce((sum, count) => sum + count, 0)
}

async function runAll(scratch: string, plan: Plan, count: number, state = join(scratch, 'made')): Promise<void> {
  if (!existsSync(join(state, 'state'))) {
    await found(
      state,
      standIns(plan.nodes, () => undefined),
    )
    await fill(state, plan)
  }
  say(`${plan.chunks} chunks of a dead node with ${plan.copies} copies each, ${plan.nodes} nodes`)
  const runs: unknown[] = []
  while (runs.length < count) {
    const told = await alone(join(scratch, 'run'), (directory) => {
      cpSync(state, directory, { recursive: true })
      const args = [...heapFlags, ...process.argv.slice(1), '--lead', directory]
      const env = { ...process.env, ...nodeSettings('meta', process.env) }
      const leader = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'], env })
      stopAtEnd(() => endProcess(leader, 'SIGKILL'))
      return outputOf(leader)
    })
    runs.push(JSON.parse(told))
  }
  say(`results in ${writeResults('repair-plan', { ...circumstances(), ...plan, runs })}`)
}

const { values } = parseArgs({
  options: {
    chunks: { type: 'string', default: '1000000' },
    copies: { type: 'string', default: '3' },
    nodes: { type: 'string', default: '12' },
    runs: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '10' },
    state: { type: 'string' },
    lead: { type: 'string' },
  },
})
const plan: Plan = {
  chunks: Number(values.chunks),
  copies: Number([...wordsOf('--copies', values.copies, ['2', '3'])][0]),
  nodes: Number(values.nodes),
  seconds: Number(values.seconds),
}
if (values.lead !== undefined) process.stdout.write(`${JSON.stringify(await lead(values.lead, plan))}\n`)
else {
  const parent = process.env['HOLDFAST_BENCH_DIR'] ?? tmpdir()
  await runInScratch(parent, (scratch) => runAll(scratch, plan, Number(values.runs), values.state))
}
