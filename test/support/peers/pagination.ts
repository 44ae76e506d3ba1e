/** Compares a real store's listings in small pages with its listings in one page. */

import { expect } from 'chai'
import { withReader } from '../../../src/replication/migration/connect.ts'
import { Source } from '../../../src/replication/migration/source.ts'
import type { ListOptions } from '../../../src/replication/s3/reader.ts'
import { collected, s3Env } from './client.ts'
import type { Peer } from './peers.ts'

export function checkPagination(peer: Peer, bucket: string): Promise<void> {
  const { signal } = new AbortController()
  return withReader(s3Env, peer, peer.credentials, async (reader) => {
    const source = new Source({ reader, bucket, signal })
    for (const kind of ['versions', 'objects'] as const) {
      const list = async (options: Partial<ListOptions>) =>
        (await collected(reader[kind](bucket, { ...options, signal }))).flat()
      const all = await list({})
      expect(all.length).to.be.above(5)
      for (const pageSize of [2, 3, 4, 5, 7])
        expect(await list({ pageSize }), `${kind} by ${pageSize}`).to.deep.equal(all)
      for (const [at, { key: after, versionId: afterVersionId }] of all.entries()) {
        const rest = all.slice(at + 1)
        if (
          afterVersionId !== undefined &&
          (await source.canResumeAt({ key: after, within: { versionId: afterVersionId, sequence: 0 } }))
        )
          expect(await list({ after, afterVersionId }), `${kind} within ${after}`).to.deep.equal(rest)
        expect(await list({ after }), `${kind} after ${after}`).to.deep.equal(rest.filter(({ key }) => key !== after))
      }
    }
  })
}
