/** The leader's requests to a machine run at most once, through lost replies, restarts and elections. */

import { randomBytes } from 'node:crypto'
import { setImmediate as turn } from 'node:timers/promises'
import { expect } from 'chai'
import { MachineRequests } from '../../../src/meta/enrollment/requests.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { RequestRunner } from '../../../src/server/requests/runner.ts'
import { v1 } from '../../../src/wire/messages.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

describe('requests to a machine', () => {
  let clock: ManualClock
  let leader: MachineRequests
  let runner: RequestRunner
  let runs: number

  const ask = (machine = 'a', action: 'ping' | 'drillState' = 'ping'): Promise<string> =>
    leader.ask(machine, action, null).then(
      () => 'done',
      (error: StoreError) => `${error.code} ${error.outcome}`,
    )

  function start(ping = async (): Promise<null> => null): void {
    const counted = (): Promise<null> => {
      runs++
      return ping()
    }
    runner = new RequestRunner({ ping: counted }, () => undefined)
  }

  async function checkIn({ instance = 'first', isLost = false, isOld = false } = {}): Promise<void> {
    const sent = runner.progress()
    const request = v1.CheckInRequest.decode(
      v1.CheckInRequest.encode({ instance, ...(!isOld && { requests: sent }) }).finish(),
    )
    leader.receive('a', request)
    const reply = v1.CheckInReply.decode(v1.CheckInReply.encode({ requests: leader.offer('a', request) }).finish())
    if (!isLost) runner.answered(sent, reply.requests)
    await turn()
  }

  beforeEach(() => {
    clock = new ManualClock()
    leader = new MachineRequests({
      env: { clock, entropy: { bytes: randomBytes, unit: () => 0 } },
      machineNames: () => ['a', 'b'],
      wake: () => undefined,
    })
    runs = 0
    start()
  })

  it('runs a request once although replies are lost', async () => {
    const asked = ask()
    for (const isLost of [true, false, true, false]) await checkIn({ isLost })
    expect([await asked, runs, runner.progress()]).to.eql(['done', 1, { runningIds: [], results: [] }])
  })

  it("returns the handler's error, and refuses an unknown machine, action or release", async () => {
    start(() => Promise.reject(new StoreError('LOCKED', 'in use')))
    const asked = [ask(), ask('c'), ask('a', 'drillState')]
    await checkIn()
    await checkIn()
    asked.push(ask())
    await checkIn({ isOld: true })
    expect(await Promise.all(asked)).to.eql(
      ['LOCKED', 'NOT_FOUND', 'CONDITION_FAILED', 'CONDITION_FAILED'].map((code) => `${code} definite`),
    )
  })

  it('does not repeat a request after a restart or an election', async () => {
    const asked = ask()
    await checkIn()
    start()
    await checkIn({ instance: 'second' })
    const unsent = ask()
    leader.stepDown()
    await checkIn({ instance: 'second' })
    expect([await asked, await unsent, runs]).to.eql(['UNAVAILABLE unknown', 'UNAVAILABLE definite', 1])
  })

  it('bounds the number and the duration of requests', async () => {
    start(() => new Promise(() => undefined))
    const asked = [...Array.from({ length: 9 }, () => ask()), ask('b')]
    await checkIn()
    await checkIn()
    clock.advance(20_000)
    expect((await Promise.all(asked)).slice(7)).to.eql([
      'TIMEOUT unknown',
      'OVERLOADED definite',
      'CONDITION_FAILED definite',
    ])
    expect(runs).to.equal(8)
  })
})
