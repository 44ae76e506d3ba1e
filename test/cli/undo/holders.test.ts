/** The archives and copies that `holdfast erase` names, on simulated clusters. */

import { expect } from 'chai'
import { showTime } from '../../../src/cli/format.ts'
import { archiveJobName, newArchiveJob } from '../../../src/model/archive/spec.ts'
import { archiveNotes } from '../../../src/model/archive/state.ts'
import { onCluster, overwrite } from './kit.ts'

const dayMs = 86_400_000

describe('what erasing does not reach', () => {
  it(
    'includes the other site, with a command for only the copied keys',
    onCluster(
      async (t) => {
        await t.show('mb mirror --meta far:7400')
        await t.show('replication add photos --to far:7400/mirror --prefix d/')
        await t.show('erase photos/d/$a --yes', { code: 3, says: /there: holdfast erase 'mirror\/d\/\$a'\n/ })
        await t.show('erase photos -r --deleted-only', {
          code: 3,
          says: /there: holdfast erase mirror\/d\/ -r --deleted-only\n/,
        })
        await t.show('erase mirror/d/a --meta far:7400', { code: 3, says: /there: holdfast erase photos\/d\/a\n/ })
        expect(await t.show('erase photos/d', { code: 3 })).to.not.match(/copy:|not checked/)
      },
      { hasFarSite: true },
    ),
  )

  it(
    'includes a plain copy and the source of a migration',
    onCluster(async (t) => {
      for (const name of ['source', 'offsite']) t.s3.createBucket(name)
      await t.show(`replication add photos --to ${t.s3.origin}/offsite`)
      await t.show(`migrate start moved --from ${t.s3.origin}/source`)
      await t.show('erase photos/a', { code: 3, says: /reach:\n +copy: \S+offsite\n.*own tools\n +metadata/ })
      await t.show('erase moved/a', { code: 3, says: /reach:\n +migration source: \S+source\n.*\n +metadata/ })
    }),
  )

  it(
    'includes the points of an archive, also when nothing is left to erase',
    onCluster(async (t) => {
      const { jobs, undo } = t.near.admin.admin
      await overwrite(t, 'a')
      const { timeMs: nowMs } = await undo.get()
      const place = { origin: t.s3.origin, region: 'us-east-1', bucket: 'vault', prefix: '' }
      await jobs.create(newArchiveJob('main', { place, credentials: t.s3.credentials }, { excluded: ['other'] }))
      await t.show('erase photos/a --dry-run', { says: /its points were not checked/ })
      const addNotes = [nowMs - dayMs, nowMs].map((timeMs, sequence) => {
        const data = JSON.stringify({ sequence, timeMs, state: 'complete', lockedUntilMs: timeMs + 40 * dayMs })
        return { kind: archiveNotes.points, key: `p${sequence}`, versionId: '', bytes: 0, timeMs, reason: '', data }
      })
      const state = JSON.stringify({ unreadablePoints: 0 })
      await jobs.save((await jobs.acquire(archiveJobName(), 'archiver'))!, { addNotes, state })
      expect(await t.show('erase photos/a --yes'))
        .to.include(`1 point since ${showTime(nowMs)} UTC may hold it\n    1 older point`)
        .and.include(`expire by about ${showTime(nowMs + 40 * dayMs)}`)
        .and.not.include('leaves out')
      await t.show('erase photos/a --yes', { code: 3, says: /archive: main at \S+vault\n +2 points since/ })
      await t.show('archive pause')
      await t.show('erase other/a', { code: 3, says: /no point expires[^]*leaves out other/ })
    }),
  )
})
