/** What `doctor` says about the room for repair after the loss of a disk. */

import { expect } from 'chai'
import { showRepairRoom } from '../../../src/cli/admin/space.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'

const gib = 2 ** 30

/** `machines`: the sizes of each machine's disks in GiB. All disks are equally full. */
function said(machines: readonly (readonly number[])[], fullness: number, scheme?: string): string {
  let number = 0
  const nodes = machines.map((sizes, at) => {
    const disks = sizes.map((size) => {
      const space = { storedBytes: fullness * size * gib, freeForNewBytes: (1 - fullness) * size * gib, sharedWith: 0 }
      return { number: ++number, path: `/d${number}`, serial: '', heard: true, state: 'ok', draining: false, ...space }
    })
    return { id: `s${at}`, machine: `m${at}`, zone: 'z', mode: 'active', disks }
  })
  const liveBytes = fullness * gib * machines.flat().reduce((sum, size) => sum + size)
  const usable = { replicas: 3, ...(scheme && { erasure: { scheme, buckets: ['photos'] } }) }
  return showRepairRoom({ nodes, space: { liveBytes, usable } } as unknown as ClusterStatus).join()
}

const times = (count: number, disks: number[]): number[][] => Array.from({ length: count }, () => disks)

describe('the room for repair', () => {
  it('is that of the same machine if each of three holds a replica', () => {
    expect(said(times(3, [100, 100]), 0.49)).to.include('has room')
    expect(said(times(3, [100, 100]), 0.75)).to.include('lacks about 150 GiB for the loss of disk 1 (m0:/d1)')
  })

  it('is that of all other machines if there are more', () => {
    expect(said(times(4, [100]), 0.74)).to.include('has room')
    expect(said(times(4, [100]), 0.8)).to.include('lacks about 20 GiB')
  })

  it('is judged by the largest loss', () => {
    expect(
      said(
        [
          [100, 100],
          [20, 180],
          [100, 100],
        ],
        0.25,
      ),
    ).to.include('disk 4 ')
  })

  it('needs a spare disk', () => {
    expect(said(times(3, [100]), 0)).to.include('has no spare disk')
    expect(said(times(3, [100, 100]), 0.1, '4+2')).to.include('has no spare disk')
    expect(said(times(3, [100, 100, 100]), 0.6, '4+2')).to.include('has room')
    expect(said(times(3, [100, 100, 100]), 0.7, '4+2')).to.include('lacks about 30 GiB')
  })
})
