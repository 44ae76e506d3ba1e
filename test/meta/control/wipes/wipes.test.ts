/** After an erase, every disk of a simulated cluster removes the data from its files, or the status says that it has not. */

import { expect } from 'chai'
import type { EraseTotals } from '../../../../src/sdk/undo/types.ts'
import { Remains } from '../../../export/kit.ts'
import { bucket, chunkBytes, onStripes, type StripeCluster } from '../../../support/stripes.ts'

const small = { nodes: 3, scrubs: false }
const hourMs = 3_600_000

const erase = ({ store }: StripeCluster, prefix: string): Promise<EraseTotals> =>
  store.admin.undo.erase(bucket, { prefix, exact: true })

/** The nodes with the start of one of these chunks in an extent. */
function holders({ storages }: StripeCluster, bytes: Uint8Array): string[] {
  const pieces = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, i) =>
    bytes.subarray(i * chunkBytes, i * chunkBytes + 16),
  )
  return storages.flatMap(({ host, disks }) => {
    const files = disks.flatMap((disk) => {
      const { extents } = disk.copy()
      return extents.numbers.map((number) => Buffer.from(extents.peek(number)!))
    })
    return files.some((file) => pieces.some((piece) => file.includes(Buffer.from(piece)))) ? [host.id] : []
  })
}

async function findings({ store }: StripeCluster): Promise<string[]> {
  const { codes, notices } = await store.admin.status()
  return [...codes, ...notices].flatMap(({ code, summary }) => (code.startsWith('ERASE_') ? `${code} ${summary}` : []))
}

const wiped = (cluster: StripeCluster, forMs = 60_000): Promise<void> =>
  cluster.until('the wipe has ended', async () => (await findings(cluster)).length === 0, forMs, 2000)

describe('the wipe after an erase', () => {
  it(
    'removes all versions, so that the export of an earlier backup returns only the other objects',
    onStripes(small, async (cluster) => {
      await cluster.store.admin.undo.set({ periodMs: 24 * hourMs })
      const versions = [await cluster.put('secret', 0.01), await cluster.put('secret', 1.5)]
      await cluster.put('other', 1.01)
      const remains = await Remains.of(cluster, async () => {
        const nowMs = cluster.leadership.context.env.clock.wallMs()
        const { wipe } = await erase(cluster, 'secret')
        expect(wipe).to.deep.include({ earlierDueMs: 0, unavailableDisks: [] })
        expect(wipe?.dueMs).to.be.closeTo(nowMs + hourMs, 60_000)
        expect((await findings(cluster))[0]).to.match(/^ERASE_PENDING erased data on 3 disks/)
        await wiped(cluster)
      })
      expect(versions.flatMap((bytes) => holders(cluster, bytes))).to.eql([])
      expect([...(await remains.export()).files.keys()]).to.eql(['photos/other'])
    }),
  )

  it(
    'removes parity, and the replicas that a conversion has given up',
    onStripes({ scrubs: false }, async (cluster) => {
      const bytes = await cluster.put('secret', 4)
      await cluster.convert()
      await erase(cluster, 'secret')
      await wiped(cluster)
      const sectors = cluster.storages.flatMap(({ disks }) => {
        const { extents } = disks[0]!.copy()
        const files = extents.numbers.map((number) => extents.peek(number)!)
        return files.flatMap((file) =>
          Array.from({ length: file.length / 4096 }, (_, i) => file.subarray(i * 4096, (i + 1) * 4096)),
        )
      })
      expect(holders(cluster, bytes)).to.eql([])
      // Headers and records fill only the start of a sector.
      expect(sectors.filter((sector) => sector.subarray(2048).some((byte) => byte !== 0))).to.have.length(0)
    }),
  )

  it(
    'outlasts an election and a restart, reports a disk that is away, and wipes it when it returns',
    onStripes({ ...small, metas: 3 }, async (cluster) => {
      const bytes = await cluster.put('secret', 1, { write: 'all' })
      cluster.node('s3').crash()
      await cluster.sleep(5000)
      const { wipe } = await erase(cluster, 'secret')
      expect(wipe?.unavailableDisks).to.have.length(1)
      cluster.leader?.crash()
      cluster.node('s2').crash()
      cluster.node('s2').start()
      await cluster.until(
        'two disks are wiped',
        async () => /on 1 disk /.test((await findings(cluster)).join()),
        60_000,
        1000,
      )
      expect(holders(cluster, bytes)).to.eql(['s3'])
      // This spares the test an hour.
      const disks = [...wipe!.unavailableDisks]
      await cluster.leadership.context.propose({ kind: 'requestWipe', disks, dueMs: 1, earlier: [], releasedMs: 0 })
      expect((await findings(cluster)).join()).to.match(/^ERASE_LATE .* disk \d \(s3:.*bring the disk back/)
      cluster.node('s3').start()
      await wiped(cluster)
      expect(holders(cluster, bytes)).to.eql([])
    }),
  )

  it(
    'follows with data that was in the trash, and serves the erases meanwhile in one round',
    onStripes({ ...small, config: (config) => ({ ...config, gcGraceMs: 120_000 }) }, async (cluster) => {
      const earlier = await cluster.put('secret', 1, { write: 'all' })
      await cluster.store.delete(bucket, 'secret')
      const { live, kept, wipe } = await erase(cluster, 'secret')
      expect(live + kept).to.equal(0)
      expect(wipe?.earlierDueMs).to.be.above(wipe!.dueMs + 120_000)
      await cluster.sleep(30_000)
      expect(holders(cluster, earlier)).to.have.length(3)
      expect((await findings(cluster)).join()).to.include('deleted before an erase')
      const all = [earlier]
      for (let i = 0; i < 10; i++) {
        all.push(await cluster.put(`k${i}`, 0.1))
        await erase(cluster, `k${i}`)
        await cluster.sleep(5000)
      }
      await wiped(cluster, 700_000)
      expect(all.flatMap((bytes) => holders(cluster, bytes))).to.eql([])
      expect(cluster.logged.filter(({ event }) => event === 'deleted data wiped')).to.have.length(6)
    }),
  )

  it(
    'waits for a download, and says so',
    onStripes(small, async (cluster) => {
      const bytes = await cluster.put('secret', 1, { write: 'all' })
      const { context, claims } = cluster.leadership
      const { manifest } = context.points.object(context.points.bucket(bucket)!.number, 'secret')!
      claims.downloads.keep('reader', [manifest], undefined)
      expect((await erase(cluster, 'secret')).downloading).to.equal(1)
      await cluster.sleep(20_000)
      expect(await findings(cluster)).to.have.length(1)
      await wiped(cluster)
      expect(holders(cluster, bytes)).to.eql([])
    }),
  )
})
