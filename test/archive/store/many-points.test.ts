/** The cost of a missing pack in an archive with many points. */

import { expect } from 'chai'
import { openArchive } from '../../../src/archive/store/open.ts'
import { MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'
import { collected } from '../../support/peers/client.ts'
import { addPoint, batches, chunkOf, env, masterKey } from './kit.ts'

describe('an archive with many points', () => {
  it('finds a chunk in the newest point, and gives up on a lost one after few requests', async () => {
    const files = new MemoryArchiveFiles(() => 0)
    const archive = openArchive(env, { files, masterKeys: [masterKey] })
    const [other, resent, lost] = [chunkOf(1, 'other'), chunkOf(2, 'resent'), chunkOf(3, 'lost')]
    const points = []
    for (let at = 1; at <= 100; at++) points.push(await addPoint(archive, at, [at === 100 ? resent : other]))
    let requests = 0
    const get = files.get.bind(files)
    files.get = (name, range) => {
      requests++
      return get(name, range)
    }
    const reads = (await collected(archive.readChunks(points, batches([resent, lost])))).flat()
    expect(reads.map((read) => ('error' in read ? read.error.code : read.bytes.length))).to.eql([6, 'NOT_FOUND'])
    expect(requests).to.be.below(40)

    const restored = { ...points[0]!, image: { ...points[0]!.image, incarnation: 3 } }
    const all = points.with(0, restored).with(9, { ...(await addPoint(archive, 101, [lost])), sequence: 10 })
    expect((await collected(archive.readChunks(all, batches([lost])))).flat()[0]).to.have.property('bytes')
  })
})
