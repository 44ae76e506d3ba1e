/**
 * The data path's throughput, compared with this machine's baselines and with other stores in the same run.
 *
 * Usage: npm run bench -- data [--kind put,get] [--size 4MiB,64KiB,4KiB] [--flight 1,16,64] [--write all,quorum]
 * [--chunks] [--seconds 3] [--rounds 1] [--warm 10] [--with floors,ceph,moosefs] [--goals] [--only-goals] [--dir DIR]
 * [--profile DIR]
 *
 * Each round runs each workload on each store, and the medians are reported. Each kind and size first warms up for
 * `--warm` seconds. Gets read what the puts of that size wrote: each object once from disk, or single chunks repeatedly
 * from memory. Results go to bench/results/, with the machine and commit.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { parseSize } from '../src/cli/admin/cluster.ts'
import { writeConcerns } from '../src/model/states.ts'
import { runCopyLoad, startCopyFloor } from './lib/copy-floor.ts'
import { runCopyStore } from './lib/copy-store.ts'
import { circumstances, say, writeResults } from './lib/figures.ts'
import { hasGoal, showGoals } from './lib/goals.ts'
import { startHoldfast } from './lib/holdfast-store.ts'
import { runInScratch } from './lib/processes.ts'
import { measureRows, type Row, showRows } from './lib/rows.ts'
import type { BenchStore, Work } from './lib/store.ts'
import { countsOf, wordsOf } from './lib/words.ts'
import { cephVersion, startCeph } from './peers/ceph.ts'
import { moosefsVersion, runFileLoad, startMoosefs } from './peers/moosefs.ts'

interface Plan {
  readonly works: readonly Work[]
  readonly rounds: number
  /** Warm-up time for the first workload of each kind and size. */
  readonly warmSeconds: number
  readonly stores: ReadonlySet<string>
  readonly directory: string
  readonly profile: string | undefined
  readonly goals: boolean
  /** Measures only the workloads that have a goal. */
  readonly onlyGoals: boolean
}

function planOf(args: readonly string[]): Plan {
  const { values } = parseArgs({
    args: [...args],
    options: {
      kind: { type: 'string', default: 'put,get' },
      size: { type: 'string', default: '4MiB,64KiB,4KiB' },
      flight: { type: 'string', default: '1,16,64' },
      write: { type: 'string', default: 'all,quorum' },
      chunks: { type: 'boolean', default: false },
      seconds: { type: 'string', default: '3' },
      rounds: { type: 'string', default: '1' },
      warm: { type: 'string', default: '10' },
      with: { type: 'string', default: 'floors' },
      dir: { type: 'string', default: tmpdir() },
      profile: { type: 'string' },
      goals: { type: 'boolean', default: false },
      'only-goals': { type: 'boolean', default: false },
    },
  })
  const onlyGoals = values['only-goals']
  const kinds = wordsOf('--kind', values.kind, ['put', 'get'])
  const writes = wordsOf('--write', values.write, writeConcerns)
  const flights = countsOf('--flight', values.flight)
  const all: Work[] = []
  const seconds = Number(values.seconds)
  for (const bytes of values.size.split(',').map((size) => parseSize(size, '--size'))) {
    for (const kind of kinds) {
      // Reads do not depend on how the object was acknowledged.
      for (const write of kind === 'put' ? writes : (['all'] as const)) {
        for (const inFlight of flights) {
          all.push({ kind, bytes, inFlight, seconds, write, chunks: false })
          if ((values.chunks || onlyGoals) && kind === 'get')
            all.push({ kind, bytes, inFlight, seconds, write, chunks: true })
        }
      }
    }
  }
  const stores = wordsOf('--with', values.with, ['floors', 'ceph', 'moosefs'])
  const works = all.filter((work) => !onlyGoals || hasGoal(work))
  const { dir: directory, profile } = values
  const goals = values.goals || onlyGoals
  const warmSeconds = Number(values.warm)
  return { works, rounds: Number(values.rounds), warmSeconds, stores, directory, profile, goals, onlyGoals }
}

async function startStores(scratch: string, plan: Plan): Promise<BenchStore[]> {
  const stores = [await startHoldfast(join(scratch, 'holdfast'), { profile: plan.profile })]
  if (plan.stores.has('floors')) {
    for (const space of ['recycled', 'fresh'] as const) {
      for (const transport of ['grpc', 'tcp'] as const) {
        stores.push(await startCopyFloor(join(scratch, space), transport, space))
      }
    }
  }
  if (plan.stores.has('ceph')) {
    if (cephVersion() === undefined) say('ceph is not installed (Debian: ceph-mon ceph-mgr ceph-osd): skipped')
    else stores.push(await startCeph(join(scratch, 'ceph')))
  }
  if (plan.stores.has('moosefs')) {
    if (moosefsVersion() === undefined) {
      say(
        'moosefs is not installed, or there is no FUSE (Debian: moosefs-master moosefs-chunkserver moosefs-client moosefs-cli): skipped',
      )
    } else stores.push(await startMoosefs(join(scratch, 'moosefs')))
  }
  return stores
}

async function measureAll(scratch: string, plan: Plan): Promise<void> {
  const stores = await startStores(scratch, plan)
  const rows: Row[] = []
  // New processes run uncompiled code and have cold caches.
  const warmed = new Set<string>()
  /** Sizes of which there are objects to get. */
  const filled = new Set<number>()
  for (const work of plan.works) {
    const sort = `${work.kind} ${work.bytes} ${work.chunks}`
    const taking = stores.filter(({ name }, at) => at === 0 || !plan.onlyGoals || hasGoal(work, name))
    if (!filled.has(work.bytes) && work.kind === 'get') {
      for (const store of stores) await store.run({ ...work, kind: 'put', inFlight: 16, chunks: false })
    }
    filled.add(work.bytes)
    const measured = await measureRows(taking, work, plan.rounds, warmed.has(sort) ? 0 : plan.warmSeconds)
    warmed.add(sort)
    rows.push(...measured)
    process.stdout.write(`${showRows(measured)}\n`)
  }
  if (plan.goals) process.stdout.write(showGoals(rows))
  say(`results in ${writeResults('data', { ...circumstances(), rounds: plan.rounds, rows })}`)
}

const [role, task = ''] = process.argv.slice(2)
if (role === '--copy-store') await runCopyStore(task)
else if (role === '--copy-load') await runCopyLoad(task)
else if (role === '--file-load') await runFileLoad(task)
else {
  const plan = planOf(process.argv.slice(2))
  await runInScratch(plan.directory, (scratch) => measureAll(scratch, plan))
}
