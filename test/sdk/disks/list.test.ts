/** The storage node that `disk add` chooses on a machine with several. */

import { expect } from 'chai'
import type { StatusNode } from '../../../src/sdk/api/admin-types.ts'
import { findPlace } from '../../../src/sdk/disks/list.ts'

describe('the node of a new disk', () => {
  const node = (id: string, disk: object): StatusNode => {
    const disks = [{ path: `/${id}`, state: 'ok', draining: false, ...disk }]
    return { id, machine: 'a', mode: 'active', health: 'up', faults: [], disks } as unknown as StatusNode
  }

  for (const leaving of [{ state: 'failed' }, { state: 'read-only' }, { draining: true }]) {
    it(`is the one whose disk has ${JSON.stringify(leaving)}`, () => {
      expect(findPlace([node('a', {}), node('a-2', leaving)], 'a:/new').node).to.equal('a-2')
    })
  }
})
