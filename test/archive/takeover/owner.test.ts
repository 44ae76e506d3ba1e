/** Which cluster owns a prefix after takeovers. */

import assert from 'node:assert/strict'
import { checkOwner, claimArchive, takeOverPrefix, type Writer } from '../../../src/replication/archive/owner.ts'
import { MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'

const writer = (clusterId: string, incarnation = 1): Writer => ({ clusterId, incarnation })

describe('the owner of an archive', () => {
  let nowMs: number
  let files: MemoryArchiveFiles
  /** Release 0.5.0 takes the oldest of these, and claims a prefix that has none. */
  const ownerFiles = (): string[] => [...files.stored.keys()].filter((name) => name.endsWith('.owner'))

  beforeEach(async () => {
    nowMs = 1000
    files = new MemoryArchiveFiles(() => nowMs)
    await claimArchive(files, writer('old'))
  })

  it('archive rule 12: is the new cluster for release 0.5.0 too, and the prefix is never free', async () => {
    files.before = () => assert.notDeepEqual(ownerFiles(), [])
    assert.equal(await takeOverPrefix(files, writer('new')), true)
    assert.deepEqual(ownerFiles(), ['owners/new.owner'])
    await assert.rejects(claimArchive(files, writer('old')), /\(new\) has taken over/)
  })

  it("archive rule 12: is the new cluster while a lock keeps the old one's file", async () => {
    await files.lock('owners/old.owner', 2000)
    assert.equal(await takeOverPrefix(files, writer('new')), false)
    await assert.rejects(checkOwner(files, writer('old')), { code: 'WRONG_CLUSTER' })
    nowMs = 3000
    await claimArchive(files, writer('new'))
    assert.deepEqual(ownerFiles(), ['owners/new.owner'])
  })

  it('archive rule 12: ends a task that has slept through another owner, whatever the clock says', async () => {
    const confirm = await claimArchive(files, writer('old'))
    await takeOverPrefix(files, writer('new'))
    await assert.rejects(confirm(), { code: 'WRONG_CLUSTER' })
    nowMs = 0
    await takeOverPrefix(files, writer('old'))
    await assert.rejects(confirm(), { code: 'FENCED' })
    const confirmAgain = await claimArchive(files, writer('old'))
    await confirmAgain()
  })

  it('archive rule 12: is a restored incarnation and its successors, but not the original with the same id', async () => {
    await claimArchive(files, writer('old', 7))
    await claimArchive(files, writer('old'))
    await takeOverPrefix(files, writer('old', 7))
    await assert.rejects(claimArchive(files, writer('old')), { code: 'WRONG_CLUSTER' })
    for (const incarnation of [7, 9]) await claimArchive(files, writer('old', incarnation))
  })

  it('is one of two clusters that take over at once', async () => {
    await Promise.allSettled(['a', 'b'].map((id) => takeOverPrefix(files, writer(id))))
    const claims = await Promise.allSettled(['a', 'b', 'old'].map((id) => claimArchive(files, writer(id))))
    assert.equal(claims.filter(({ status }) => status === 'fulfilled').length, 1)
    assert.equal(ownerFiles().length, 1)
  })
})
