/** What a cluster of slow `holdfast server` machines must do. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { ClusterStatus } from '../../../src/main/index.ts'
import { until } from '../../support/processes.ts'
import { s3Load, type TestMachine } from '../../support/server/machines.ts'

export const bucket = 'slow'

export async function statusOf(machine: TestMachine): Promise<ClusterStatus> {
  return JSON.parse(await machine.ok('status --json')) as ClusterStatus
}

export async function formCluster(
  [first, ...others]: readonly TestMachine[],
  flagsOf: (machine: TestMachine) => string[] = () => [],
): Promise<void> {
  await first!.start(['--init', ...flagsOf(first!)])
  await Promise.all(others.map((one) => one.start([...first!.joinFlags(), ...flagsOf(one)])))
  await first!.untilHealthy(1 + others.length)
  expect((await first!.s3('PUT', `/${bucket}`)).status).to.equal(200)
}

/** The log lines in which a process took another one for failed. */
function failuresOf({ dir }: TestMachine): string[] {
  const text = readdirSync(join(dir, 'logs')).map((name) => readFileSync(join(dir, 'logs', name), 'utf8'))
  const events =
    /"(elected leader|node suspected|node down|gateway is down|the s3 gateway is cut off|raft peer disconnected)"/
  return text.flatMap((one) => one.split('\n')).filter((line) => events.test(line))
}

/** Loads every gateway for this time. No request may fail, and no process may count as failed. */
export async function expectSteadyService(machines: readonly TestMachine[], forMs: number): Promise<void> {
  await until('the cluster is healthy', async () => (await statusOf(machines[0]!)).verdict === 'healthy')
  const before = machines.flatMap(failuresOf)
  const loads = machines.map((machine) => s3Load(machine, bucket))
  try {
    for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
      for (const machine of machines) {
        const { verdict, codes } = await statusOf(machine)
        expect(verdict, JSON.stringify(codes)).to.equal('healthy')
      }
    }
  } finally {
    await Promise.all(loads.map((load) => load.stop()))
  }
  expect(machines.flatMap(failuresOf)).to.eql(before)
}
