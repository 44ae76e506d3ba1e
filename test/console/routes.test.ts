/** Every route of the console against every kind of caller. test/long/console/console-secure.test.ts adds a real cluster. */

import { expect } from 'chai'
import { routes } from '../../src/console/routes/table.ts'
import { builtInPolicy } from '../../src/core/auth/built-in.ts'
import { isAllowed } from '../../src/core/auth/evaluate.ts'
import { type BuiltInPolicyName, builtInPolicyNames } from '../../src/model/access/rules.ts'
import { clusterActions } from '../../src/model/access/actions.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { WebAnswer } from '../../src/ports/web.ts'
import { fakeStore, LoginKit, type RequestParts } from '../support/console.ts'
import { expectedRoutes, sampleInput, sampleUrl } from '../support/console-routes.ts'

function actionsOf(policy: BuiltInPolicyName): string[] {
  return Object.keys(clusterActions).filter((action) =>
    isAllowed([builtInPolicy(policy)], { action, resource: '*', context: {} }),
  )
}

function outcomeOf(answer: WebAnswer): 'passed' | 401 | 403 {
  const status = 'status' in answer ? answer.status : 200
  expect(answer.headers['content-security-policy']).to.include("frame-ancestors 'none'")
  // Neither may hide a refusal.
  expect(status).not.to.be.oneOf([413, 503])
  return status === 401 || status === 403 ? status : 'passed'
}

describe('console: routes and callers', () => {
  it('has an expectation for every route, and a route for every expectation (security rule 1)', () => {
    expect(routes.map(({ method, path }) => `${method} ${path}`)).to.have.members([...expectedRoutes.keys()])
  })

  for (const { method, path, permission } of routes) {
    it(`admits to ${method} ${path} only the callers with ${permission} (security rule 1)`, async () => {
      const { allowed, isPublic } = expectedRoutes.get(`${method} ${path}`)!
      const kit = new LoginKit()
      const ask = async (target: LoginKit, { headers = {} }: RequestParts = {}) =>
        outcomeOf(await target.ask(method, sampleUrl(path), { headers, body: sampleInput }))

      const expired = await kit.login('admin', actionsOf('admin'))
      kit.nowMs += 13 * 3_600_000
      const loggedOut = await kit.login('admin', actionsOf('admin'))
      await kit.ask('POST', '/api/logout', loggedOut)
      const valid = await kit.login('admin', actionsOf('admin'))
      const forged = { headers: { cookie: `holdfast-session-7490=${'A'.repeat(43)}` } }
      for (const caller of [{}, forged, expired, loggedOut]) {
        expect(await ask(kit, caller)).to.equal(allowed === 'anyone' ? 'passed' : 401)
      }
      for (const foreign of [
        { origin: 'http://other.example' },
        { origin: 'http://localhost:8000' },
        { 'sec-fetch-site': 'same-site' },
        { host: 'rebound.example:7490' },
      ]) {
        expect(await ask(kit, { headers: { ...valid.headers, ...foreign } })).to.equal(403)
      }
      expect(kit.calls).to.deep.equal([])

      // The cluster decides on buckets and objects, so the console must ask it with the caller's own key.
      const asksCluster = permission.startsWith('s3:')
      for (const policy of builtInPolicyNames) {
        const passes = allowed === 'anyone' || asksCluster || allowed.includes(policy)
        expect(await ask(kit, await kit.login(policy, actionsOf(policy))), policy).to.equal(passes ? 'passed' : 403)
        const users = new Set(kit.calls.splice(0).map((call) => call.split(' ')[0]))
        if (asksCluster || users.size > 0) expect([passes, ...users]).to.deep.equal([true, policy])
      }
      await kit.console.close()

      for (const readOnly of [false, true]) {
        const store = fakeStore(() => {
          throw new StoreError('DATA_LOST', 'the request reached the cluster')
        })
        const open = new LoginKit({ cluster: { store, readOnly } })
        expect(await ask(open), 'without a login').to.equal(readOnly && !isPublic ? 403 : 'passed')
        await open.console.close()
      }
    })
  }
})
