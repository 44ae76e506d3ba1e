/** `holdfast machine` on real processes of `holdfast server`. server-losses.test.ts replaces a dead machine. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Machine } from '../../../src/main/index.ts'
import { until } from '../../support/processes.ts'
import { expectStored, s3Load, testMachines } from '../../support/server/machines.ts'

describe('long: the machines of a cluster of servers', function () {
  this.timeout(240_000)
  const machine = testMachines()

  /** Waits for a healthy cluster with these members, as `name:id`. */
  async function untilMembers(...members: readonly string[]): Promise<void> {
    await machine('b').withStore((store) =>
      until(`the members are ${members.join()}`, async () => {
        const { machines } = await store.admin.machines.list({ timeoutMs: 3000 })
        const { verdict, codes } = await store.admin.status({ timeoutMs: 3000 })
        const voters = machines.flatMap(({ name, members: own }) =>
          own.flatMap(({ id, state }) => (state === 'leader' || state === 'follower' ? `${name}:${id}` : [])),
        )
        expect({ voters, verdict }, JSON.stringify(codes)).to.deep.equal({ voters: members, verdict: 'healthy' })
        return true
      }),
    )
  }

  before(async () => {
    await machine('a').start(['--init'])
    await machine('a').ok('mb photos')
    for (const name of 'bc') await machine(name).start(machine('a').joinFlags())
    await untilMembers('a:a', 'b:b', 'c:c')
  })

  it('remove the running first one without a failed request, and its server stops (server rule 9)', async () => {
    const [a, b, d] = [machine('a'), machine('b'), machine('d')]
    await d.start(a.joinFlags())
    await b.ok('meta transfer a')
    const load = s3Load(b, 'photos')
    await b.ok('machine remove a')
    const keys = await load.stop()
    const { stderr } = await a.running.ended
    expect(stderr).to.include('machine a was removed')
    expect(existsSync(join(a.dir, 'meta'))).to.equal(false)
    await untilMembers('b:b', 'c:c', 'd:d')
    const listed = JSON.parse(await b.ok('machine ls --json')) as Machine[]
    expect(listed.map(({ name, state }) => `${name} ${state}`)).to.deep.equal(['b up', 'c up', 'd up'])
    await expectStored(d, 'photos', keys)
  })

  it('stop one in maintenance without a failed request', async () => {
    const [b, d] = [machine('b'), machine('d')]
    await b.ok('meta transfer d')
    const load = s3Load(b, 'photos')
    expect(await b.ok('machine maintain d --for 2h')).to.include('is now the leader')
    await d.stop()
    await d.start()
    await b.ok('machine activate d')
    await load.stop()
    await untilMembers('b:b', 'c:c', 'd:d')
  })

  it('aim for five members, and for three again', async () => {
    const b = machine('b')
    expect(await b.ok('machine members 5')).to.include('has 3 meta members and aims for 5: join 2 more server machines')
    expect(await b.ok('machine members 3')).to.match(/aims for 3$/m)
  })
})
