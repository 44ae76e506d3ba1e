/** The console's list of volumes. test/long/console/console-secure.test.ts checks the rights on a real cluster. */

import { expect } from 'chai'
import type { VolumesPage } from '../../src/console/protocol.ts'
import { StoreError } from '../../src/model/errors.ts'
import { LoginKit } from '../support/console.ts'

describe('console: volumes', () => {
  let kit: LoginKit
  beforeEach(() => {
    kit = new LoginKit()
  })
  afterEach(() => kit.console.close())

  it("lists the first thousand with their attachments, with the user's own key", async () => {
    const attachment = { client: '<b>host</b>', mode: 'write-back', sinceMs: 1, seenMs: 2 }
    kit.onCall = () => Array.from({ length: 1001 }, (_, at) => ({ name: `vm${at}`, attachment }))
    const { body } = await kit.page('GET', '/api/volumes', await kit.login('ann'))
    const { volumes, total } = JSON.parse(String(body)) as VolumesPage
    expect([volumes.length, total, volumes[0]]).to.deep.equal([1000, 1001, { name: 'vm0', attachment }])
    expect(kit.calls).to.deep.equal(['ann volumes.list', 'ann volumes.expiring'])
  })

  it('passes on the refusal of the list, and shows one volume by its name', async () => {
    kit.onCall = (call, name) => {
      if (call === 'volumes.info' && name === 'mine') return { name }
      throw new StoreError('PERMISSION_DENIED', 'not allowed')
    }
    const ann = await kit.login('ann')
    for (const query of ['', '?name=other']) {
      expect((await kit.page('GET', `/api/volumes${query}`, ann)).status).to.equal(403)
    }
    const { body } = await kit.page('GET', '/api/volumes?name=mine', ann)
    expect(JSON.parse(String(body))).to.deep.include({ volumes: [{ name: 'mine' }], total: 1 })
  })
})
