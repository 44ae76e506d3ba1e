/** Clients and nodes that use only gRPC (`HOLDFAST_LANE=off`). */

import { resolve } from 'node:path'
import { expect } from 'chai'
import { TestCluster } from '../support/cluster.ts'
import { spawnCli, until } from '../support/processes.ts'

describe('real processes: without the lane', () => {
  const env = { HOLDFAST_LANE: 'off' }
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 3, env })
  })
  after(() => cluster?.stop())

  it('a program runs large puts and gets concurrently, and exits after closing the store', async () => {
    const program = spawnCli([cluster.meta.join(',')], {
      cli: resolve('dist/test/support/clients/both-ways-program.js'),
      env,
    })
    try {
      await until('the program ends', () => program.child.exitCode !== null, 60_000)
    } finally {
      program.child.kill('SIGKILL')
    }
    const { code, stderr } = await program.ended
    expect(code, stderr).to.equal(0)
  })
})
