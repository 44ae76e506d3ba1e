/** A seeded sequence of random files, applied to one simulated cluster. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { stringify } from 'yaml'
import { isStoreError } from '../../../src/model/errors.ts'
import { fileOf, onSite } from './kit.ts'

const one = (...values: unknown[]): fc.Arbitrary<unknown> => fc.constantFrom(...values)
const some = (fields: Record<string, fc.Arbitrary<unknown>>, ...requiredKeys: string[]): fc.Arbitrary<unknown> =>
  fc.record(fields, { requiredKeys })
const named = (names: string[], entry: (name: string) => fc.Arbitrary<unknown>): fc.Arbitrary<unknown> =>
  some(Object.fromEntries(names.map((name) => [name, entry(name)])))

const allow = (Action: string, more = {}): object => ({
  Statement: [{ Effect: 'Allow', Action, Resource: '*', ...more }],
})
const rights = {
  policies: fc.shuffledSubarray(['p1', 'readonly', 'monitor']),
  grants: named(['b-1', 'b-1/a/', 'b-2/'], () => one('read', 'write', 'none')),
}
const bucket = (name: string): fc.Arbitrary<unknown> =>
  some({
    ...(name === 'b-1'
      ? { versioning: one('on', 'suspended') }
      : { objectLock: one('on', { mode: 'GOVERNANCE', days: 1 }) }),
    encryption: one('on', false),
    quota: one('1GB', { objects: 5 }, {}, 'none'),
    lifecycle: one([], [{ Status: 'Enabled', Prefix: '', Expiration: { Date: '2040-01-01' } }]),
    cors: one('none', { CORSRules: [{ AllowedOrigins: ['*'], AllowedMethods: ['GET'] }] }),
    policy: one('none', allow('s3:GetObject', { Principal: { AWS: 'u1' }, Resource: `arn:aws:s3:::${name}/*` })),
    acl: one('private', [{ user: 'u1', permission: 'READ' }]),
    ownership: one('none', 'ObjectWriter'),
    publicAccessBlock: one('on', 'off', { ignorePublicAcls: true }),
    tags: one({}, { b: 1, a: '007' }),
    region: one('none', 'eu'),
    feed: one('on', 'off', { maxAge: '1d' }, { maxChanges: 9 }),
  })
const key = (user: string): fc.Arbitrary<unknown> =>
  some(
    {
      id: one(`${user}-a`, `${user}-b`),
      secret: one({ env: 'ALICE_SECRET' }, { env: 'OTHER' }),
      label: one('', 'web'),
      expires: one('never', '2040-01-01'),
      policy: one('none', allow('s3:*')),
      disabled: fc.boolean(),
    },
    'id',
    'secret',
  )
const trust = { issuer: 'https://id.example', audience: 'a', conditions: { sub: ['b', 1] } }
const setUp = some({
  quota: one('none', '1TiB'),
  buckets: named(['b-1', 'b-2'], bucket),
  policies: named(['p1', 'p2'], () => one(allow('s3:GetObject'), JSON.stringify(allow('admin:*'), null, 1))),
  groups: named(['g1', 'g2'], () => some(rights)),
  users: named(['u1', 'u2'], (name) =>
    some({
      ...rights,
      groups: fc.shuffledSubarray(['g1', 'g2']),
      disabled: fc.boolean(),
      requestLimit: one(1, 9, 'none'),
      keys: key(name),
    }),
  ),
  roles: named(['r1'], () => one({ ...trust, user: 'u1' }, { ...trust, groups: { staff: 'g1' }, consoleLogin: 'yes' })),
})
const removal = some({
  users: one('u1', ['u1', 'u2']),
  keys: one('u1-a', 'u2-b'),
  groups: one('g1', 'g2'),
  roles: one('r1'),
  policies: one('p1', 'p2'),
})

describe('apply with random files', () => {
  it(
    'does what the dry run said and then has nothing to do, or changes nothing',
    onSite(async ({ store, state }) => {
      const counts = { applied: 0, refused: 0 }
      const refusal = (error: unknown): string => {
        if (isStoreError(error) && ['NOT_FOUND', 'CONDITION_FAILED'].includes(error.code)) return error.message
        throw error
      }
      for (const content of await fc.sample(fc.oneof(setUp, setUp, fc.record({ remove: removal })), { numRuns: 40 })) {
        const text = stringify(content)
        const file = fileOf(text)
        const before = await state()
        const planned = await store.apply(file, { dryRun: true }).then(({ changes }) => changes, refusal)
        expect(await state(), text).to.eql(before)
        expect(await store.apply(file).then(({ changes }) => changes, refusal), text).to.eql(planned)
        const isRefused = typeof planned === 'string'
        const after = isRefused ? before : await state()
        if (!isRefused) expect((await store.apply(file)).changes, text).to.eql([])
        expect(await state(), text).to.eql(after)
        counts[isRefused ? 'refused' : 'applied']++
      }
      expect(counts.applied).to.be.above(15)
      expect(counts.refused).to.be.above(0)
    }),
  )
})
