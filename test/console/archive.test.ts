/** The limits of a folder download, and whose it is. */

import { expect } from 'chai'
import type { ArchiveOffer } from '../../src/console/objects/protocol.ts'
import type { PageOptions } from '../../src/sdk/api/object-types.ts'
import { LoginKit } from '../support/console.ts'

describe('console: the offer of an archive', () => {
  let kit: LoginKit

  /** A folder of `pages` pages with 1,000 keys each. */
  async function offer(pages: number, name = 'k') {
    kit.onCall = async (call, first, options) => {
      if (call === 'access.may') return (first as unknown[]).map(() => true)
      const page = Number((options as PageOptions).after)
      const entries = Array.from({ length: 1000 }, (_, at) => ({
        key: `d/${name}${page}-${at}`,
        size: 1,
        modifiedMs: 0,
      }))
      return { entries, next: page + 1 < pages ? { after: String(page + 1) } : undefined }
    }
    const session = await kit.login('ann')
    const { status, body } = await kit.page('POST', '/api/archive', {
      ...session,
      body: { bucket: 'abc', folder: 'd/' },
    })
    return { session, status, text: String(body) }
  }

  beforeEach(() => {
    kit = new LoginKit()
  })
  afterEach(() => kit.console.close())

  it('takes 100,000 objects, and refuses an endless folder or too many bytes of names', async () => {
    expect(JSON.parse((await offer(100)).text)).to.include({ objects: 100_000 })
    for (const { status, text } of [await offer(Number.POSITIVE_INFINITY), await offer(20, 'k'.repeat(1000))]) {
      expect([status, text.includes('at most 100,000 objects and 16 MiB of names')]).to.deep.equal([400, true])
    }
  })

  it('is valid only in the session that asked for it', async () => {
    const { session, text } = await offer(1)
    const url = `/api/archive?id=${(JSON.parse(text) as ArchiveOffer).id}`
    expect((await kit.page('GET', url, await kit.login('bob'))).status).to.equal(404)
    expect((await kit.page('GET', url, session)).status).to.equal(200)
  })
})
