/** `replication add` between two `holdfast server` clusters, on a connection that breaks (docs/RULES.md, rule 14). */

import { expect } from 'chai'
import { findConnection } from '../../src/main/find-cluster.ts'
import { firstReplies } from '../support/clients/lost-replies.ts'
import { runHoldfast } from '../support/command-line.ts'
import { until } from '../support/processes.ts'
import { lossyConnect } from '../support/server/lost-replies.ts'
import { testMachines } from '../support/server/machines.ts'

describe('real processes: a command whose replies are lost', () => {
  const machine = testMachines()

  it('adds one replication rule, which copies objects', async () => {
    const [near, far] = [machine('near'), machine('far')]
    await Promise.all(
      [near, far].map(async (site) => {
        await site.start(['--init', '--single'])
        await site.ok('mb photos')
      }),
    )
    const lost = new Set<string>()
    const connect = lossyConnect(() => firstReplies('the connection breaks', () => true, lost))
    const { meta, ca, credentials } = findConnection({ dir: far.dir }, {})
    const remote = ['--to', `${meta[0]}/photos`, '--remote-ca', ca!, '--remote-access-key', credentials!.accessKeyId]
    const { code, out, err } = await runHoldfast(['replication', 'add', 'photos', ...remote, '--dir', near.dir], {
      connect,
      promptSecret: async () => credentials!.secretAccessKey,
    })
    expect(code, err).to.equal(0)
    expect(out).to.match(/^added /)
    expect([...lost]).to.include.members(['changePairing', 'createJob'])
    await near.ok('put - photos/a', 'content')
    expect(await until('the object is copied', () => far.ok('cat photos/a'))).to.equal('content')
  })
})
