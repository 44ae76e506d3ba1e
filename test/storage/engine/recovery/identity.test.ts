/** A disk's identity that is damaged or cannot be written. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import { readIdentity } from '../../../../src/storage/engine/recovery/identity-file.ts'
import { content, DiskWorld, get, put, testHasher } from '../../../support/disk/world.ts'
import { codeOf } from '../../../support/outcomes.ts'

const cluster = 'a'.repeat(32)

describe('the identity of a disk', () => {
  it('is not created in the directory of a meta node', async () => {
    const world = new DiskWorld()
    world.files.contents.set('raft-identity', new Uint8Array(1))
    expect(await codeOf(world.open())).to.equal('WRONG_CLUSTER')
    expect([...world.files.contents.keys()]).to.deep.equal(['raft-identity'])
  })

  it('cannot be written on a full filesystem after a metadata recovery: the disk only serves reads until reopened', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    await disk.adopt(cluster, 'n1')
    await put(disk, 1, content(1, 40_000))
    const { files } = world
    const write = files.write.bind(files)
    files.write = () => Promise.reject(new StoreError('NO_SPACE', 'ENOSPC: no space left on device'))
    await disk.adopt(cluster, 'n1', 5)
    expect(disk.status()).to.include({ state: 'read-only' })
    expect(disk.status().reason).to.match(/writing its identity: ENOSPC/)
    expect(await get(disk, 1)).to.deep.equal(content(1, 40_000))
    expect(await codeOf(disk.delete([1]))).to.equal('DISK_FAILED')
    files.write = write
    await disk.close()
    const again = await world.open()
    await again.adopt(cluster, 'n1', 5)
    expect([again.status().state, again.clusterIncarnation]).to.deep.equal(['ok', 5])
    expect(await get(again, 1)).to.deep.equal(content(1, 40_000))
    await again.close()
  })

  it('is read from its copy after any flipped bit', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    await disk.adopt(cluster, 'n1', 3, 5)
    await disk.close()
    const read = () => readIdentity(world.files, '/disk', testHasher.sumInto.bind(testHasher))
    const [identity, bytes] = [await read(), world.files.contents.get('identity')!]
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      world.files.contents.set('identity', bytes.with(bit >> 3, bytes[bit >> 3]! ^ (1 << (bit & 7))))
      expect(await read(), `bit ${bit}`).to.deep.equal(identity)
    }
  })

  it('is written again while the disk runs, but not into an empty mount point', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    await disk.adopt(cluster, 'n1')
    const { contents } = world.files
    contents.delete('identity')
    await world.until(() => contents.has('identity'))
    expect(disk.status().state).to.equal('ok')
    contents.clear()
    await disk.adopt(cluster, 'n1', 1, 5)
    expect(contents.size).to.equal(0)
    await disk.close()
  })

  it('cannot be written for another reason: the disk fails', async () => {
    const world = new DiskWorld()
    const disk = await world.open()
    await disk.adopt(cluster, 'n1')
    world.files.write = () => Promise.reject(new StoreError('IO', 'EIO: i/o error'))
    expect(await codeOf(disk.adopt(cluster, 'n1', 5))).to.equal('DISK_FAILED')
    expect(disk.status()).to.include({ state: 'failed' })
    await disk.close()
  })
})
