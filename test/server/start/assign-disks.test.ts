/** Which storage node gets each disk of a machine, and which disks stop a start. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { StoreError } from '../../../src/model/errors.ts'
import { assignDisks, type DiskPlan } from '../../../src/server/start/assign-disks.ts'
import type { Disk } from '../../../src/server/start/inspect-disks.ts'

describe('the disks of a server', () => {
  const used = (path: string, nodeId: string, clusterId = 'ours'): Disk => ({ path, state: 'used', clusterId, nodeId })
  const empty = (path: string, problem?: string): Disk => ({ path, state: 'new', problem })
  const plan = (disks: Disk[], known: Record<string, string>, acceptsEmpty = false): DiskPlan =>
    assignDisks(disks, { clusterId: 'ours', storageIds: ['s1', 's2'] }, known, { dir: '/my data', acceptsEmpty })

  it('gives each old node its disks, and a new disk to the one with the fewest', () => {
    const { nodes, fresh } = plan([used('/b', 's2'), empty('/c'), used('/a', 's1')], {})
    expect(Object.fromEntries(nodes)).to.eql({ s1: ['/c', '/a'], s2: ['/b'] })
    expect(fresh).to.eql(['/c'])
    const grown = plan([empty('/c'), empty('/d'), empty('/e'), used('/a', 's1'), empty('/b')], { '/b': 's1' }, true)
    expect(Object.fromEntries(grown.nodes)).to.eql({ s1: ['/e', '/a', '/b'], s2: ['/c', '/d'] })
  })

  it('gives a new disk to the node whose disk is absent', () => {
    const { nodes } = plan([used('/a', 's1'), empty('/b'), empty('/c')], { '/a': 's1', '/b': 's2' })
    expect(Object.fromEntries(nodes)).to.eql({ s1: ['/a'], s2: ['/b', '/c'] })
  })

  it('moves no disk to another node in any order of the list, also while it is unmounted', async () => {
    const disks = [used('/a', 's2'), used('/b', 's2'), empty('/c'), empty('/new')]
    await fc.assert(
      fc.property(fc.shuffledSubarray(disks, { minLength: disks.length }), (order) => {
        expect(plan(order, { '/c': 's2' }).nodes.get('s2')).to.have.members(['/a', '/b', '/c'])
      }),
    )
  })

  it('formats an empty disk that has held data only on request (server rule 10)', () => {
    const { fresh, warnings } = plan([empty('/b')], { '/b': 's2' })
    expect(fresh).to.eql([])
    expect(warnings.join()).to.include(`"holdfast server --data '/my data' --disk /b --empty-disk accept"`)
    expect(plan([empty('/b')], { '/b': 's2' }, true)).to.deep.include({ fresh: ['/b'], warnings: [] })
  })

  it('refuses a new disk in the place of one with data, but not beside one that has moved', () => {
    const [typo, known] = [empty('/dsik'), { '/disk': 's1' }]
    expect(() => plan([typo], known)).to.throw('the disk /disk with data is not given')
    expect(plan([typo], known, true).fresh).to.eql(['/dsik'])
    expect(plan([typo, used('/moved', 's1')], known).fresh).to.eql(['/dsik'])
  })

  it('starts with any fault at a known path, never formats it, and refuses the same fault at a new path', () => {
    const faults: Record<string, Disk> = {
      EIO: { path: '/b', state: 'failed', error: new StoreError('IO', 'read /b: EIO') },
      'another cluster': used('/b', 's2', 'theirs'),
      'node s9': used('/b', 's9'),
      'is not mounted': empty('/b', 'is not mounted'),
    }
    for (const [text, disk] of Object.entries(faults)) {
      const { nodes, fresh, warnings } = plan([disk], { '/b': 's2' }, true)
      expect([[...nodes], fresh]).to.eql([[['s2', ['/b']]], []])
      expect(warnings.join()).to.include(text)
      expect(() => plan([disk], {})).to.throw(text)
    }
  })

  it('warns of a disk that is left out, unless its node was removed', () => {
    const a = used('/a', 's1')
    expect(plan([a], { '/a': 's1', '/c': 's1' }).warnings.join()).to.include('--disk /a /c"')
    const { nodes, warnings } = plan([a, used('/c', 's3')], { '/c': 's3' })
    expect([[...nodes.keys()], warnings]).to.eql([['s1'], []])
  })
})
