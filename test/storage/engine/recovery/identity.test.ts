/** What happens when a disk cannot persist a new cluster incarnation. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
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
