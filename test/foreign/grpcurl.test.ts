/** grpcurl against real nodes, with nothing but server reflection. */

import { expect } from 'chai'
import type { TestCluster } from '../support/cluster.ts'
import { runCommand, until } from '../support/processes.ts'
import { requires } from '../support/requires.ts'
import { sharedCluster } from '../support/shared-cluster.ts'

requires('grpcurl').describe('grpcurl', () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await sharedCluster()
    for (const { id } of cluster.nodes) await cluster.untilReady(id)
  })

  const grpcurl = (id: string, words: readonly string[], request: object = {}): ReturnType<typeof runCommand> => {
    const data = words[0]?.includes('/') === true ? ['-d', JSON.stringify(request)] : []
    return runCommand('grpcurl', ['-plaintext', ...data, cluster.node(id).address, ...words], 60_000)
  }

  async function ok(id: string, words: readonly string[], request?: object): Promise<string> {
    const { code, output } = await grpcurl(id, words, request)
    expect(code, output).to.equal(0)
    return output
  }

  for (const [id, service] of [
    ['m1', 'holdfast.v1.Meta'],
    ['s1', 'holdfast.v1.Storage'],
  ] as const) {
    it(`lists and describes ${service}, and checks its health`, async () => {
      expect((await ok(id, ['list'])).split('\n')).to.include.members([service, 'grpc.health.v1.Health'])
      expect(await ok(id, ['describe'])).to.include(`${service} is a service`)
      expect(await ok(id, ['describe', 'holdfast.v1.RepairStatus'])).to.include('map<string, uint64> queue')
      // A node rightly answers NOT_SERVING during an election, which a busy host can cause.
      await until(`${id} serves`, async () => {
        expect(JSON.parse(await ok(id, ['grpc.health.v1.Health/Check'], { service }))).to.deep.equal({
          status: 'SERVING',
        })
        const listed = JSON.parse(await ok(id, ['grpc.health.v1.Health/List'])) as { statuses: object }
        expect(listed.statuses).to.deep.include({ [service]: { status: 'SERVING' } })
        return true
      })
    })
  }

  it('calls a meta node', async () => {
    // grpcurl does not follow a change of the leader.
    const ask = (method: string, request?: object): Promise<string> =>
      until(`the leader answers ${method}`, async () =>
        ok(await cluster.leader(), [`holdfast.v1.Meta/${method}`], request),
      )
    await ask('CreateBucket', { name: 'photos', commit_id: 'a'.repeat(32) })
    expect(await ask('ListBuckets')).to.include('"photos"')
    expect(await ask('Status')).to.include('"s1"')
  })

  it('calls a storage node', async () => {
    const { output } = await grpcurl('s1', ['holdfast.v1.Storage/GetChunk'], { id: 12_345 })
    expect(output).to.include('Code: NotFound')
  })
})
