/** The table of storage nodes. */

import { expect } from 'chai'
import { showNodes } from '../../../src/cli/admin/nodes.ts'
import type { StatusDisk, StatusNode } from '../../../src/sdk/api/admin-types.ts'

const gib = 2 ** 30

function disk(number: number, more: Partial<StatusDisk>): StatusDisk {
  const room = { capacityBytes: 90 * gib, usedBytes: 20 * gib, freeForNewBytes: 60 * gib }
  return {
    id: '',
    number,
    state: 'ok',
    reason: '',
    ...room,
    storedBytes: 3 * gib,
    filesystem: '',
    sharedWith: 0,
    path: '',
    serial: '',
    smart: 'unknown',
    smartReason: '',
    draining: false,
    syncMs: 1,
    readMs: 1,
    chunks: 12,
    heard: true,
    reconciled: true,
    ...more,
  }
}

const up: Omit<StatusNode, 'disks'> = {
  id: 's1',
  address: '127.0.0.1:7403',
  machine: '',
  zone: 'z1',
  health: 'up',
  mode: 'active',
  silentMs: 0,
  reason: '',
  addressProblem: '',
  faults: [],
}

describe('node ls', () => {
  it('shows stored data apart from filesystem use, and counts a shared filesystem once', () => {
    const shared = { filesystem: 'a', sharedWith: 1 }
    const disks = [disk(1, shared), disk(2, shared), disk(3, { filesystem: 'b' })]
    const [head, row] = showNodes([{ ...up, disks }]).split('\n')
    expect(head).to.match(/STORED +FILESYSTEM USED/)
    expect(row).to.match(/ 9.0 GiB +40 GiB of 180 GiB +shared filesystem$/)
  })

  it('shows unknown usage for a node that has not reported to the leader', () => {
    const unheard = disk(5, { heard: false, chunks: 0, freeForNewBytes: 0 })
    const shown = showNodes([{ ...up, health: 'down', disks: [unheard] }])
    expect(shown.split('\n')[1]).to.match(/ - +unknown of 90 GiB$/)
    expect(showNodes([{ ...up, mode: 'draining', disks: [unheard] }])).to.not.include('drained')
  })

  it('leaves a replaced disk out of the capacity and chunk totals', () => {
    const old = disk(3, { state: 'failed', reason: 'its node runs without it', chunks: 66, reconciled: false })
    const node: StatusNode = { ...up, disks: [old, disk(5, {})] }
    expect(showNodes([node]).split('\n')[1]).to.match(/ 12 +3.0 GiB +20 GiB of 90 GiB +disk 3 failed$/)
    const draining = showNodes([{ ...node, mode: 'draining', disks: [old, disk(5, { chunks: 0 })] }])
    expect(draining, 'what only the old disk has may be needed').to.not.include('drained')
  })
})
