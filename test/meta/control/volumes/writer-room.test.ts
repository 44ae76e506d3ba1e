/** Which references to its layers the writer of a volume may ignore on full disks. */

import { expect } from 'chai'
import type { Inventory } from '../../../../src/core/volume/expiry.ts'
import { volumeKeys } from '../../../../src/core/volume/keys.ts'
import type { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { writerRoom } from '../../../../src/meta/control/volumes/writer-room.ts'

describe('the room of a volume writer', () => {
  it('ignores the references of expiring snapshots once a put needs them to yield (snapshot rule 5)', async () => {
    const keys = ['v/data/0/1-a', 'v/data/0/2-b', 'v/data/0/3-c']
    const held = { 'v@auto-2027-01-01T00:00:00Z': keys.slice(0, 1), 'v@auto-2027-01-01T01:00:00Z': keys.slice(0, 2) }
    const stored = Object.entries(held).flatMap(([name, own]) => own.map((key) => volumeKeys.moved(key, 'v', name)))
    const object = (_bucket: number, key: string): object | undefined => (stored.includes(key) ? {} : undefined)
    const context = { points: { object }, turn: () => Promise.resolve() } as unknown as LeaderContext
    const snapshots = Object.keys(held).map((name) => ({ name, volume: 'v', head: { state: 'ready' } }))
    const inventory = { snapshots, volumes: new Map() } as unknown as Inventory
    expect((await writerRoom(context, 1, inventory, keys, false)).yielding).to.deep.equal([0, 0, 0])
    expect((await writerRoom(context, 1, inventory, keys, true)).yielding).to.deep.equal([2, 1, 0])
  })
})
