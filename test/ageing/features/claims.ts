/** Gives the judge of claims the real servers and commands, while the other features load, fill and restart them. */

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { errorTable, StoreError } from '../../../src/model/errors.ts'
import type { Claim } from '../../../src/sim/claims/claims.ts'
import { Judge } from '../../../src/sim/claims/judge.ts'
import { judgeResult } from '../../../src/sim/claims/result.ts'
import type { Repair, Testbed } from '../../../src/sim/claims/testbed.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { RepeatedExport } from '../repeated-export.ts'
import type { Context, Feature } from '../types.ts'

/** A lost machine must be repaired, and the exports load all metadata several times. Each gets one turn in this many. */
const costlyEvery = 12
const outageExits: readonly number[] = [errorTable.UNAVAILABLE.exit, errorTable.NO_QUORUM.exit, errorTable.TIMEOUT.exit]

export function claims({ cluster, tally, random }: Context): Feature {
  const dice = new Seeded(random.next())
  const exports = new RepeatedExport(cluster, join(cluster.root, 'claims'))
  let isLoaded = true
  let turn = 0

  async function revert(bucket: string, prefix: string, atMs: number): Promise<string | undefined> {
    const meta = cluster.machines.map(({ host, port }) => `${host}:${port}`).join()
    const command = `revert ${bucket}/${prefix} --at ${new Date(atMs).toISOString()} --yes --meta ${meta}`
    const { code, stderr } = await cluster.machines[0]!.cli(command)
    if (outageExits.includes(code ?? 0)) throw new StoreError('UNAVAILABLE', stderr)
    return code === 0 ? undefined : stderr
  }

  async function loseMachines(count: number): Promise<Repair> {
    const lost = dice.shuffle(cluster.running).slice(0, count)
    const forEach = (act: (machine: (typeof lost)[number]) => Promise<void>): Promise<void> =>
      cluster.outage(() => Promise.all(lost.map(act)).then(() => cluster.untilUp(false)))
    await forEach((machine) => cluster.stop(machine, 'kill'))
    return () => forEach((machine) => cluster.start(machine)).then(() => cluster.untilUp(true))
  }

  const testbed: Testbed = {
    store: cluster.store,
    get hasOtherWriters() {
      return isLoaded
    },
    delayMaxMs: 3000,
    nowMs: () => Date.now(),
    sleep: (delayMs) => delay(delayMs),
    revert,
    loseMachines,
    exportDisks: (names, source) => {
      const machine = dice.pick(cluster.running)
      return isLoaded ? exports.run(names, source, machine) : exports.runWithoutClients(names, source, machine)
    },
  }
  const judge = new Judge(testbed, {
    bucket: 'claims',
    objectBytes: 8000,
    isCoded: cluster.shape.stripes,
    random: dice,
    count: (one) => tally.count(one),
  })
  const { bucket, volume } = judge
  const needing = (needs: Claim['needs']): Claim[] => judge.claims.filter((claim) => claim.needs === needs)
  const [[ofExport], [ofMachine]] = [needing('exportDisks'), needing('loseMachines')] as [[Claim], [Claim]]
  const cheap = needing('revert')

  async function step(): Promise<void> {
    // They hold up the restarts, so they come late. Only an early restart is sure to need a Raft snapshot.
    const costly = { [costlyEvery - 4]: ofMachine, [costlyEvery - 1]: ofExport }[turn % costlyEvery]
    const claim = costly ?? cheap[turn % cheap.length]!
    turn++
    const test = async (): Promise<void> => {
      await cluster.attempt(`test the claim about ${claim.loss}`, async () => {
        await bucket.work(3)
        await judge.test(claim)
        tally.count('claims tested')
      })
    }
    // A revert also runs during a restart. The others need a status that knows of every fault.
    await (costly === undefined ? test() : cluster.faults.run(test))
  }

  return {
    required: {
      'claims tested': [2, 0.5],
      ...(cluster.machines.length > 1 && { 'tests of lost machines': [0, 0.03] }),
    },
    prepare: async () => {
      await bucket.create()
      await volume.create()
      await exports.keepJournals()
    },
    loops: [{ pauseMs: 3000, step }],
    finish: async () => {
      isLoaded = false
      await bucket.work(3)
      await judge.test(cheap.find(({ loss }) => loss === 'removed volumes')!)
      await judge.test(ofExport)
    },
    check: async (store) => {
      const difference = async (): Promise<string | undefined> =>
        bucket.compare(await bucket.read(store)) ?? volume.compare(await volume.read(store))
      await judgeResult({ command: 'the load or the restore', failure: undefined, difference })
    },
  }
}
