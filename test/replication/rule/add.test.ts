/** The key that a rule stores for its remote cluster. */

import { expect } from 'chai'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { addRule, type NewRule, replaceRule } from '../../../src/replication/admin/add.ts'
import { failureOf } from '../../support/outcomes.ts'

describe('the remote key of a rule', () => {
  it('is refused if it is temporary, before either cluster is called', async () => {
    const credentials = { accessKeyId: 'HTKEY', secretAccessKey: 'secret', sessionToken: 'token' }
    const rule = { remote: { meta: [], credentials } } as Partial<NewRule> as NewRule
    const { signal } = new AbortController()
    for (const call of [() => addRule(rule, createNodeEntropy(), signal), () => replaceRule(rule, signal)])
      expect((await failureOf(call())).message).to.include('is temporary')
  })
})
