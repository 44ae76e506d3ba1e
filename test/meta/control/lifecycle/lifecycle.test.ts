/** The lifecycle controller on the real state machine, in simulated time. */

import { expect } from 'chai'
import { versionIdOf } from '../../../../src/core/meta/objects/versions.ts'
import type { StoredAttributes, VersionImport } from '../../../../src/core/meta/schema/attributes.ts'
import { noSettings, type SettingsChange } from '../../../../src/core/meta/schema/bucket-settings.ts'
import { userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { noHold, timeVersion } from '../../../../src/core/meta/time/schema.ts'
import type { LifecycleRule } from '../../../../src/model/objects/bucket-config.ts'
import { hex } from '../fake-node.ts'
import { always, ControlWorld } from '../world.ts'
import { lifecyclePassRecord, workKeys, workVersion } from '../../../../src/core/meta/work/schema.ts'

const dayMs = 1000
const bucket = 'pets'
const everything = new Uint8Array(0)
const described = { contentType: 'a/b', metadata: userMetadataOf([]) }

describe('lifecycle rules', () => {
  let world: ControlWorld
  let ids = 0
  const commitId = (): string => hex(++ids).slice(24).padEnd(32, '0')

  async function run(command: Parameters<ControlWorld['propose']>[0]): Promise<void> {
    const reply = await world.propose(command)
    if (!reply.ok) throw new Error(reply.message)
  }

  function configure(set: Partial<SettingsChange['set']>, more: Partial<SettingsChange> = {}): Promise<void> {
    const change = { set: { ...noSettings, ...set }, documents: [], removed: [], ...more }
    return run({ kind: 'configureBucket', name: bucket, change })
  }

  function setRules(...rules: Partial<LifecycleRule>[]): Promise<void> {
    const json = JSON.stringify(rules.map((rule, at) => ({ id: `${at}`, enabled: true, filter: {}, ...rule })))
    return configure({}, { documents: [{ name: 'lifecycle', json }] })
  }

  function put(key: string, attributes?: StoredAttributes, imported?: VersionImport): Promise<void> {
    const content = { size: 0, etag: new Uint8Array(8), chunks: [], stagedPages: 0, copies: 1, concern: 'one' as const }
    const operations = [{ kind: 'put' as const, bucket, key, condition: always, ...content, ...described }]
    return run({
      kind: 'commitObjects',
      commitId: commitId(),
      lease: 0,
      operations,
      options: [{ attributes, imported }],
    })
  }

  function remove(key: string, versionId = ''): Promise<void> {
    const targets = [{ key, versionId, condition: {} }]
    return run({ kind: 'removeObjects', commitId: commitId(), bucket, targets, bypassGovernance: false, owner: [] })
  }

  function update(key: string, versionId: string, change: StoredAttributes): Promise<void> {
    const one = { bucket, key, versionId, change, removesRetention: false, ifVersion: 0 }
    return run({ kind: 'updateObject', commitId: commitId(), update: one, bypassGovernance: false })
  }

  function upload(key: string): Promise<void> {
    return run({ kind: 'createUpload', commitId: commitId(), bucket, key, attributes: {}, ...described })
  }

  const number = async (): Promise<number> => (await world.machine.queries.bucket(bucket))!.number
  const current = async (): Promise<string[]> =>
    (await world.machine.queries.objects(await number(), everything, everything, 1000)).map(({ key }) => key)
  const entries = async () => world.machine.queries.history(await number(), everything, everything, 1000)
  const history = async (): Promise<string[]> =>
    (await entries()).map(({ key, record }) => (record.isMarker ? `${key} marker` : key))
  const historyIds = async (): Promise<string[]> => (await entries()).map(({ record }) => versionIdOf(record.object))
  const uploads = async (): Promise<string[]> =>
    (await world.machine.queries.multipartUploads(await number(), everything, everything, 1000)).map(({ key }) => key)

  /** Sets the rule once everything is old, and runs `interfere` between the controller's read and its proposal. */
  async function race(query: 'objects' | 'history', rule: Partial<LifecycleRule>, interfere: () => Promise<void>) {
    await world.advance(2 * dayMs)
    const { queries } = world.machine
    const original = queries[query]
    let hasRun = false
    const read = async (...args: Parameters<typeof queries.objects>) => {
      Object.assign(queries, { [query]: original })
      const found = await original(...args)
      await interfere()
      hasRun = true
      return found
    }
    Object.assign(queries, { [query]: read })
    await setRules(rule)
    await world.advance(300)
    expect(hasRun).to.equal(true)
  }

  beforeEach(async () => {
    world = await ControlWorld.make([], { lifecycleDayMs: dayMs }, 3)
    await world.advance(dayMs - (world.clock.wallMs() % dayMs) + 100)
    await run({ kind: 'createBucket', name: bucket, commitId: commitId() })
  })

  afterEach(() => world.stopWithoutErrors())

  it('delete the objects that match, at the first midnight after their days', async () => {
    await setRules(
      { filter: { prefix: 'tmp/' }, expireDays: 1 },
      { filter: { tags: { a: 'b' } }, expireDays: 2 },
      { enabled: false, expireDays: 1 },
    )
    await Promise.all([put('tmp/a'), put('tagged', { tags: { a: 'b' } }), put('kept', { tags: { a: 'c' } })])
    await world.advance(1700)
    expect(await current()).to.deep.equal(['kept', 'tagged', 'tmp/a'])
    await world.advance(600)
    expect(await current()).to.deep.equal(['kept', 'tagged'])
    await world.advance(dayMs)
    expect(await current()).to.deep.equal(['kept'])
    expect((await world.machine.queries.bucket(bucket))?.objects).to.equal(1)
  })

  it('propose nothing under the prefix of a replica, until it is promoted', async () => {
    await Promise.all([put('in/a'), put('out')])
    const id = commitId()
    const terms = { id, side: 1, role: 'replica', prefix: 'in/', twoWay: false, peer: 'east/pets' } as const
    await run({ kind: 'changePairing', bucket, change: { kind: 'pair', ...terms } })
    await setRules({ expireDays: 1 })
    await world.advance(2300)
    const { index } = world.machine.applied()
    await world.advance(2 * dayMs)
    expect([await current(), world.machine.applied().index]).to.deep.equal([['in/a'], index])
    await run({ kind: 'changePairing', bucket, change: { kind: 'promote', id, forced: false } })
    await world.advance(dayMs)
    expect(await current()).to.deep.equal([])
  })

  it('count from the times of the source for an import that keeps its age', async () => {
    await run({ kind: 'raiseVersion', version: 4 })
    await configure({ versioning: 'Enabled' })
    const id = commitId()
    const terms = { id, side: 1, role: 'replica', prefix: '', twoWay: false, peer: 'minio/pets' } as const
    await run({ kind: 'changePairing', bucket, change: { kind: 'pair', ...terms } })
    await run({ kind: 'changePairing', bucket, change: { kind: 'open', id, generation: 1, isStranded: false } })
    const epoch = (await world.machine.queries.pairing(await number()))?.session[0]?.epoch ?? 0
    const times = { sequence: 1024, updated: 0, modifiedMs: world.clock.wallMs() - 20 * dayMs }
    for (const [key, keepsAge] of [
      ['new', undefined],
      ['old', true],
    ] as const) {
      for (const versionId of ['a'.repeat(32), 'b'.repeat(32)]) {
        const origin = { isForeign: true, keepsAge }
        await put(key, undefined, { epoch, versionId, ...times, replace: 'older', near: 0, withheld: [], origin })
      }
    }
    await run({ kind: 'changePairing', bucket, change: { kind: 'unpair', id } })
    await setRules({ expireDays: 10, noncurrentDays: 10 })
    await world.advance(2 * dayMs)
    expect([await current(), await history()]).to.deep.equal([['new'], ['new', 'old marker', 'old']])
    expect((await historyIds()).at(-1)).to.equal('b'.repeat(32))
  })

  it('stay dormant in a replica after the upgrade, until they are set again', async () => {
    await put('a')
    const id = commitId()
    const terms = { id, side: 1, role: 'replica', prefix: '', twoWay: false, peer: 'east/pets' } as const
    await run({ kind: 'changePairing', bucket, change: { kind: 'pair', ...terms } })
    await setRules({ expireDays: 1 })
    await run({ kind: 'raiseVersion', version: 4 })
    await run({ kind: 'changePairing', bucket, change: { kind: 'open', id, generation: 1, isStranded: false } })
    await world.advance(3 * dayMs)
    expect(await current()).to.deep.equal(['a'])
    await setRules({ expireDays: 1 })
    await world.advance(300)
    expect(await current()).to.deep.equal([])
  })

  it('spare a version that is owed to a copy, and from version 4 whatever the leader proposes', async () => {
    const terms = { id: commitId(), side: 0, role: 'primary', prefix: 'in/', twoWay: false, peer: 'east/pets' } as const
    await run({ kind: 'changePairing', bucket, change: { kind: 'pair', ...terms } })
    await Promise.all([put('in/a'), put('out')])
    await setRules({ expireDays: 1 })
    const rulesIndex = world.index
    await world.advance(3 * dayMs)
    await run({ kind: 'raiseVersion', version: 4 })
    const { version } = (await world.machine.queries.object(await number(), 'in/a'))!
    await run({
      kind: 'expire',
      commitId: commitId(),
      bucket,
      rulesIndex,
      targets: [{ kind: 'current', key: 'in/a', version }],
    })
    expect(await current()).to.deep.equal(['in/a'])
  })

  it('hide a version behind a marker, then remove the version, then the marker', async () => {
    await configure({ versioning: 'Enabled' })
    await put('a')
    await setRules({ expireDays: 1, noncurrentDays: 2 })
    await world.advance(2300)
    expect([await current(), await history()]).to.deep.equal([[], ['a marker', 'a']])
    await world.advance(2 * dayMs)
    expect(await history()).to.deep.equal(['a marker', 'a'])
    await world.advance(dayMs)
    expect(await history()).to.deep.equal(['a marker'])
    await world.advance(dayMs)
    await run({ kind: 'deleteBucket', name: bucket })
  })

  it('remove only the markers that have no versions', async () => {
    await configure({ versioning: 'Enabled' })
    await put('a')
    await remove('a')
    await remove('b')
    await setRules({ expireDeleteMarkers: true })
    await world.advance(300)
    expect(await history()).to.deep.equal(['a marker', 'a'])
  })

  it('keep the newest noncurrent versions of each key, across the steps of a scan', async () => {
    await configure({ versioning: 'Enabled' })
    for (let i = 0; i < 300; i++) await put(i < 127 ? 'a' : 'b')
    const before = await historyIds()
    await setRules({ noncurrentDays: 1, noncurrentKept: 20 })
    await world.advance(2900)
    expect(await historyIds()).to.deep.equal([...before.slice(0, 20), ...before.slice(126, 146)])
    expect(await current()).to.deep.equal(['a', 'b'])
  })

  it('abort old uploads and nothing else', async () => {
    for (let i = 0; i < 130; i++) await upload('tmp/a')
    await Promise.all([upload('other'), put('tmp/a')])
    await setRules({ filter: { prefix: 'tmp/' }, abortUploadDays: 1 })
    await world.advance(dayMs)
    await upload('tmp/young')
    await world.advance(1600)
    expect([await uploads(), await current()]).to.deep.equal([['other', 'tmp/young'], ['tmp/a']])
  })

  it('are carried on by the next leader', async () => {
    for (let i = 0; i < 300; i++) await put(`${i}`)
    await race('objects', { expireDays: 1 }, async () => world.resign())
    expect(await current()).to.have.length(300)
    world.back()
    await world.advance(800)
    expect(await current()).to.deep.equal([])
  })

  describe('with a stored pass', () => {
    const stored = () => world.machine.points.records.get(workKeys.lifecycle(bucket), lifecyclePassRecord)

    beforeEach(async () => {
      await run({ kind: 'raiseVersion', version: workVersion })
      for (let i = 0; i < 130; i++) await put(`${i}`)
      await setRules({ expireDays: 5 })
      await world.until('a pass has ended', () => stored() !== undefined)
    })

    it('start again when they change, and forget the pass when they are removed', async () => {
      await world.advance(2 * dayMs)
      world.resign()
      await setRules({ expireDays: 1 })
      world.back()
      await world.advance(600)
      expect(await current()).to.deep.equal([])
      await configure({}, { removed: ['lifecycle'] })
      expect(stored()).to.equal(undefined)
    })

    for (const [title, days] of [
      ['that a wrong clock has dated in the future', 365],
      ['of an earlier day', 0],
    ] as const) {
      it(`do not let one ${title} stand for today's`, async () => {
        world.resign()
        const cursor = { part: 0, prefix: 0, from: Uint8Array.of(0x39) }
        await run({
          kind: 'saveLifecyclePass',
          bucket,
          pass: { ...stored()!, cursor, midnightMs: stored()!.midnightMs + days * dayMs },
        })
        await world.advance(7 * dayMs)
        world.back()
        await world.advance(700)
        expect(await current()).to.deep.equal([])
      })
    }
  })

  it('spare an object that was replaced or retagged after the scan read it', async () => {
    for (const key of ['replaced', 'retagged', 'same']) await put(key, { tags: { a: 'b' } })
    await race('objects', { filter: { tags: { a: 'b' } }, expireDays: 1 }, async () => {
      await put('replaced', { tags: { a: 'b' } })
      await update('retagged', '', { tags: { a: 'c' } })
    })
    expect(await current()).to.deep.equal(['replaced', 'retagged'])
  })

  it('spare a version that became current, or one of the newest, after the scan read it', async () => {
    await configure({ versioning: 'Enabled' })
    for (const key of ['a', 'a', 'a', 'b', 'b', 'b']) await put(key)
    const [newer = '', older = '', newerOfB = ''] = await historyIds()
    await race('history', { noncurrentDays: 1, noncurrentKept: 1 }, async () => {
      await remove('a', newer)
      await remove('b', newerOfB)
      await remove('b', versionIdOf((await world.machine.queries.object(await number(), 'b'))!))
    })
    expect([await current(), await historyIds()]).to.deep.equal([['a', 'b'], [older]])
  })

  it('delete nothing once they are removed', async () => {
    await put('a')
    await race('objects', { expireDays: 1 }, () => configure({}, { removed: ['lifecycle'] }))
    await world.advance(2 * dayMs)
    expect(await current()).to.deep.equal(['a'])
  })

  it('delete nothing by a time that was set back during the scan', async () => {
    await put('a')
    await run({ kind: 'raiseVersion', version: timeVersion })
    const wallMs = world.clock.wallMs.bind(world.clock)
    let aheadMs = 365 * dayMs
    Object.assign(world.clock, { wallMs: () => wallMs() + aheadMs })
    await race('objects', { expireDays: 90 }, () => {
      aheadMs = 0
      return run({ kind: 'setTime', setsBack: true, record: noHold })
    })
    expect(await current()).to.deep.equal(['a'])
  })

  it('delete nothing once they are replaced', async () => {
    await put('a')
    await race('objects', { expireDays: 1 }, () => setRules({ expireDays: 100 }))
    expect(await current()).to.deep.equal(['a'])
  })

  it('spare locked versions until their lock ends, and propose nothing for them', async () => {
    await configure({ versioning: 'Enabled', objectLock: { defaultRetention: undefined } })
    await put('held', { legalHold: true })
    await put('retained', { retention: { mode: 'GOVERNANCE', untilMs: world.clock.wallMs() + 4 * dayMs } })
    await Promise.all([put('held'), put('retained')])
    await setRules({ noncurrentDays: 1 })
    const { index } = world
    await world.advance(3500)
    expect([await history(), world.index]).to.deep.equal([['held', 'retained'], index])
    await world.advance(2 * dayMs)
    expect(await history()).to.deep.equal(['held'])
  })

  it('cannot bypass a retention, whatever the leader proposes', async () => {
    await configure({ versioning: 'Enabled', objectLock: { defaultRetention: undefined } })
    await put('a', { retention: { mode: 'GOVERNANCE', untilMs: world.clock.wallMs() + 9 * dayMs } })
    await put('a')
    await setRules({ noncurrentDays: 1 })
    const rulesIndex = world.index
    const { object } = (await entries())[0]!.record
    const targets = [
      { kind: 'noncurrent' as const, key: 'a', versionId: versionIdOf(object), version: object.version, kept: 0 },
    ]
    await run({ kind: 'expire', commitId: commitId(), bucket, rulesIndex, targets })
    expect(await history()).to.deep.equal(['a'])
  })

  it('rest while deletes are held after a recovery', async () => {
    await put('a')
    await race('objects', { expireDays: 1 }, async () => {
      world.incarnation = 2
      await run({ kind: 'recovered', incarnation: 2 })
    })
    const { index } = world
    await world.advance(3 * dayMs)
    expect([await current(), world.index]).to.deep.equal([['a'], index])
    await run({ kind: 'resumeDeletes' })
    await world.advance(300)
    expect(await current()).to.deep.equal([])
  })

  it('read nothing while no bucket has any', async () => {
    await setRules({ expireDays: 1 })
    await configure({}, { removed: ['lifecycle'] })
    await world.advance(2 * dayMs)
    let reads = 0
    Object.assign(world.machine.queries, { bucketsWithLifecycle: async () => (reads++, []) })
    await world.advance(2 * dayMs)
    expect(reads).to.equal(0)
  })
})
