/** Lists across a change of the meta leader, on simulated nodes, where the test chooses each leader. */

import { expect } from 'chai'
import { codeOf } from '../../support/outcomes.ts'
import { bucket, onStripes, type StripeCluster } from '../../support/stripes.ts'

/** More than one page. */
const objects = 1100

/** Counts the objects. After the first page, it deletes the last object and makes each of `leaders` the leader. */
async function countAcross(
  cluster: StripeCluster,
  consistent: boolean,
  ...leaders: readonly string[]
): Promise<number> {
  const { store } = cluster
  let count = 0
  for await (const _ of store.list(bucket, { consistent })) {
    if (count++ > 0) continue
    await store.delete(bucket, 'o999')
    for (const id of leaders) await store.admin.meta.transfer(id)
  }
  return count
}

describe('a list of several pages', () => {
  it(
    'keeps its snapshot only if the leader of its first page leads at the next one',
    onStripes({ metas: 3, nodes: 3 }, async (cluster) => {
      const { store } = cluster
      const puts = Array.from({ length: objects }, (_, i) => ({ put: { bucket, key: `o${i}`, body: '' } }))
      for (let from = 0; from < objects; from += 100) await store.commit(puts.slice(from, from + 100))
      await store.admin.meta.transfer('m1')
      expect(await countAcross(cluster, true, 'm2', 'm1')).to.equal(objects)
      await store.put(bucket, 'o999', '')
      expect(await countAcross(cluster, false, 'm2')).to.equal(objects - 1)
      await store.put(bucket, 'o999', '')
      expect(await codeOf(countAcross(cluster, true, 'm1'))).to.equal('CHANGED')
    }),
  )
})
