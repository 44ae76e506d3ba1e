/** Failing tasks and broken assertions on three real servers. */

import { expect } from 'chai'
import type { BackgroundTask } from '../../../src/main/index.ts'
import { until, spawnCli } from '../../support/processes.ts'
import { setTaskFaults, untilFinding } from '../../support/server/findings.ts'
import { childrenOf, expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('three servers: background tasks', () => {
  const machine = testMachines()
  const all = (): TestMachine[] => ['alpha', 'beta', 'gamma'].map(machine)
  const faultsOf = ({ name }: TestMachine): string => machine.path(`${name}.faults`)
  const untilTasks = (what: string, check: (tasks: BackgroundTask[]) => unknown): Promise<unknown> =>
    machine('alpha').withStore((store) => until(what, async () => check(await store.admin.tasks())))

  before(async () => {
    for (const one of all()) {
      await one.start(
        one.name === 'alpha' ? ['--init'] : machine('alpha').joinFlags(),
        setTaskFaults(faultsOf(one), {}),
      )
    }
    await machine('alpha').untilHealthy(3)
    await machine('alpha').ok('mb photos')
  })

  it('reports a failure in each process of a follower', async () => {
    const gamma = machine('gamma')
    setTaskFaults(faultsOf(gamma), { 'reload the certificates': 'error' })
    await untilTasks('four processes fail', (tasks) =>
      expect(
        tasks.filter(({ state }) => state === 'failing').map((one) => `${one.machine} ${one.kind}`),
      ).to.have.members(['meta', 'storage', 'gateway', 'server'].map((kind) => `gamma ${kind}`)),
    )
    expect(await untilFinding(gamma, 'TASK_FAILING')).to.contain('machine gamma')
    setTaskFaults(faultsOf(gamma), {})
    await gamma.untilHealthy(3)
  })

  it('lists the tasks of an NBD gateway and a replicator', async () => {
    const dir = ['--dir', machine('alpha').dir]
    const services = [spawnCli(['nbd', '--socket', machine.path('nbd'), ...dir]), spawnCli(['replicator', ...dir])]
    try {
      await untilTasks('both report', (tasks) =>
        expect(tasks.map(({ kind }) => kind)).to.include.members(['nbd', 'replicator']),
      )
    } finally {
      for (const { child } of services) child.kill('SIGTERM')
      await Promise.all(services.map(({ ended }) => ended))
    }
  })

  it('keeps serving when an assertion breaks on every leader, and recovers by the advice (task rule 4)', async () => {
    const alpha = machine('alpha')
    const pids = (): number[][] => all().map(({ running }) => childrenOf(running.pid))
    const before = pids()
    const name = 'count the failures that the cluster survives'
    const load = s3Load(alpha, 'photos')
    for (const one of all()) setTaskFaults(faultsOf(one), { [name]: 'assertion' })
    await untilTasks('the leader has stopped the task', (tasks) =>
      tasks.some((one) => one.name === name && one.state === 'stopped' && one.reportAgeMs === 0),
    )
    expect(await untilFinding(alpha, 'TASK_STOPPED')).to.contain('injected fault')
    const keys = await load.stop()
    expect(pids()).to.eql(before)
    for (const one of all()) setTaskFaults(faultsOf(one), {})
    for (const one of all()) {
      await until('maintenance begins', () => one.ok(`machine maintain ${one.name}`))
      await one.stop()
      await one.start()
      await one.ok(`machine activate ${one.name}`)
    }
    await alpha.untilHealthy(3)
    await expectStored(alpha, 'photos', keys)
  })
})
