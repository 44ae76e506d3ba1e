/** A storage node with a valid certificate that lies about its disks and replicas. */

import { expect } from 'chai'
import { change } from '../../../src/meta/control/verify/replica-verifier.ts'
import { hex } from '../control/fake-node.ts'
import { ControlWorld } from '../control/world.ts'

describe('a stolen storage node', () => {
  it('cannot take the disk of a stopped node until an operator removes it there', async () => {
    const world = await ControlWorld.make(['a', 'a'], {}, 2)
    world.securityMode = 'required'
    const [owner, thief] = [world.node(1), world.node(2)]
    const chunk = await world.chunk(await world.lease(), 0, 1, [1])
    owner.kill()
    await world.until('the disk is fenced', async () => (await world.copiesOf(chunk)).length === 0)
    thief.kill()
    thief.diskId = owner.diskId
    thief.restart()
    await world.advance(1000)
    expect(thief.ended?.code).to.equal('PERMISSION_DENIED')
    expect(thief.ended?.message).to.include(`"holdfast node remove s1 --disk ${owner.disk}"`)
    expect((await world.machine.queries.node('s1'))?.disks).to.deep.equal([owner.disk])

    await world.control.directNode({ node: 's1', action: 'remove', disk: owner.disk, forMs: 0, force: true })
    thief.restart()
    await world.advance(1000)
    expect(thief.disk).to.equal(owner.disk)
    await world.stopWithoutErrors()
  })

  it('counts once when it claims a chunk on two disks, so that another node keeps a replica', async () => {
    const world = await ControlWorld.make(['a', 'a', 'a'], {}, 2)
    const thief = world.node(3)
    // The fullest disk usually loses a surplus replica.
    thief.usedBytes = 0
    thief.blankDiskId = hex(0xbad)
    thief.kill()
    thief.restart()
    await world.advance(2000)
    const chunk = await world.chunk(await world.lease(), 0, 2, [1, 2])
    thief.chunks.set(chunk, 'good')
    const disks = (await world.machine.queries.disks()).filter(({ record }) => record.node === thief.id)
    expect(disks).to.have.length(2)
    const changes = disks.map(({ number, record }) => change(chunk, number, record.generation, 'copied', ''))
    await world.propose({ kind: 'replicas', changes })
    await world.until('the surplus is trimmed', async () => (await world.copiesOf(chunk)).length === 2)
    expect((await world.copiesOf(chunk)).filter((node) => node === 's1' || node === 's2')).to.have.length(1)
    await world.stop()
  })
})
