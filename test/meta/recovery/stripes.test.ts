/** Stripes in a backup, and after a recovery whose metadata is older than the disks. */

import { expect } from 'chai'
import { CodedWorld } from '../control/gc/coded-world.ts'

describe('recovering metadata with stripes', () => {
  let coded: CodedWorld

  afterEach(() => coded.world.stopWithoutErrors())

  /** `meanwhile` changes the disks in a way that the recovered metadata does not know. */
  const recover = async (meanwhile: () => void): Promise<void> => {
    const { world } = coded
    world.resign()
    meanwhile()
    world.incarnation = 3
    await world.propose({ kind: 'recovered', incarnation: 3 })
    world.back()
    coded.forgetOrders()
    for (const node of world.nodes) node.attach()
  }

  it('makes three replicas again of data that was sealed later, and keeps the parity while deletes are held', async () => {
    coded = await CodedWorld.make('abcabc')
    const { world } = coded
    const data = await world.put({ cat: [1, 2, 3, 4].map((node) => [node, node + 1, node + 2]) }, undefined, 3)
    const parity = await world.lease()
    await world.propose({ kind: 'expireLease', id: parity })
    await recover(() => {
      for (const [i, id] of data.entries()) for (const node of [i + 2, i + 3]) world.node(node).chunks.delete(id)
      world.node(5).chunks.set(parity, 'good')
    })
    await world.until('replicated', () => data.every((id) => coded.holders(id).length === 3))
    expect(coded.holders(parity)).to.deep.equal(['s5'])
  })

  it('adopts a member that moved later, rebuilds one that is gone, and deletes nothing', async () => {
    coded = await CodedWorld.make('abcabca')
    const { world } = coded
    const members = await coded.settled()
    const [first = 0, second = 0] = members
    await world.propose({ kind: 'pauseRepair', forMs: 600_000, all: true })
    await recover(() => {
      world.node(1).chunks.delete(first)
      world.node(7).chunks.set(first, 'good')
      world.node(2).chunks.delete(second)
    })
    await world.until('adopted', async () => (await world.copiesOf(first)).join() === 's7')
    await world.propose({ kind: 'resumeRepair' })
    await world.until('whole', async () => {
      const copies = await Promise.all(members.map((id) => world.copiesOf(id)))
      return copies.every((nodes, i) => nodes.some((node) => coded.holders(members[i] ?? 0).includes(node)))
    })
    expect(coded.orders('delete')).to.deep.equal([])
    expect((await world.control.status()).chunks).to.include({ lost: 0 })
  })
})
