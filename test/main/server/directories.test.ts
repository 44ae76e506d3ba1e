/** The checks of the data directory and the disks of `holdfast server`. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { assignDisks, type Disk, inspectDisks } from '../../../src/main/server/checks/directories.ts'
import { missingMount } from '../../../src/main/server/checks/mounts.ts'
import { SavedState } from '../../../src/main/server/saved-state.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('the directories of holdfast server', () => {
  const path = temporaryDirectory()
  const machine = { clusterId: 'ours', storageIds: ['s1', 's2'] }
  const used = (at: string, nodeId: string, clusterId = 'ours'): Disk => ({
    path: at,
    state: 'used',
    clusterId,
    nodeId,
  })

  it('gives each old node its disks, and new disks to the first', () => {
    const disks = [used('/b', 's2'), { path: path('c'), state: 'new' } as const, used('/a', 's1')]
    expect(Object.fromEntries(assignDisks(disks, machine, {}, false))).to.eql({ s1: [path('c'), '/a'], s2: ['/b'] })
  })

  it('accepts an empty disk that has held data only on request (server rule 10)', () => {
    const [disks, known] = [[{ path: path('b'), state: 'new' } as const], { [path('b')]: 's2' }]
    expect(() => assignDisks(disks, machine, known, false)).to.throw('may not be mounted')
    expect([...assignDisks(disks, machine, known, true)]).to.eql([['s2', [path('b')]]])
  })

  it('refuses a new disk in the place of one with data, but not beside one that has moved', () => {
    const typo: Disk = { path: path('dsik'), state: 'new' }
    expect(() => assignDisks([typo], machine, { '/disk': 's1' }, false)).to.throw(
      'the disk /disk with data is not given',
    )
    expect(assignDisks([typo], machine, { '/disk': 's1' }, true).size).to.equal(1)
    expect(assignDisks([typo, used('/moved', 's1')], machine, { '/disk': 's1' }, false).get('s1')).to.have.length(2)
  })

  it('starts with a known disk that has failed, but not with an unknown or foreign one', () => {
    const failed: Disk = { path: '/b', state: 'failed', error: new StoreError('IO', 'read /b: EIO') }
    expect([...assignDisks([failed], machine, { '/b': 's2' }, false)]).to.eql([['s2', ['/b']]])
    expect(() => assignDisks([failed], machine, {}, false)).to.throw('EIO')
    expect(() => assignDisks([used('/b', 's2', 'theirs')], machine, { '/b': 's2' }, false)).to.throw('another cluster')
    expect(() => assignDisks([used('/b', 's9')], machine, {}, false)).to.throw('node s9 of another machine')
  })

  it('leaves out the disks of a node that was removed', () => {
    expect([...assignDisks([used('/a', 's1'), used('/c', 's3')], machine, { '/c': 's3' }, false).keys()]).to.eql(['s1'])
  })

  it('refuses disks that overlap, and a data directory in a disk', async () => {
    mkdirSync(path('a'))
    symlinkSync(path('a'), path('link'))
    const failureOf = (dir: string, ...disks: string[]): Promise<unknown> =>
      inspectDisks({ dir, disks }).catch((error: Error) => error.message)
    expect(await failureOf(path('data'), path('a'), path('link'))).to.include('overlap')
    expect(await failureOf(path('link', 'data'), path('a'))).to.include('is in the disk')
  })

  it('finds a filesystem of fstab that is not mounted', () => {
    const fstab = '# /disks/x\nUUID=1 / ext4\nUUID=2 /disks/a/ xfs\nUUID=3 /disks/my\\040b xfs\n/swap none swap\n'
    const mounts = '/dev/a / ext4\n/dev/b /disks/a xfs\n'
    const missing = (at: string, mounted = mounts): unknown => missingMount(at, fstab, mounted, (same) => same)
    expect(missing('/disks/my b/holdfast')).to.equal('/disks/my b')
    expect(missing('/disks/a', '/dev/a / ext4\n/dev/c /disks xfs\n')).to.equal('/disks/a')
    for (const at of ['/disks/a/holdfast', '/disks/my bb', '/disks/x']) expect(missing(at)).to.equal(undefined)
  })

  it('keeps its state, and refuses a damaged or newer one', async () => {
    await new SavedState(path()).update({ disks: { '/a': 's1' } })
    expect(new SavedState(path()).current.disks).to.eql({ '/a': 's1' })
    writeFileSync(path('server.json'), '{"format":1,')
    expect(() => new SavedState(path())).to.throw('is damaged')
    writeFileSync(path('server.json'), '{"format":2}')
    expect(() => new SavedState(path())).to.throw('use a newer Holdfast')
  })
})
