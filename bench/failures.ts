/**
 * What failures cost on real processes: the write gap after a leader is killed, the time to re-replicate a killed
 * storage node, and the effect on clients.
 *
 * Usage: npm run bench -- failures [--part leader,recovery,small,repair,writes,reads] [--gib 3] [--objects 20000]
 * [--runs 5] [--rounds 1] [--with ceph,moosefs,moosefs-default]
 * See repair/repair-cost.ts for `recovery`, `small` and `repair`, and repair/storage-loss.ts for `writes` and `reads`.
 * Peers run only `recovery`, alternating with Holdfast for `--rounds` rounds.
 * The gap is the longest time between two acknowledged small puts around the kill, as a client sees it.
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { connect, type Store } from '../src/main/index.ts'
import { circumstances, median, nowMs, pause, rounded, say, writeResults } from './lib/figures.ts'
import { MachineWatch } from './repair/machine-watch.ts'
import { alone, runInScratch, startCluster } from './lib/processes.ts'
import { clientsDuringRepair, repairSteps, smallRepairSteps } from './repair/repair-cost.ts'
import { readsWithout, writesWithout } from './repair/storage-loss.ts'
import { wordsOf } from './lib/words.ts'
import { cephRepair, cephVersion } from './peers/ceph.ts'
import { moosefsRepair, moosefsVersion } from './peers/moosefs.ts'
import type { PeerRepair } from './peers/repair.ts'

const partsKnown = ['leader', 'recovery', 'small', 'repair', 'writes', 'reads']

async function leaderGap(store: Store, pidOf: (id: string) => number): Promise<number> {
  const acknowledged: number[] = []
  let running = true
  const writer = (async () => {
    for (let i = 0; running; i++) {
      await store.put('bench', `gap-${i % 100}`, randomBytes(1024))
      acknowledged.push(nowMs())
    }
  })()
  await pause(500)
  const status = await store.admin.status()
  const leader = status.meta.find((node) => node.role === 'leader')
  if (leader === undefined) throw new Error('no leader')
  process.kill(pidOf(leader.id), 'SIGKILL')
  const killed = nowMs()
  while ((acknowledged.at(-1) ?? 0) < killed + 1000) await pause(20)
  running = false
  await writer
  let gap = 0
  for (let i = 1; i < acknowledged.length; i++) {
    gap = Math.max(gap, (acknowledged[i] as number) - (acknowledged[i - 1] as number))
  }
  return gap
}

async function leaderGaps(scratch: string, runs: number): Promise<number[]> {
  const gaps: number[] = []
  for (let run = 0; run < runs; run++) {
    const cluster = await startCluster(join(scratch, `gap-${run}`), ['--port', '17600'])
    const store = await connect({ meta: cluster.file.meta.map((node) => node.address) })
    await store.buckets.create('bench')
    gaps.push(await leaderGap(store, (id) => cluster.file.meta.find((node) => node.id === id)?.pid as number))
    await store.close()
    await cluster.stop()
  }
  return gaps.map(Math.round)
}

/** Each kind of loss with each write concern: the longest times without a completed write. */
async function writeGaps(scratch: string, runs: number) {
  const out = []
  for (const loss of ['SIGKILL', 'SIGSTOP'] as const) {
    for (const write of ['quorum', 'all'] as const) {
      const each: number[] = []
      for (let run = 0; run < runs; run++) {
        each.push(await writesWithout(join(scratch, `${loss}-${write}-${run}`), loss, write))
      }
      out.push({ loss, write, medianMs: median(each), eachMs: each })
    }
  }
  return out
}

/** The same loss in other stores, on this machine and one after another. */
async function peerRecoveries(scratch: string, gib: number, peers: ReadonlySet<string>): Promise<PeerRepair[]> {
  const out: PeerRepair[] = []
  const measure = async (name: string, isThere: boolean, repair: typeof cephRepair): Promise<void> => {
    if (!peers.has(name)) return
    if (!isThere) {
      say(`${name} is not installed: left out`)
      return
    }
    const found = await alone(join(scratch, name), (directory) => repair(directory, gib))
    say(`repair without clients: ${JSON.stringify(found)}`)
    out.push(found)
  }
  await measure('ceph', cephVersion() !== undefined, cephRepair)
  for (const store of ['moosefs', 'moosefs-default'] as const) {
    await measure(store, moosefsVersion() !== undefined, (directory) => moosefsRepair(directory, gib, store))
  }
  return out
}

/** Alternates Holdfast and the peers. Rates include detection time. `ofBestPeer` compares the medians. */
async function recoveries(scratch: string, gib: number, rounds: number, peers: ReadonlySet<string>) {
  const machine = new MachineWatch()
  const own = []
  const others: PeerRepair[] = []
  for (let round = 0; round < rounds; round++) {
    own.push(await alone(join(scratch, 'recovery'), (directory) => repairSteps(directory, gib)))
    others.push(...(await peerRecoveries(scratch, gib, peers)))
  }
  const rateOf = (runs: readonly { megabytesPerSecond: number }[]): number =>
    median(runs.map((run) => run.megabytesPerSecond))
  const names = [...new Set(others.map(({ store }) => store))]
  const rates = names.map((name) => rateOf(others.filter(({ store }) => store === name)))
  const ofBestPeer = rates.length === 0 ? undefined : rounded(rateOf(own) / Math.max(...rates), 2)
  const theirs = names.map((name, i) => `, ${name} ${rates[i]}`).join('')
  say(`repair, medians of ${rounds}: holdfast ${rateOf(own)} MB/s${theirs}`)
  machine.stop()
  const costs = [...own.map((run) => ({ store: 'holdfast', ...run })), ...others].map((run) => {
    const { cpuSeconds, ...parts } = machine.between(run.wholeMs - run.copyMs - run.detectionMs, run.wholeMs)
    const cpuSecondsPerGigabyte = rounded(cpuSeconds / run.gigabytes, 1)
    return { store: run.store, megabytesPerSecond: run.megabytesPerSecond, cpuSecondsPerGigabyte, ...parts }
  })
  for (const cost of costs) say(`the machine during that repair: ${JSON.stringify(cost)}`)
  return { recovery: own, peers: others, ofBestPeer, costs }
}

async function main(): Promise<never> {
  const { values } = parseArgs({
    options: {
      part: { type: 'string', default: partsKnown.join(',') },
      objects: { type: 'string', default: '20000' },
      gib: { type: 'string', default: '3' },
      runs: { type: 'string', default: '5' },
      rounds: { type: 'string', default: '1' },
      with: { type: 'string', default: '' },
    },
  })
  const parts = wordsOf('--part', values.part, partsKnown)
  const peers = wordsOf('--with', values.with, ['ceph', 'moosefs', 'moosefs-default'])
  const runs = Number(values.runs)
  return runInScratch(tmpdir(), async (scratch) => {
    const result: Record<string, unknown> = {}
    if (parts.has('leader')) result['leaderGapMs'] = await leaderGaps(scratch, runs)
    if (parts.has('recovery')) {
      Object.assign(result, await recoveries(scratch, Number(values.gib), Number(values.rounds), peers))
    }
    if (parts.has('small')) result['small'] = await smallRepairSteps(join(scratch, 'small'), Number(values.objects))
    if (parts.has('repair')) result['repair'] = await clientsDuringRepair(join(scratch, 'repair'), Number(values.gib))
    if (parts.has('writes')) result['writesWithoutNode'] = await writeGaps(scratch, runs)
    if (parts.has('reads')) result['readsWithoutNode'] = await readsWithout(join(scratch, 'reads'))
    process.stdout.write(`${JSON.stringify(result, null, 2)}\n`)
    writeResults('failures', { ...circumstances(), ...result })
  })
}

await main()
