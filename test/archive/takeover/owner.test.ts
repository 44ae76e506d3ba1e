/** Which cluster owns a prefix after takeovers. */

import assert from 'node:assert/strict'
import { checkOwner, claimArchive, takeOverPrefix } from '../../../src/replication/archive/owner.ts'
import { MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'

describe('the owner of an archive', () => {
  let nowMs: number
  let files: MemoryArchiveFiles
  /** Release 0.5.0 takes the oldest of these, and claims a prefix that has none. */
  const ownerFiles = (): string[] => [...files.stored.keys()].filter((name) => name.endsWith('.owner'))

  beforeEach(async () => {
    nowMs = 1000
    files = new MemoryArchiveFiles(() => nowMs)
    await claimArchive(files, 'old')
  })

  it('archive rule 12: is the new cluster for release 0.5.0 too, and the prefix is never free', async () => {
    files.before = () => assert.notDeepEqual(ownerFiles(), [])
    assert.equal(await takeOverPrefix(files, 'new'), true)
    assert.deepEqual(ownerFiles(), ['owners/new.owner'])
    await assert.rejects(claimArchive(files, 'old'), /\(new\) has taken over/)
  })

  it("archive rule 12: is the new cluster while a lock keeps the old one's file", async () => {
    await files.lock('owners/old.owner', 2000)
    assert.equal(await takeOverPrefix(files, 'new'), false)
    await assert.rejects(checkOwner(files, 'old'), { code: 'WRONG_CLUSTER' })
    nowMs = 3000
    await claimArchive(files, 'new')
    assert.deepEqual(ownerFiles(), ['owners/new.owner'])
  })

  it('archive rule 12: ends a task that has slept through another owner, whatever the clock says', async () => {
    const confirm = await claimArchive(files, 'old')
    await takeOverPrefix(files, 'new')
    await assert.rejects(confirm(), { code: 'WRONG_CLUSTER' })
    nowMs = 0
    await takeOverPrefix(files, 'old')
    await assert.rejects(confirm(), { code: 'FENCED' })
    const confirmAgain = await claimArchive(files, 'old')
    await confirmAgain()
  })

  it('is one of two clusters that take over at once', async () => {
    await Promise.allSettled(['a', 'b'].map((id) => takeOverPrefix(files, id)))
    const claims = await Promise.allSettled(['a', 'b', 'old'].map((id) => claimArchive(files, id)))
    assert.equal(claims.filter(({ status }) => status === 'fulfilled').length, 1)
    assert.equal(ownerFiles().length, 1)
  })
})
