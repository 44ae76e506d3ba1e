/** `holdfast defaults set --erasure` on three simulated machines with two disks each. */

import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import { MiB, onCoded } from '../../sdk/write/stripes/kit.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import type { StripeCluster } from '../../support/stripes.ts'

let clients = 0
const run = (cluster: StripeCluster, line: string): Promise<Said> =>
  runHoldfast(line.split(' '), { connect: async () => cluster.client(`operator${clients++}`) })

async function policyOfNew(store: Store, name: string): Promise<unknown> {
  await store.buckets.create(name)
  const { scheme, afterMs, codesPuts } = (await store.erasure.status(name)).buckets[0]!
  return [scheme, afterMs, codesPuts]
}

describe('the scheme of new buckets', () => {
  before('load the commands', () => runHoldfast(['--help'], { connect: () => Promise.reject(new Error('unused')) }))

  it(
    'is off at first, says its price, codes the first put, and can be turned off',
    onCoded({}, async (cluster, store) => {
      expect(await policyOfNew(store, 'before')).to.eql([null, null, false])
      const { out, err } = await run(cluster, 'defaults set --erasure 4+2')
      expect(out).to.match(/^erasure coding +4\+2$/m)
      expect(err).to.include('stripes survive less than replicas: of 3 machines, 4+2 can lose 1 and replicas 2')
      expect(await policyOfNew(store, 'coded')).to.eql(['4+2', 0, true])
      await store.put('coded', 'a', cluster.content(MiB))
      expect(await cluster.stripes()).to.have.length(1)
      expect((await run(cluster, 'defaults set --erasure off')).out).to.match(/^erasure coding +off$/m)
      expect(await policyOfNew(store, 'after')).to.eql([null, null, false])
      expect((await store.erasure.status('coded')).buckets[0]?.scheme).to.equal('4+2')
    }),
  )

  it(
    'is checked when it is set, and not when a bucket is created',
    onCoded({}, async (cluster, store) => {
      expect((await run(cluster, 'defaults set --erasure 4+1')).err).to.include('use K+M')
      expect((await run(cluster, 'defaults set --erasure 6+3 --minio-compatible on')).err).to.include('does not fit')
      expect(await store.admin.defaults.get()).to.include({ erasure: null, minioCompatible: false })
      await store.admin.defaults.set({ erasure: '4+2' })
      cluster.node('s3').crash()
      await cluster.sleep(60_000)
      expect(await policyOfNew(store, 'coded')).to.eql(['4+2', 0, false])
      await store.put('coded', 'a', cluster.content(MiB))
      expect(await cluster.stripes()).to.eql([])
    }),
  )
})
