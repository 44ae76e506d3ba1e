/** How a storage node executes the orders of a meta leader. */

import { expect } from 'chai'
import type { Env } from '../../../src/ports/env.ts'
import type { Disks } from '../../../src/storage/disks.ts'
import { type OrderReplies, Orders } from '../../../src/storage/heartbeat/orders.ts'
import { v1 } from '../../../src/wire/messages.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

describe('orders', () => {
  it('run as many small copies concurrently as a leader sends, without a listener leak warning', async () => {
    const warnings: string[] = []
    const heard = (warning: Error): void => void warnings.push(warning.name)
    process.on('warning', heard)
    let begun = 0
    const engine = {
      missing: () => {
        begun += 1
        return new Promise(() => undefined)
      },
    }
    const disks = { find: () => ({ engine, generation: 1, failed: false, deleting: new Set() }) } as unknown as Disks
    const clock = new ManualClock()
    const orders = new Orders({ clock, log: silentLog } as unknown as Env, disks, {} as OrderReplies)
    const sources = [{ disk: 2, node: 's2', addresses: ['s2:7000'] }]
    for (let order = 1; order <= 70; order++) {
      const copy = { disk: 1, chunk: order, length: 10, root: new Uint8Array(8), sources }
      orders.take(v1.MetaOrder.decode(v1.MetaOrder.encode({ order, copy }).finish()))
    }
    await turn()
    expect(begun, 'the last ones wait for a whole group').to.equal(64)
    clock.advance(20)
    orders.stop()
    process.off('warning', heard)
    expect(begun).to.equal(70)
    expect(warnings).to.deep.equal([])
  })

  it('distinguish quarantined chunks from missing ones', async () => {
    const engine = { missing: async () => [2, 3], quarantined: async (ids: number[]) => ids.filter((id) => id === 3) }
    const disks = { find: () => ({ engine, generation: 1, failed: false }) } as unknown as Disks
    const result = await new Promise<Parameters<OrderReplies['result']>[0]>((done) => {
      const env = { clock: new ManualClock(), log: silentLog } as unknown as Env
      const orders = new Orders(env, disks, { result: done } as unknown as OrderReplies)
      orders.take(v1.MetaOrder.decode(v1.MetaOrder.encode({ order: 1, check: { disk: 1, ids: [1, 2, 3] } }).finish()))
    })
    expect(result).to.deep.include({ ids: [2, 3], quarantined: [3] })
  })
})
