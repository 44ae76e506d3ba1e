/** S3 requests to three servers with TLS are linearizable, while the leader's machine freezes and while it dies. */

import { expect } from 'chai'
import { checkLinearizable } from '../../src/sim/check/linearizable.ts'
import { S3HistoryClients } from '../support/history/s3-clients.ts'
import { until } from '../support/processes.ts'
import { familyOf, signalIfAlive, type TestMachine, testMachines } from '../support/server/machines.ts'

/** Writes that each running machine must acknowledge in each phase. */
const writesEach = 20

describe('real processes: the history of S3 requests to three servers', () => {
  let clients: S3HistoryClients
  after(() => clients?.stop())
  const machine = testMachines()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map((name) => machine(name))

  async function untilWrites(machines: readonly TestMachine[]): Promise<void> {
    const goals = machines.map((one) => clients.writesOf(one) + writesEach)
    const isReached = (): boolean => machines.every((one, i) => clients.writesOf(one) >= goals[i]!)
    await until('writes go on', () => isReached() || clients.isStopped)
    if (clients.isStopped) await clients.stop()
  }

  /** The leader's machine, and then the others. */
  async function byRole(): Promise<[TestMachine, ...TestMachine[]]> {
    const { meta } = await machine('a').untilHealthy(3)
    const { address } = meta.find(({ role }) => role === 'leader')!
    const leader = all().find(({ host }) => address.startsWith(`${host}:`))!
    return [leader, ...all().filter((one) => one !== leader)]
  }

  before(async () => {
    await machine('a').start(['--init'], { HOLDFAST_BUCKETS: 'history' })
    for (const name of ['b', 'c']) await machine(name).start(machine('a').joinFlags())
  })

  it('is linearizable, with conditional puts, deletes and listings', async () => {
    const [frozen, ...awake] = await byRole()
    expect(frozen.file.s3!.endpoint).to.match(/^https:/)
    clients = new S3HistoryClients(all(), 'history', Number(process.env['HISTORY_SEED'] ?? 1))
    await untilWrites(all())

    // When it wakes, it still has requests, and its meta node believes that it leads.
    const processes = familyOf(frozen.running.pid)
    for (const pid of processes) signalIfAlive(pid, 'SIGSTOP')
    await untilWrites(awake).finally(() => processes.forEach((pid) => signalIfAlive(pid, 'SIGCONT')))
    await untilWrites(all())

    const [killed, ...alive] = await byRole()
    await killed.kill()
    await untilWrites(alive)
    await killed.start()
    await untilWrites(all())

    await clients.stop()
    const { violations, undecided } = checkLinearizable(clients.operations)
    expect([...violations, ...undecided].join('\n')).to.equal('')
    const outcomes = clients.operations.map(({ op, result }) => `${op.kind} ${result?.ok}`)
    expect(outcomes).to.include.members(['get true', 'put true', 'cas true', 'cas false'])
  })
})
