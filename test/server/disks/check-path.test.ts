/** Which paths a running machine accepts as disks (disk change rule 3). */

import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { createDisksEnv } from '../../../src/main/node/disks/disk-paths.ts'
import type { PathToOpen } from '../../../src/model/disks/changes.ts'
import { checkPath } from '../../../src/server/disks/check-path.ts'
import { writeIdentity } from '../../../src/storage/engine/recovery/identity-file.ts'

describe('the path of a new disk', () => {
  const owner = { clusterId: '1'.repeat(32), nodeId: 's1' }
  const diskId = 'a'.repeat(32)
  let [root, a, b] = ['', '', '']

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-path-'))
    ;[a, b] = [join(root, 'a'), join(root, 'b')]
    mkdirSync(a)
  })
  afterEach(() => rmSync(root, { recursive: true }))

  /** The machine has had a disk mounted at `a`. Resolves to the refusal, the id of the disk, or `new`. */
  async function check(path: string, mountedAt = path, open: Partial<PathToOpen> = {}): Promise<string> {
    const env = {
      ...(await createDisksEnv()),
      mountPointOf: async (one: string) => (one === path ? mountedAt : '/var'),
    }
    const facts = { machine: 'm', dir: join(root, 'data'), owner, paths: [a], mountPoints: { [a]: a } }
    const checked = checkPath(env, facts, { path, mayBeEmpty: true, mayShare: false, openIds: [], ...open })
    return (await checked.catch((error: Error) => error.message)) ?? 'new'
  }

  async function makeDisk(path: string, clusterId = owner.clusterId): Promise<void> {
    const { paths, hasher } = await createDisksEnv()
    await writeIdentity(
      paths.files(path),
      { ...owner, clusterId, diskId, clusterIncarnation: 1 },
      hasher.sumInto.bind(hasher),
    )
  }

  it('must have a filesystem of its own, unless the operator accepts another', async () => {
    expect([await check(a), await check(b), await check(b, '/', { mayShare: true })]).to.eql(['new', 'new', 'new'])
    expect(await check(a, root)).to.include('its last disk was mounted at')
    expect(await check(b, '/')).to.include('root filesystem')
    expect(await check(b, '/var')).to.include('the data directory')
    expect(await check(b, a)).to.include(`the filesystem of the disk ${a}`)
    expect(await check(a, a, { mayBeEmpty: false })).to.include('is empty: mount its disk')
  })

  it('must not hold the files of another owner', async () => {
    writeFileSync(join(a, 'notes.txt'), 'mine')
    expect(await check(a)).to.include('notes.txt')
    await makeDisk(b, '2'.repeat(32))
    expect(await check(b)).to.include('another cluster')
  })

  it('must not lead to a disk twice', async () => {
    await makeDisk(a)
    expect(await check(a)).to.equal(diskId)
    expect(await check(a, a, { oldId: diskId })).to.include('still holds the old disk')
    symlinkSync(a, join(root, 'link'))
    for (const path of [join(root, 'link'), join(a, 'inner')]) expect(await check(path)).to.include('overlap')
    cpSync(a, b, { recursive: true })
    expect(await check(b)).to.include('copies of one disk')
  })
})
