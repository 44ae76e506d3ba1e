/** Three servers with TLS, whose processes each run for 7 % of the time. */

import { setTimeout as sleep } from 'node:timers/promises'
import { childrenOf, isAlive, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { bucket, expectSteadyService, formCluster } from './kit.ts'

const cpuShare = 0.07

/** Stops and continues each process of the machines while `work` runs, including those that start meanwhile. */
async function starved(machines: readonly TestMachine[], periodMs: number, work: () => Promise<void>): Promise<void> {
  const over = new AbortController()
  const cycles = new Map<number, Promise<void>>()
  const cycle = async (pid: number): Promise<void> => {
    await sleep(Math.random() * periodMs)
    while (!over.signal.aborted) {
      process.kill(pid, 'SIGSTOP')
      await sleep((1 - cpuShare) * periodMs)
      process.kill(pid, 'SIGCONT')
      await sleep(cpuShare * periodMs)
    }
  }
  const scan = setInterval(() => {
    const servers = machines.flatMap(({ running }) => running?.pid ?? []).filter(isAlive)
    for (const pid of [...servers, ...servers.flatMap(childrenOf)]) {
      // A cycle fails when its process has ended.
      if (!cycles.has(pid))
        cycles.set(
          pid,
          cycle(pid).catch(() => undefined),
        )
    }
  }, 50)
  try {
    await work()
  } finally {
    clearInterval(scan)
    over.abort()
    await Promise.all(cycles.values())
  }
}

describe('starved servers', () => {
  const machine = testMachines()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map(machine)

  it('form a new cluster', () =>
    starved(all(), 200, async () => {
      await formCluster(all())
      await expectSteadyService(all(), 10_000)
    }))

  it('serve under one leader with stalls of a second', () =>
    starved(all(), 1000, async () => {
      // The first stalls may cause an election, which no request may notice.
      await Promise.all(all().map((one) => s3Load(one, bucket).stop()))
      await expectSteadyService(all(), 20_000)
    }))
})
