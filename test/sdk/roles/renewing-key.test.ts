/** When a temporary key is renewed, and who waits for that. */

import { setImmediate as turn } from 'node:timers/promises'
import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { RenewingKey } from '../../../src/sdk/roles/renewing-key.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('a renewing key', () => {
  let nowMs: number
  let exchanges: number
  let isDown: boolean
  let key: RenewingKey
  const idAt = async (seconds: number): Promise<string | undefined> => {
    nowMs = seconds * 1000
    await key.ready()
    const id = key.credentials?.accessKeyId
    await turn()
    return id
  }

  beforeEach(() => {
    nowMs = 0
    exchanges = 0
    isDown = false
    key = new RenewingKey({ monotonicMs: () => nowMs }, async () => {
      const accessKeyId = `key-${++exchanges}`
      await turn()
      if (isDown) throw new StoreError('UNAVAILABLE', 'down')
      return { credentials: { accessKeyId, secretAccessKey: '', sessionToken: '' }, durationSeconds: 100 }
    })
  })

  it('shares one exchange, renews in the background, and waits only after a long pause', async () => {
    expect(await Promise.all([idAt(0), idAt(0)])).to.eql(['key-1', 'key-1'])
    expect([await idAt(49), await idAt(50), await idAt(51), await idAt(500)]).to.eql([
      'key-1',
      'key-1',
      'key-2',
      'key-3',
    ])
  })

  it('keeps its key through an outage, and then reports the cause', async () => {
    await idAt(0)
    isDown = true
    expect([await idAt(60), await idAt(60.5), exchanges]).to.eql(['key-1', 'key-1', 2])
    expect(await codeOf(idAt(95))).to.equal('UNAVAILABLE')
    isDown = false
    expect(await idAt(96)).to.equal('key-4')
  })

  it('replaces a refused key at once', async () => {
    await idAt(0)
    key.refused()
    expect(await idAt(0)).to.equal('key-2')
  })
})
