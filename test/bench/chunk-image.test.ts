/** The state that `repair-scale` begins with: made by one machine, measured with another. */

import { expect } from 'chai'
import { ChunkImage, ImageStore, noFiles } from '../../bench/repair/chunk-image.ts'
import { foundState, StandInNode } from '../../bench/repair/one-leader.ts'
import { createMachine } from '../../src/meta/state/machine.ts'

describe('bench: the image of a state', () => {
  it('has its nodes and chunks for the next machine that opens it', async () => {
    const chunks = 12
    const stores = { files: noFiles, kv: new ImageStore(new ChunkImage(chunks, 3, 3), async () => undefined) }
    const founded = createMachine(stores)
    await founded.open()
    const nodes = [1, 2, 3].map((number) => new StandInNode(number, `z${number}`, () => undefined))
    await foundState(founded, nodes, 0)
    await founded.close()
    const machine = createMachine(stores)
    await machine.open()
    expect((await machine.queries.nodes()).map(({ id }) => id)).to.deep.equal(['s1', 's2', 's3'])
    for (const { number } of nodes) expect(await machine.queries.diskChunks(number, 0, 100)).to.have.length(chunks)
    await machine.close()
  })
})
