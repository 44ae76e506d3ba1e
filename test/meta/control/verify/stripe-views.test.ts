/** `chunk why`, `chunk stat`, `stat` and the safety check of drills, for erasure-coded objects. */

import { expect } from 'chai'
import { unsafeReason } from '../../../../src/core/drills/state.ts'
import { formatChunkId } from '../../../../src/model/ids.ts'
import { bucket, onStripes } from '../../../support/stripes.ts'
import { crash, holdfast, idAt, nodeAt, oneStripe } from './stripes-kit.ts'

describe('inspection of stripes', () => {
  it(
    'shows a healthy member with its stripe, and not as a last copy (erasure rule 10)',
    onStripes({}, async (cluster) => {
      const stripe = await oneStripe(cluster)
      const id = formatChunkId(idAt(stripe, 5))
      const why = await cluster.store.chunks.why(id)
      expect(why).to.include({ need: 'none', summary: 'parity member 2 of a 4+2 stripe: intact; nothing to repair' })
      expect(why.stripeDetails).to.include({ id: why.stripe, scheme: '4+2', missing: 0, canLose: 2, canLoseZone: true })
      const zones = new Map((await cluster.store.admin.status()).nodes.map(({ id: node, zone }) => [node, zone]))
      for (const command of ['stat', 'why']) {
        const { out } = await holdfast(cluster, 'chunk', command, id)
        expect(out).to.include('(4+2): complete; survives 2 node failures or the loss of a zone')
        for (const [i, member] of stripe.members.entries()) {
          const cells = [formatChunkId(member.id), i < 4 ? 'data' : 'parity', nodeAt(stripe, i)]
          expect(out).to.match(new RegExp([...cells, zones.get(nodeAt(stripe, i)), 'current'].join(' +')))
        }
      }
      const { out } = await holdfast(cluster, 'stat', `${bucket}/cat`)
      expect(out).to.match(new RegExp(`${why.stripe} +4\\+2 +${nodeAt(stripe, 4)}; ${nodeAt(stripe, 5)} +complete`))
    }),
  )

  it(
    'explains missing members until the stripe cannot be decoded (erasure rule 10)',
    onStripes({}, async (cluster) => {
      const stripe = await oneStripe(cluster)
      const why = (position: number) => cluster.store.chunks.why(formatChunkId(idAt(stripe, position)))
      await crash(cluster, nodeAt(stripe, 0))
      const one = await why(0)
      expect(one.need).to.be.oneOf(['degraded', 'at-risk'])
      expect(one.summary).to.match(/^data member 1 .*: missing, but the other members decode it; repair .* on hold/)
      expect(one.stripeDetails).to.include({ missing: 1, canLose: 1, isDecodable: true })
      expect((await why(1)).stripeDetails?.members[0]?.summary).to.match(/^missing, but/)
      await crash(cluster, nodeAt(stripe, 4))
      expect(await why(0)).to.include({ need: 'last-copy' })
      expect((await holdfast(cluster, 'stat', `${bucket}/cat`)).out).to.include('survives no further failure')
      await crash(cluster, nodeAt(stripe, 5))
      const three = await why(0)
      expect(three.need).to.equal('lost')
      expect(three.summary).to.match(/fewer than 4 members are available: .* when enough of their disks return$/)
      expect(three.stripeDetails).to.include({ missing: 3, canLose: 0, isDecodable: false })
      expect((await why(4)).need).not.to.equal('lost')
      expect((await why(1)).summary).to.equal('data member 2 of a 4+2 stripe: intact')
    }),
  )

  it(
    'shows a replicated object without stripes',
    onStripes({}, async (cluster) => {
      await cluster.put('cat', 1)
      const id = (await cluster.store.stat(bucket, 'cat')).chunks[0]?.id ?? ''
      for (const command of [`stat ${bucket}/cat`, `chunk stat ${id}`, `chunk why ${id}`]) {
        for (const flags of [[], ['--json']]) {
          const { code, out } = await holdfast(cluster, ...command.split(' '), ...flags)
          expect([code, /stripe/i.test(out)], out).to.deep.equal([0, false])
        }
      }
    }),
  )

  it(
    'lets a live drill take m storage nodes down, and no more',
    onStripes({ nodes: 8, zones: 4 }, async (cluster) => {
      await oneStripe(cluster)
      const status = await cluster.store.admin.status()
      expect(unsafeReason(status, { storage: ['s1', 's2'], meta: [] })).to.equal(undefined)
      expect(unsafeReason(status, { storage: ['s1', 's2', 's3'], meta: [] })).to.match(/but only 2 can fail/)
    }),
  )
})
