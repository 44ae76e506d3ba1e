/** `bucket undo`, `defaults set --undo`, and undo in `status` and `doctor`, on a simulated cluster. */

import { expect } from 'chai'
import { showUndoStatus } from '../../../src/cli/undo/text.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { runHoldfast } from '../../support/command-line.ts'
import { onCluster, overwrite, stored, userWith } from './kit.ts'

describe('the period of undo', () => {
  it(
    'follows the default unless the bucket has its own',
    onCluster(async (t) => {
      await t.show('status', { says: /^undo +off$/m })
      await t.show('defaults set --undo 7d', { says: /^undo +7d$/m })
      await t.show('bucket undo photos', { says: /^photos +7d \(default\) +0 .*when it began$/m })
      await t.show('bucket undo photos 30d')
      await t.show('defaults set --undo off')
      await t.show('bucket undo', { says: /^photos +30d +0/m })
      await t.show('bucket undo photos default', { says: /^photos +off \(default\)/m })
      for (const period of ['0', '0s', '7', '59m', '91d', 'on', ''])
        await t.show(`bucket undo photos ${period}`, { code: 2, says: /use 1h to 90d, or off/ })
      await t.show('defaults set --undo default', { code: 2 })
      // An empty name must not change the default.
      await t.show('bucket undo  7d', { code: 2 })
      for (const rest of ['', ' 7d']) await t.show(`bucket undo photo${rest}`, { code: 3, says: /photos/ })
    }),
  )

  it(
    'gives up kept versions only with --yes and the right',
    onCluster(async (t) => {
      await overwrite(t, 'a', 'b')
      await t.show('bucket undo photos off', { code: 4, says: /gives up 2 versions \(6 B\)/ })
      await t.show('defaults set --undo off --minio-compatible on', { code: 4, says: /gives up 2 versions/ })
      await t.show('defaults', { says: /MinIO compatible +off[^]*undo +7d/ })
      await t.show('bucket undo photos off --yes', { code: 7, as: await userWith(t, 'app', 's3:*') })
      await t.show('bucket undo photos 1h')
      expect((await stored(t)).kept).to.equal(2)
      await t.show('bucket undo photos off --yes', { says: /^gave up 2 versions/ })
      await t.until(async () => (await stored(t)).kept === 0)
    }),
  )

  it(
    'shows the reach, the space and removed buckets',
    onCluster(async (t) => {
      await overwrite(t, 'a')
      await t.until(async () => /kept for undo/.test(await t.show('status')))
      await t.show('status', { says: /^undo +back to .* UTC, when it began; keeps 1 version \(3 B\)$/m })
      const { reclaimable, reclaimableBytes } = (await t.near.admin.admin.status()).space!
      expect(reclaimableBytes).to.equal(Object.values(reclaimable).reduce((a, b) => a + b))
      await t.show('rm photos/a')
      await t.show('rb photos')
      await t.show('bucket undo photos 30d', { code: 4, says: /was removed.*bring it back/ })
      await t.show('bucket undo photos', { says: /REMOVED\nphotos .* 2 +8 B .*:\d\d\n[^]*holdfast undo/ })
    }),
  )

  it('shows a reach that the end of the period has not passed when it is pasted', () => {
    const horizonMs = Date.parse('2026-01-31T14:00:03.250Z')
    const undo = { horizonMs, defaultPeriodMs: 3_600_000, bucketsOn: 1, bucketsOff: 0, objects: 0, bytes: 0 }
    expect(showUndoStatus({ ...undo, limitedBy: 'period' })).to.include('2026-01-31 14:10:04 UTC')
    expect(showUndoStatus({ ...undo, limitedBy: 'space' })).to.include('2026-01-31 14:00:04 UTC')
  })

  it(
    'is offered by doctor only to servers that have it off',
    onCluster(async (t) => {
      const connect = async (): Promise<Store> => {
        const store = t.connect(t.near, {})
        const list = await store.admin.machines.list()
        const machines = list.machines.map((one) => ({ ...one, role: 'server' as const }))
        store.admin.machines.list = async () => ({ ...list, machines })
        return store
      }
      const command = 'holdfast defaults set --undo 7d'
      expect(await t.show('doctor')).to.not.include(command)
      const { code, out } = await runHoldfast(['doctor'], { connect })
      expect([code, out.includes(command)]).to.deep.equal([0, true])
      await t.show('defaults set --undo 7d')
      expect((await runHoldfast(['doctor'], { connect })).out)
        .to.include('undo: back to')
        .and.not.include(command)
    }),
  )

  it(
    'needs cluster version 6',
    onCluster(
      async (t) => {
        expect(await t.show('status')).to.not.match(/^undo/m)
        await t.show('defaults', { says: /^undo +off$/m })
        await t.near.admin.uploads.create('photos', 'a')
        for (const line of ['defaults set --undo 7d', 'bucket undo photos 7d', 'erase photos/a --yes'])
          await t.show(line, { code: 1, says: /holdfast upgrade/ })
        expect((await t.near.admin.uploads.list('photos')).entries).to.have.length(1)
      },
      { version: 5 },
    ),
  )
})
