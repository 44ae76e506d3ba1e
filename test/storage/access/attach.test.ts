/** What a storage node tells the leader about its security, and what it accepts from it. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { until } from '../../drivers/grpc/kit.ts'
import { World } from '../kit.ts'

describe('a storage node with a certificate', () => {
  let world: World
  let recorded: boolean[]

  beforeEach(async () => {
    world = await World.start()
    recorded = []
    const security = {
      crypto: nodeCrypto,
      audit: { recordsData: false, record: () => undefined },
      configured: 'permissive',
      mode: () => (recorded.at(-1) === true ? 'required' : 'permissive'),
      setRecorded: (required: boolean) => Promise.resolve(void recorded.push(required)),
      identity: () => undefined,
      expiresMs: () => 1234,
      masterKey: undefined,
    } as const
    world.env = { ...world.env, security }
  })

  afterEach(() => world.stop())

  it('reports its mode, and lets only an authenticated leader lower it', async () => {
    await world.readyNode()
    const tell = async (security: holdfast.v1.StorageSecurity.$Properties): Promise<void> => {
      world.meta.stream?.send({ term: world.meta.term, beat: { sequence: 1, security } })
      // The stream keeps its order, so the node has handled the reply when it answers this.
      await world.meta.order({ check: { disk: 1, ids: [1] } })
    }
    await tell({ required: true })
    await tell({ required: true })
    await tell({ required: false })
    expect(recorded).to.deep.equal([true])
    await until(() => world.meta.heartbeats().at(-1)?.securityMode === 'required', 'the new mode is reported')
    expect(world.meta.heartbeats()[0]).to.include({ securityMode: 'permissive', certificateExpiresMs: 1234 })
    await tell({ required: false, keys: [{ period: 1, key: new Uint8Array(32) }] })
    expect(recorded).to.deep.equal([true, false])
  })

  it('says on readiness that it is rejected, and becomes ready without a restart', async () => {
    world.meta.refusal = new StoreError('PERMISSION_DENIED', 'the certificate is for another node')
    const { node } = await world.node('s1')
    await until(() => node.notReady()?.includes('no trusted connection') === true, 'it is rejected')
    world.meta.refusal = undefined
    await until(() => node.ready(), 'it is ready')
    expect(world.fatals).to.deep.equal([])
  })
})
