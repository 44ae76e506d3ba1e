/** The order in which claims yield (rule 27), and what the operator sees of it. */

import { expect } from 'chai'
import { testWriting } from '../../../../src/cli/admin/doctor-writes.ts'
import { showStatus } from '../../../../src/cli/admin/status.ts'
import type { Run } from '../../../../src/cli/context.ts'
import type { ClusterStatus } from '../../../../src/sdk/api/admin-types.ts'
import { collect } from '../../../sdk/objects/kit.ts'
import { codeOf, failureOf } from '../../../support/outcomes.ts'
import { body, SmallDisks } from '../space/kit.ts'
import { begin } from './kit.ts'

/** Three replicas of three chunks, each with a header of one sector. */
const replicaBytes = 3 * (body.length + 3 * 4096)
const large = Buffer.concat([body, body, body, body])

async function statusOf({ cluster, store }: SmallDisks): Promise<ClusterStatus> {
  await cluster.pass(1000)
  return cluster.run(store.admin.status())
}

describe('claims under pressure', () => {
  it('gives up the backup before a download, and tells a new leader', async () => {
    const site = await new SmallDisks({}, 3).start()
    const { cluster, store } = site
    await site.put('read', large)
    const keys = await site.fill()
    await cluster.run(store.admin.backup(async (bytes) => void (await collect(bytes))))
    const finish = await cluster.run(store.get('photos', 'read').then((object) => begin(object.stream())))
    await site.remove(['read', ...keys])
    await cluster.pass(5000)
    const before = await statusOf(site)
    expect(before.codes).to.deep.equal([])
    expect(before.backup?.state).to.equal('kept')
    expect(before.space?.reclaimable).to.include({ backup: keys.length * replicaBytes, download: 4 * replicaBytes })
    for (let i = 0; i < 4; i++) expect(await site.put(`new${i}`)).to.equal('none')
    cluster.metas[before.meta.findIndex(({ role }) => role === 'leader')]?.crash()
    for (let i = 0; i < 12; i++) expect(await site.put('new0')).to.equal('none')
    expect(showStatus(await statusOf(site)))
      .to.contain('BACKUP_GIVEN_UP')
      .and.match(/its data was given up at 2023-/)
    await cluster.run(finish(large))
    await cluster.run(store.admin.backup(async (bytes) => void (await collect(bytes))))
    expect(showStatus(await statusOf(site))).not.to.contain('BACKUP_GIVEN_UP')
  })

  it('gives up a download instead of refusing a put', async () => {
    const site = await new SmallDisks().start()
    const { cluster, store } = site
    await site.put('read', large)
    await site.fill()
    const finish = await cluster.run(store.get('photos', 'read').then((object) => begin(object.stream())))
    await site.remove(['read'])
    await cluster.pass(3000)
    expect(await site.put('new')).to.equal('none')
    await cluster.pass(1000)
    expect(await cluster.run(codeOf(finish(large)))).to.equal('CHANGED')
  })
})

describe('space in the status', () => {
  it('moves deleted bytes from live to reclaimable within a second', async () => {
    const site = await new SmallDisks().start([500, 500, 500])
    await site.put('a')
    await site.put('b', large)
    expect((await statusOf(site)).space?.liveBytes).to.equal(5 * replicaBytes)
    await site.remove(['b'])
    const { space } = await statusOf(site)
    expect(space?.liveBytes).to.equal(replicaBytes)
    expect(space?.reclaimable.grace).to.equal(4 * replicaBytes)
  })

  it('stops advising to remove objects once some were removed', async () => {
    const site = await new SmallDisks().start()
    const keys = await site.fill()
    expect(showStatus(await statusOf(site))).to.contain('remove objects')
    await site.remove(keys.slice(0, 8))
    for (let i = 0; i < 6; i++) expect((await statusOf(site)).codes).to.deep.equal([])
  })

  it('lets doctor say that full disks make room, without giving up the backup', async () => {
    const site = await new SmallDisks().start([16, 16, 500])
    const { cluster, store } = site
    const keys = await site.fill()
    await cluster.run(store.admin.backup(async (bytes) => void (await collect(bytes))))
    await site.remove(keys)
    await cluster.pass(5000)
    const { impact } = await cluster.run(testWriting({ store, limits: {} } as Run, await statusOf(site)))
    expect(impact.join()).to.contain('reclaimed when a put needs').and.not.contain('--replicas 1')
    expect((await statusOf(site)).backup?.state).to.equal('kept')
  })

  it('names a grace period that the operator set, also to the writer', async () => {
    const site = await new SmallDisks({ gcGraceYields: false }).start()
    await site.remove(await site.fill())
    const { message } = await site.cluster.run(failureOf(site.store.put('photos', 'new', body)))
    for (const text of [message, showStatus(await statusOf(site))]) {
      expect(text).to.contain('--gc-grace keeps deleted data for 900 s').and.not.contain('remove objects')
    }
  })

  it('names the buckets with old versions', async () => {
    const site = await new SmallDisks().start()
    await site.cluster.run(site.store.buckets.configure('photos', { versioning: 'Enabled' }))
    await site.remove(await site.fill())
    expect(showStatus(await statusOf(site))).to.contain('old versions take space in bucket photos')
  })
})
