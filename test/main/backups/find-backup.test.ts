/** Which backup a restore takes from the data disks. */

import assert from 'node:assert/strict'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { findBackup } from '../../../src/main/backups/find-backup.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { backupFile, damage, makeDisk, otherClusterId, putBackup } from './kit.ts'

describe('the search for a backup on data disks', () => {
  const path = temporaryDirectory()

  it('takes the highest incarnation and index, whatever the dates are, and the incarnation that the disks have seen', async () => {
    const [a, b] = [makeDisk(path('a')), makeDisk(path('b'), { incarnation: 70 })]
    putBackup(a, 900, { createdMs: Date.now() })
    putBackup(a, 8, { incarnation: 5, createdMs: Date.now() })
    const newest = putBackup(b, 10, { incarnation: 5, createdMs: Date.now() - 7_200_000 })
    const { file, seen, ageMs, usedIds, skipped } = await findBackup([a, b])
    assert.deepEqual({ file, seen, usedIds, skipped }, { file: newest, seen: 70, usedIds: ['m1', 'm0'], skipped: [] })
    assert.equal(Math.floor(ageMs / 3_600_000), 2)
  })

  it('skips damaged and renamed files and missing disks, and names each', async () => {
    const disk = makeDisk(path('a'))
    const good = putBackup(disk, 2)
    damage(putBackup(disk, 3))
    renameSync(putBackup(disk, 1), backupFile(disk, 4))
    const { file, skipped } = await findBackup([path('missing'), disk])
    assert.equal(file, good)
    assert.equal(skipped.length, 3)
    assert.match(
      skipped.join('\n'),
      /missing has no identity.*\n.*4\.hfb was skipped: it was renamed.*\n.*3\.hfb .*checksum/,
    )
    damage(good)
    await assert.rejects(findBackup([disk]), { code: 'CORRUPT', message: /no backup is intact/ })
  })

  it('uses a disk whose identity is damaged', async () => {
    const file = putBackup(makeDisk(path('a')), 2)
    writeFileSync(path('a', 'identity'), 'garbage')
    const found = await findBackup([path('a')])
    assert.deepEqual([found.file, found.skipped.length], [file, 1])
  })

  it('refuses disks of two clusters, a backup of another cluster, and disks without a backup', async () => {
    const [own, foreign] = [makeDisk(path('a')), makeDisk(path('b'), { cluster: otherClusterId })]
    mkdirSync(path('empty'))
    await assert.rejects(findBackup([own, path('empty')]), { code: 'NOT_FOUND' })
    putBackup(own, 2)
    await assert.rejects(findBackup([own, foreign]), { code: 'WRONG_CLUSTER' })
    putBackup(foreign, 2)
    await assert.rejects(findBackup([foreign]), { code: 'WRONG_CLUSTER' })
  })
})
