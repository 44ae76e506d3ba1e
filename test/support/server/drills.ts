/** Live drills on machines of `holdfast server`. */

import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import type { ClusterStatus } from '../../../src/main/index.ts'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

/** A test machine is too busy to judge speed. Errors and lost data still fail the drill. */
export const quickDrill =
  '--live --yes --warm 200ms --measure 1s --recovery-timeout 1s --response-time 999999 --throughput 100 --cpu 999999'

/** Waits until the cluster would allow a drill. */
export function untilDrillable(machine: TestMachine): Promise<ClusterStatus> {
  return machine.withStore(({ admin }) =>
    until('the cluster allows a drill', async () => {
      const status = await admin.status()
      expect(status.incidents.filter(({ open }) => open)).to.eql([])
      await admin.drills.check({ storage: [machine.name], meta: [machine.name] })
      return status
    }),
  )
}

/** Runs a drill that must pass and be recorded. */
export async function passDrill(machine: TestMachine, scenario: string, seed = 0): Promise<DrillReport> {
  await untilDrillable(machine)
  const { code, stdout, stderr } = await machine.cli(`drill ${scenario} ${quickDrill} --seed ${seed} --json`)
  expect(code, stderr + stdout.slice(0, 1000)).to.equal(0)
  const report = JSON.parse(stdout) as DrillReport
  expect(report.verified.objects).to.be.at.least(48)
  expect(report.load.errors, stderr).to.eql([])
  expect(await machine.ok('drill status')).to.match(new RegExp(`^running +none\nlast +${scenario}, .*: passed\n$`))
  expect(await machine.ok('ls')).not.to.include('holdfast-drill-')
  return report
}
