/** Capacity for a drain when the other nodes share a filesystem. */

import { expect } from 'chai'
import { DrainCapacity } from '../../../../src/meta/control/placement/drain-capacity.ts'
import type { Topology } from '../../../../src/meta/control/nodes/topology.ts'
import type { NodeView } from '../../../../src/meta/control/nodes/views.ts'

/** Bytes of ten chunks of 30 bytes that fit on nodes with 100 free bytes each, on these filesystems. */
function roomOn(filesystems: readonly string[]): number {
  const disks = new Map(
    filesystems.map((filesystem, number) => [number, { number, filesystem, record: { node: `s${number}` } }]),
  )
  const takers = filesystems.map((_, number) => ({ record: { disks: [number] } }))
  const room = new DrainCapacity(
    { disks, roomForMoves: () => 100 } as unknown as Topology,
    takers as unknown as NodeView[],
    [],
  )
  for (let i = 0; i < 10; i++) room.move(30, 1, [])
  return room.roomBytes
}

describe('drain capacity', () => {
  it('counts a shared filesystem once, and unknown filesystems as independent', () => {
    expect(roomOn(['a', 'a', 'a'])).to.equal(90)
    expect(roomOn(['a', 'a', 'b'])).to.equal(180)
    expect(roomOn(['', '', ''])).to.equal(270)
  })
})
