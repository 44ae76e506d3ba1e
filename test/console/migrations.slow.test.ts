/** The console's routes for migrations, on a real cluster in this process. Its own gateway is the source. */

import { expect } from 'chai'
import { s3Env } from '../../src/main/replicator/s3-env.ts'
import { specOf } from '../../src/replication/migration/job.ts'
import { LoginKit } from '../support/console.ts'
import { useGateway } from '../support/s3/gateway.ts'

describe('console: migrations', () => {
  const kit = useGateway({ storage: 1 })

  it('keeps a bucket in the migration of all buckets when it gets a new key, so that "finish --all" finds the rest', async () => {
    const remotes = { connect: () => Promise.reject(new Error('no cluster is named')), s3Env: async () => s3Env() }
    const web = new LoginKit({ cluster: { store: kit.store, readOnly: false, remotes } })
    const bucket = await kit.bucket()
    try {
      for (const fields of [{ url: kit.endpoint, all: true }, { url: `${kit.endpoint}/${bucket}` }]) {
        const { body } = await web.page('POST', '/api/migration/start', { body: { ...fields, ...kit.keys.main } })
        expect(body).to.include('"state":"done"')
      }
    } finally {
      await web.console.close()
    }
    const spec = specOf(await kit.store.admin.jobs.get({ kind: 'migration', name: bucket }))
    expect([spec.request.number, spec.isOfAll]).to.deep.equal([2, true])
  })
})
