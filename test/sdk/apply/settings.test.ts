/** `store.apply` with the cluster's defaults, undo and the address. */

import { expect } from 'chai'
import { type EndpointSetting, noEndpoint } from '../../../src/model/endpoint/setting.ts'
import type { Observed } from '../../../src/sdk/apply/observe.ts'
import { planAddress } from '../../../src/sdk/apply/plan/address.ts'
import { Plan } from '../../../src/sdk/apply/plan/plan.ts'
import { readWanted } from '../../../src/sdk/apply/read/file.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { onCluster } from '../../cli/undo/kit.ts'
import { MetaKit } from '../../meta/kit.ts'
import { failureOf } from '../../support/outcomes.ts'
import { fileOf, onSite } from './kit.ts'

const dayMs = 86_400_000

describe('apply: defaults and undo', () => {
  it(
    'gives new buckets the defaults and the periods of the same file, once',
    onSite(async ({ store }) => {
      const file = fileOf(`defaults: { undo: 14d, encryption: on, objectOwnership: ObjectWriter, replicas: grow }
buckets: { fresh: { undo: 30d }, cache: { undo: off }, photos: { undo: default } }`)
      const before = await store.admin.defaults.get()
      const dry = await store.apply(file, { dryRun: true })
      expect(await store.admin.defaults.get()).to.eql(before)
      expect(await store.apply(file)).to.eql({ ...dry, dryRun: false })
      expect(dry.changes.map(({ action, kind, name }) => `${action} ${kind} ${name}`)).to.eql([
        'update defaults ',
        'create bucket fresh',
        'create bucket cache',
      ])
      expect((await store.buckets.get('fresh')).config).to.include({ encryption: 'cluster', ownership: 'ObjectWriter' })
      const { buckets } = await store.admin.undo.get()
      expect(buckets.map(({ name, periodMs }) => [name, periodMs / dayMs])).to.eql([
        ['cache', 0],
        ['fresh', 30],
        ['photos', 14],
      ])
      expect(await store.apply(file)).to.eql({ dryRun: false, changes: [], warnings: [] })
      await store.apply(fileOf('defaults: { objectOwnership: none }'))
      expect(await store.admin.defaults.get()).to.include({ objectOwnership: null, encryption: true, replicas: 'grow' })
    }),
  )

  it(
    'declares KMS keys for the buckets of the same file, and removes none',
    onSite(async ({ store }) => {
      const file = fileOf(`defaults: { kmsKeys: [alias/b, a] }
buckets: { fresh: { encryption: on, kms: { keyId: alias/b } }, photos: { kms: on } }`)
      await store.apply(file)
      expect((await store.buckets.get('fresh')).config.kms).to.eql({ keyId: 'alias/b' })
      expect((await store.buckets.get('photos')).config).to.deep.include({ encryption: 'cluster', kms: {} })
      for (const same of [file, fileOf('defaults: { kmsKeys: [b, default] }')])
        expect((await store.apply(same)).changes).to.eql([])
      const undeclared = fileOf('defaults: { kmsKeys: c }\nbuckets: { fresh: { kms: { keyId: d } } }')
      expect((await failureOf(store.apply(undeclared))).message).to.include('--kms-key d')
      await store.apply(fileOf('buckets: { fresh: { kms: off } }'))
      expect((await store.buckets.get('fresh')).config)
        .to.include({ encryption: 'cluster' })
        .and.not.have.property('kms')
      expect((await store.admin.defaults.get()).kmsKeys).to.eql(['a', 'b'])
    }),
  )

  it(
    'gives up kept versions only if that is confirmed, and none that the end result keeps',
    onSite(
      async ({ cluster, store }) => {
        const kept = async (): Promise<number | undefined> => {
          await cluster.sleep(3000)
          return (await store.admin.undo.get('photos')).buckets[0]?.objects
        }
        await store.apply(fileOf('defaults: { undo: 7d }'))
        await store.put('photos', 'a', 'text')
        await store.delete('photos', 'a')
        await store.apply(fileOf('defaults: { undo: off }\nbuckets: { photos: { undo: 7d } }'))
        await store.apply(fileOf('buckets: { photos: { undo: default } }\ndefaults: { undo: 7d }'))
        expect(await kept()).to.equal(1)
        const off = fileOf('buckets: { fresh: {} }\ndefaults: { undo: off }')
        for (const dryRun of [true, false])
          expect((await failureOf(store.apply(off, { dryRun }))).message).to.match(/line 2: .*1 version.*--yes/)
        expect([await kept(), (await store.buckets.list()).length]).to.eql([1, 1])
        const { warnings } = await store.apply(off, { confirm: true })
        expect(warnings.join()).to.include('can no longer be undone').and.include('gives up 1 version')
        expect(await kept()).to.equal(0)
      },
      { storages: 3 },
    ),
  )

  it(
    'needs the rights of each command',
    onSite(async ({ store, login }) => {
      await store.apply(
        fileOf(`policies: { watch: { Statement: [{ Effect: Allow, Action: [holdfast:Monitor, holdfast:ManageJobs, "s3:*"], Resource: "*" }] } }
users: { eve: { policies: [watch], keys: [{ id: eve-key, secret: { env: ALICE_SECRET } }] } }`),
      )
      for (const text of [
        'defaults: { encryption: on }',
        'defaults: { undo: 1d }',
        'buckets: { photos: { undo: 1d } }',
        'address: { name: s3.example.com }',
        'archives: { main: { to: /mnt/nas } }',
      ]) {
        const { code, message } = await failureOf(login('eve-key').apply(fileOf(text)))
        expect([code, message.slice(0, 17)], message).to.eql(['PERMISSION_DENIED', 'team.yaml, line 1'])
      }
    }),
  )
})

describe('apply: below cluster version 6', () => {
  it(
    'names the line and the upgrade',
    onCluster(
      async (t) => {
        for (const text of [
          'address: { name: s3.example.com }',
          'defaults: { replicas: grow }',
          'buckets: { photos: { undo: 1d } }',
          'archives: { main: { to: /mnt/nas } }',
        ]) {
          const { code, message } = await failureOf(t.near.admin.apply(fileOf(text)))
          expect(`${code} ${message}`).to.match(/^INCOMPATIBLE_VERSION team.yaml, line 1: .*holdfast upgrade/)
        }
      },
      { version: 5 },
    ),
  )

  it('puts no job into a batch, which an older member would apply differently', async () => {
    const calls = [{ createJob: { kind: 'archive', name: 'main', spec: '{}', state: '{}' } }]
    const { refusal } = await (await MetaKit.open(5)).call(metaMethods.batch, { calls })
    expect(refusal).to.include({ code: 'INCOMPATIBLE_VERSION' })
  })
})

describe('apply: the plan of the address', () => {
  const stored = { ...noEndpoint, address: '10.0.0.10', name: 's3.example.com' }

  function planOf(text: string, setting: EndpointSetting, isSuspended = false): Plan {
    const plan = new Plan()
    const observed = { endpoint: { setting, isSuspended } } as Observed
    planAddress(plan, readWanted(fileOf(`address: ${text}`)).address!, observed, false)
    return plan
  }

  it('keeps the parts that the file leaves out, and warns of those that clients lose', () => {
    expect(planOf('{ name: S3.example.com. }', stored).calls).to.eql([])
    expect(planOf('none', noEndpoint).calls).to.eql([])
    const moved = planOf('10.0.0.11', stored)
    expect(moved.calls[0]?.request.setEndpoint).to.eql({ ...stored, address: '10.0.0.11' })
    expect(moved.warnings.join()).to.include('clients can no longer use 10.0.0.10.')
    const removed = planOf('none', stored)
    expect(removed.calls[0]?.request.setEndpoint).to.eql(noEndpoint)
    expect(removed.warnings.join()).to.include('10.0.0.10 or s3.example.com')
  })

  it("gives a restored cluster no part of the original's address", () => {
    expect(() => planOf('{ name: s3.example.com }', stored, true)).to.throw('holdfast takeover')
    const own = planOf('{ name: copy.example.com }', stored, true)
    expect(own.calls[0]?.request.setEndpoint).to.eql({ ...noEndpoint, name: 'copy.example.com' })
  })
})
