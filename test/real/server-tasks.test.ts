/** A background task that keeps failing, on a real server. */

import { expect } from 'chai'
import type { BackgroundTask } from '../../src/main/index.ts'
import { setTaskFaults, untilFinding } from '../support/server/findings.ts'
import { testMachines } from '../support/server/machines.ts'

describe('holdfast server: background tasks', () => {
  const machine = testMachines()

  it('shows failing garbage collection in status, doctor, tasks and the metrics', async () => {
    const alpha = machine('alpha')
    await alpha.start(['--init', '--single'], setTaskFaults(machine.path('faults'), { 'reclaim garbage': 'error' }))
    expect(await untilFinding(alpha, 'TASK_FAILING')).to.match(/"reclaim garbage" .* machine alpha .*injected fault/)
    const doctor = await alpha.cli('doctor')
    expect(doctor.stdout).to.contain('degraded')
    expect(doctor.stdout).to.contain('TASK_FAILING').and.to.contain('holdfast tasks')
    expect(await alpha.ok('tasks --problems')).to.match(/reclaim garbage +failing +- +\d+ s ago: injected fault/)
    const { tasks } = JSON.parse(await alpha.ok('tasks --json')) as { tasks: BackgroundTask[] }
    const working = tasks.filter(({ lastSuccessAgeMs }) => lastSuccessAgeMs !== null)
    expect([...new Set(working.map((one) => `${one.machine} ${one.kind}`))]).to.have.members(
      ['meta', 'storage', 'gateway', 'server'].map((kind) => `alpha ${kind}`),
    )
    const metrics = await (await fetch(`http://${alpha.host}:${alpha.port + 1000}/metrics`)).text()
    expect(metrics).to.contain('holdfast_tasks_needing_attention{state="failing"} 1')
    expect(metrics).to.contain('holdfast_task_unhealthy{task="reclaim garbage"} 1')
    setTaskFaults(machine.path('faults'), {})
    await alpha.untilHealthy(1)
  })
})
