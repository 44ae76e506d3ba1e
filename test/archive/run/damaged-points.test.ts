/** Points whose files the store has lost or damaged. */

import { expect } from 'chai'
import { findDamage } from '../../../src/archive/store/damaged-points.ts'
import { damagedPointsOf } from '../../../src/core/archive/damage.ts'
import { damageLines } from '../../../src/main/server/archive-restore/text.ts'
import { damage } from '../store/kit.ts'
import { onArchiver } from './kit.ts'

describe('archive: damaged points', () => {
  it(
    'archive rule 10: are those that need a missing, short or damaged pack, and a restore names the others',
    onArchiver({}, async ({ store }, archiver) => {
      const { files } = archiver
      const packs = () => [...files.stored.keys()].filter((name) => name.startsWith('packs/'))
      const put = (key: string) => store.put('photos', key, new Uint8Array(5000).fill(key.length))
      await put('kept')
      await archiver.run()
      const [kept] = packs()
      await put('removed')
      await archiver.run()
      await archiver.run()
      await store.delete('photos', 'removed')
      await archiver.run()
      const pack = packs().find((name) => name !== kept)!
      const list = await archiver.open().points()
      const found = async (suspects: string[] = []) => {
        const { points, suspects: left } = await findDamage(archiver.open(), list.points, suspects)
        return [points.map((point) => list.points.indexOf(point)), left]
      }
      files.before = (call, name) => void expect(call === 'get' && name.startsWith('packs/')).to.equal(false)
      expect(await found()).to.eql([[], []])
      expect(await damageLines(archiver.open(), list, list.points[1]!)).to.eql([])
      files.before = () => undefined
      expect(await found([pack])).to.eql([[], []])
      const file = files.stored.get(pack)!
      damage(files, pack)
      expect(await found([pack])).to.eql([[1, 2], [pack]])
      file.bytes = file.bytes.subarray(0, 100)
      expect(await found()).to.eql([[1, 2], []])
      files.stored.delete(pack)
      expect(await found()).to.eql([[1, 2], []])
      expect((await damageLines(archiver.open(), list, list.points[1]!)).join('\n')).to.match(
        new RegExp(`^this point is damaged.*\\n.*point ${list.points[0]!.id}.*\\n.*point ${list.points[3]!.id}`),
      )
    }),
  )

  it('are saved as a bounded number of ranges that cover them all', () => {
    const all = Array.from({ length: 3000 }, (_, sequence) => ({ sequence }))
    expect(damagedPointsOf(all, [all[1]!, all[2]!, all[4]!]).ranges.join(' ')).to.equal('1,2 4,4')
    const damaged = all.filter(({ sequence }) => sequence % 2 === 1)
    const { count, ranges } = damagedPointsOf(all, damaged)
    expect([count, ranges.length, ranges[0], ranges[1]]).to.eql([1500, 201, [1, 2599], [2601, 2601]])
  })
})
