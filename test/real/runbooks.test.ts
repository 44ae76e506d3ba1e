/** The operating pages as a person would follow them: every command that they name, on a real cluster. */

import { expect } from 'chai'
import { connect } from '../../src/main/index.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { TestCluster } from '../support/cluster.ts'
import { runInside } from '../support/commands.ts'
import { until } from '../support/processes.ts'
import { runbooks } from '../support/runbooks.ts'

describe('real processes: runbooks', () => {
  let cluster: TestCluster
  let store: Store

  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 5 })
    store = await connect({ meta: [...cluster.meta] })
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  it('work, command by command', async () => {
    await store.buckets.create('photos')
    await store.put('photos', 'cat', new Uint8Array(300_000), { write: 'all' })
    const chunk = (await store.stat('photos', 'cat')).chunks[0]?.id ?? ''
    await cluster.kill('s5')
    await until('an incident', async () => (await store.admin.incidents.list()).incidents.length > 0)
    cluster.startNode('s5')
    await until('s5 is back', async () => (await cluster.status()).nodes.every(({ health }) => health === 'up'))
    for (const [, how] of runbooks) {
      if ('by' in how) continue
      const { code, stdout, stderr } = await runInside(how.args.replace('CHUNK', chunk).split(' '), cluster.meta)
      expect(code, `holdfast ${how.args}: ${stdout}${stderr}`).to.equal(how.code ?? 0)
    }
    expect((await store.get('photos', 'cat')).size).to.equal(300_000)
  })
})
