/**
 * What a follower pays for a put, before and after a restart: the real state machine on LevelDB, without Raft or a network.
 *
 * Usage: npm run bench -- state [--objects 300000] [--dir DIR] [--rate 1000] [--seconds 3] [--rounds 3] [--plain]
 * `--dir` keeps the state, and a later run adds `--objects` to it. With `--plain`, LevelDB does the lookups after the restart.
 */

import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import { type Command, encodeCommand } from '../src/core/meta/schema/commands.ts'
import { userMetadataOf } from '../src/core/meta/schema/records.ts'
import { defaultRaftLimits } from '../src/core/raft/types.ts'
import { createLevelFactory } from '../src/drivers/leveldb/kv.ts'
import { createNodeClock } from '../src/drivers/system/clock.ts'
import { metaStores } from '../src/main/node/meta-stores.ts'
import type { AppliedReply } from '../src/meta/common/types.ts'
import { createMachine, type MetaMachine } from '../src/meta/state/machine.ts'
import { circumstances, nowMs, pause, rounded, say, writeResults } from './lib/figures.ts'
import { runInScratch } from './lib/processes.ts'
import { countOf } from './lib/words.ts'
import { foundState, StandInNode } from './repair/one-leader.ts'

const { values } = parseArgs({
  options: {
    objects: { type: 'string', default: '300000' },
    dir: { type: 'string' },
    plain: { type: 'boolean', default: false },
    rate: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
  },
})
const plan = {
  isPlain: values.plain,
  objects: values.objects === '0' ? 0 : countOf('--objects', values.objects),
  rate: countOf('--rate', values.rate),
  seconds: countOf('--seconds', values.seconds),
  rounds: countOf('--rounds', values.rounds),
}

const bucket = 'filled'
const groupPuts = 20
/** Raft flushes the state whenever it compacts its log. */
const flushEntries = defaultRaftLimits.compactEntries - defaultRaftLimits.trailingEntries
const acks = [1, 2, 3].map((disk) => ({ disk, generation: 1 }))
const metadata = userMetadataOf([])

async function apply(machine: MetaMachine, commands: readonly Command[]): Promise<readonly AppliedReply[]> {
  const first = machine.appliedIndex() + 1
  const results = await machine.apply(
    commands.map((one, at) => ({ index: first + at, term: 1, payload: encodeCommand(one) })),
  )
  for (const { reply } of results) if (!reply.ok) throw new Error(reply.message)
  if (machine.appliedIndex() % flushEntries < commands.length) await machine.flush?.()
  return results
}

function putOf(lease: number, id: number): Command {
  const random = randomBytes(24)
  const root = random.subarray(16)
  const content = { size: 1024, etag: root, chunks: [{ id, length: 1024, root, acks, copying: [] }], stagedPages: 0 }
  const settings = {
    copies: 3,
    concern: 'quorum',
    contentType: '',
    metadata,
    condition: { ifAbsent: false, ifMatch: '' },
  } as const
  const operation = { kind: 'put', bucket, key: `path/to/object-${id}`, ...content, ...settings } as const
  return { kind: 'commit', nowMs: Date.now(), commitId: random.toString('hex', 0, 16), lease, operations: [operation] }
}

async function put(machine: MetaMachine, count: number, rate: number): Promise<void> {
  const startMs = nowMs()
  for (let done = 0; done < count;) {
    const lease = (await apply(machine, [{ kind: 'grantLease', nowMs: Date.now(), ttlMs: 600_000 }]))[0]?.reply
    if (lease?.ok !== true || lease.kind !== 'lease') throw new Error('no lease was granted')
    for (let used = 0; used + groupPuts <= lease.count && done < count; used += groupPuts, done += groupPuts) {
      await apply(
        machine,
        Array.from({ length: groupPuts }, (_, at) => putOf(lease.id, lease.id + used + at)),
      )
      const earlyMs = startMs + (1000 * done) / rate - nowMs()
      await (earlyMs > 0 ? pause(earlyMs) : new Promise((resolve) => setImmediate(resolve)))
    }
  }
}

function counters(): { readonly all: number; readonly main: number; readonly written: number } {
  const { user, system } = process.cpuUsage()
  const main = Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8'), 10) / 1000
  return { all: user + system, main, written: Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]) }
}

/** The costs of one of `count` operations. */
async function measure(part: string, count: number, work: () => Promise<void>): Promise<object> {
  const before = counters()
  await work()
  const after = counters()
  const each = (name: keyof typeof before): number => rounded((after[name] - before[name]) / count)
  const figures = {
    part,
    'main thread µs': each('main'),
    'other threads µs': each('all') - each('main'),
    'bytes written': each('written'),
  }
  say(JSON.stringify(figures))
  return figures
}

await runInScratch(tmpdir(), async (scratch) => {
  const stores = metaStores(values.dir ?? scratch)
  const runs: object[] = []
  if (plan.objects > 0) {
    const first = createMachine(stores, createNodeClock())
    await first.open()
    if (first.appliedIndex() === 0) {
      await foundState(
        first,
        acks.map(({ disk }) => new StandInNode(disk, `z${disk}`, () => undefined)),
        Date.now(),
      )
      await apply(first, [{ kind: 'createBucket', nowMs: Date.now(), name: bucket, commitId: '1'.repeat(32) }])
    }
    runs.push(await measure('fill', plan.objects, () => put(first, plan.objects, Number.POSITIVE_INFINITY)))
    await first.close()
  }
  const kv = plan.isPlain ? createLevelFactory(values.dir ?? scratch) : stores.kv
  const machine = createMachine({ ...stores, kv }, createNodeClock())
  runs.push(await measure('start', 1, () => machine.open()))
  const puts = plan.rate * plan.seconds
  for (let round = 1; round <= plan.rounds; round++) {
    runs.push(await measure(`puts ${round}`, puts, () => put(machine, puts, plan.rate)))
  }
  await machine.close()
  say(`results in ${writeResults('state', { ...circumstances(), plan, runs })}`)
})
