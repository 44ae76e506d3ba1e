/** The restore of a kept version whose disk has only just returned. */

import { expect } from 'chai'
import { keptVersion } from '../../sdk/rewind/kit.ts'
import { codeOf } from '../../support/outcomes.ts'
import { bucket, onStripes } from '../../support/stripes.ts'
import { type Step, withSteps } from '../control/erasure/kit.ts'

describe('a kept version on a disk that is being checked', () => {
  it(
    'does not count as lost, and is restored afterwards (undo rule 6)',
    onStripes({ nodes: 3 }, async (cluster) => {
      const store = cluster.client('operator', { retryMs: 500 })
      const kept = await keptVersion(store, bucket)
      const restore = (): Promise<unknown> => store.copy(kept, { bucket, key: 'back' })
      for (const storage of cluster.storages) storage.crash()
      await cluster.sleep(30_000)
      let [isAsked, isHeld] = [false, true]
      const hold = async ({ name }: Step): Promise<void> => {
        isAsked ||= name === 'reconciled'
        if (name === 'reconciled') await cluster.until('the check may end', () => !isHeld, 600_000)
      }
      await withSteps(hold, async () => {
        cluster.node('s1').start()
        await cluster.until('the disk is being checked', () => isAsked)
        expect(await codeOf(restore())).to.equal('OVERLOADED')
        isHeld = false
      })
      await cluster.ready()
      await restore()
      expect(await (await store.get(bucket, 'back')).text()).to.equal('secret')
    }),
  )
})
