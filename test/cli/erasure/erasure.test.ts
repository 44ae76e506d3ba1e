/** `holdfast erasure` and `store.erasure` on a real cluster in this process, and their texts for other clusters. */

import { inZones } from '../../support/erasure/nodes.ts'
import { expect } from 'chai'
import { showErasureStatus, showPolicySet } from '../../../src/cli/erasure/text.ts'
import { toleranceOf } from '../../../src/core/erasure/tolerance.ts'
import { openStore } from '../../../src/main/open-store.ts'
import { parseScheme } from '../../../src/model/erasure/scheme.ts'
import { errorTable } from '../../../src/model/errors.ts'
import { createErasure } from '../../../src/sdk/admin/erasure.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { MetaCaller } from '../../../src/sdk/meta/calls.ts'
import { v1 } from '../../../src/wire/messages.ts'
import { jsonOf, runHoldfast, type Said } from '../../support/command-line.ts'
import { fakeStore } from '../../support/console.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { type SmallCluster, startSmallCluster } from '../../support/s3/cluster.ts'

describe('holdfast erasure', () => {
  let cluster: SmallCluster
  const connect = (): Promise<Store> => openStore({ meta: [cluster.meta] }, { sessions: false })
  const run = (line: string): Promise<Said> => runHoldfast(line.split(' '), { connect })
  const json = (line: string): Promise<Record<string, unknown>> => jsonOf(run(`${line} --json`))

  before(async () => {
    cluster = await startSmallCluster({ storage: 4 })
    await cluster.store.buckets.create('photos')
  })
  afterEach(async () => {
    for (const { bucket } of (await cluster.store.erasure.status()).buckets) await cluster.store.erasure.off(bucket)
  })
  after(() => cluster.stop())

  it('answers with zeros, and adds nothing to the status, while no bucket has a policy', async () => {
    const zeros = { codedBytes: 0, pendingBytes: 0, savedBytes: 0, returningBytes: 0, skipped: [], isComplete: true }
    expect(await json('erasure status')).to.deep.include({ ...zeros, buckets: [] })
    expect((await run('erasure status')).out).to.include('no bucket uses erasure coding')
    for (const bucket of ['photos', '.volumes']) {
      expect((await cluster.store.erasure.status(bucket)).buckets[0]).to.deep.include({
        ...zeros,
        bucket,
        scheme: null,
      })
    }
    expect((await run('erasure status photos')).out).to.match(/^photos +off +-( +0 B){5}$/m)
    expect((await run('erasure off photos')).out).to.equal(
      'photos: erasure coding is off. All its data is replicated.\n',
    )
    expect((await run('status')).out)
      .to.match(/^ +usable .* with erasure coding at 2\+2$/m)
      .and.not.to.match(/^erasure/m)
    expect(await json('status')).to.include({ erasure: null })
  })

  it('sets policies, and shows them here and in the status', async () => {
    const result = await json('erasure set photos 2+2')
    expect(result).to.deep.include({ scheme: '2+2', afterMs: 0, spacePerByte: 2, spareNodes: 0, warnings: [] })
    expect(result).to.deep.include({ survives: { nodes: 2, zone: false, zoneAndNode: false } })
    expect(await json('erasure set .volumes 2+2')).to.include({ afterMs: 3_600_000, codesPuts: false })
    expect((await run('erasure set .volumes 2+2 --after 90m')).out).to.include('when they are 90m old')
    await until('the leader has counted', async () => (await cluster.store.erasure.status()).isComplete)
    expect((await run('erasure status')).out).to.match(/\n\.volumes +2\+2 +90m .*\nphotos +2\+2 +0s .*\n\(total\) /)
    expect((await run('status')).out).to.match(/^erasure +0 B coded, 0 B of disk space saved$/m)
    expect((await cluster.store.admin.status()).erasure).to.include({ buckets: 2 })
    for (const zero of ['0', '0s'])
      expect(await json(`erasure set photos 2+2 --after ${zero}`)).to.include({ afterMs: 0 })
  })

  it('keeps a stored delay, for which doctor names the faster setting', async () => {
    expect((await run('erasure set photos 2+2 --after 1d')).out).to.include('photos: puts store replicas.')
    expect(await json('erasure set photos 2+2')).to.include({ afterMs: 86_400_000, codesPuts: false })
    await run('erasure set .volumes 2+2')
    const faster = 'erasure set photos 2+2 --after 0s'
    await until('doctor offers it', async () => (await run('doctor')).out.includes(`holdfast ${faster}`))
    expect((await json('doctor'))['speed']).to.deep.include({ commands: [`holdfast ${faster}`] })
    expect((await run(faster)).out).to.include('photos: puts from 1 MB are stored as 2+2 stripes at once.')
    expect((await run('erasure status photos')).out).to.match(/^photos .* coded at once$/m)
    expect(await json('doctor')).not.to.have.property('speed')
  })

  for (const [line, code, message] of [
    ['set photos 4+2', 'CONDITION_FAILED', 'that have fewer than 2, or use 2+2, which fits'],
    ['set fotos 2+2', 'NOT_FOUND', 'photos'],
    ['off fotos', 'NOT_FOUND', 'photos'],
    ['status photo', 'NOT_FOUND', 'photos'],
    ['set photos 4+1', 'INVALID_ARGUMENT', 'use K+M, such as 4+2'],
    ['set photos/a 2+2', 'INVALID_ARGUMENT', 'bucket name'],
    ['set photos', 'USAGE', 'scheme'],
    ['set photos 2+2 --after 5', 'USAGE', 'add a unit'],
    ['set photos 2+2 --after -1h', 'USAGE', 'is not a time'],
    ['set photos 2+2 --after 9999d', 'USAGE', 'use 0s to 3650d'],
  ] as const) {
    it(`refuses "${line}"`, async () => {
      const said = await run(`erasure ${line}`)
      expect([said.code, said.out]).to.deep.equal([errorTable[code].exit, ''])
      expect(said.err).to.include(message)
      expect((await cluster.store.erasure.status()).buckets).to.deep.equal([])
    })
  }

  it('checks the arguments of SDK calls', async () => {
    const { erasure } = cluster.store
    const calls = [-1, 0.5, Number.NaN, 2 ** 50].map((afterMs) => erasure.set('photos', '2+2', { afterMs }))
    for (const error of await Promise.all(
      [...calls, erasure.set('photos', 4 as never), erasure.status('')].map(failureOf),
    )) {
      expect(error).to.include({ code: 'INVALID_ARGUMENT' })
    }
  })
})

describe('erasure coding in words', () => {
  const said = (scheme: string, ...zones: number[]): string =>
    showPolicySet({
      bucket: 'b',
      scheme,
      afterMs: 0,
      codesPuts: true,
      warnings: [],
      ...toleranceOf({ ...parseScheme(scheme), unit: 'node' }, inZones(zones)),
    })

  it('says which failures a scheme survives', () => {
    expect(said('4+2', 2, 2, 2).split('\n').slice(1, -1)).to.deep.equal([
      'A full stripe takes 1.5 bytes of disk for each byte. Three replicas take 3.',
      'On this cluster (6 nodes in 3 zones), 4+2 survives the loss of any 2 nodes, or of one zone.',
      'The loss of one zone and one more node can lose data.',
      'Three replicas survive the loss of any 2 nodes, or of one zone and one more node.',
      'There is no spare node to rebuild on: after a node is lost, stripes stay degraded until you replace it.',
    ])
    expect(said('4+2', 7)).to.include('2 nodes.\nThe loss of the zone can lose data.\nThree replicas survive the same.')
    expect(said('4+2', 7)).to.include('There is 1 spare node to rebuild on.')
    expect(said('4+2', 3, 2, 2)).to.include('1 spare node to rebuild on, but not in every zone')
    expect(said('6+3', 2, 2, 2, 2, 2))
      .to.include('any 3 nodes, or of one zone and one more node.')
      .and.not.include('can lose data')
  })

  it('warns if the replicas need more space than is free', async () => {
    const off = (freeForNewBytes: number): Promise<Said> => {
      const disks = [{ heard: true, state: 'ok', filesystem: '', capacityBytes: 900, usedBytes: 0, freeForNewBytes }]
      const store = fakeStore((name) =>
        Promise.resolve(
          name === 'erasure.off'
            ? { bucket: 'photos', returningBytes: 200, neededBytes: 300 }
            : { nodes: [{ health: 'up', disks }] },
        ),
      )
      return runHoldfast(['erasure', 'off', 'photos'], { connect: async () => store })
    }
    expect((await off(299)).err).to.include('the replicas need 300 B, and only 299 B is free')
    expect(await off(300)).to.include({ code: 0, err: '' })
  })

  it('sums all pages of the status, and explains what is not coded', async () => {
    const skipped = [new v1.SkippedData({ reason: 'too-small', objects: 2, bytes: 5, explanation: 'tiny' })]
    const common = { scheme: '4+2', afterMs: 60_000, codedBytes: 10, savedBytes: 15, pendingBytes: 4, skipped }
    const pages = [
      { buckets: [new v1.BucketErasure({ ...common, bucket: 'zoo', youngBytes: 3, complete: true })], next: 1 },
      { buckets: [new v1.BucketErasure({ ...common, bucket: 'art', returningBytes: 7, blocked: 'a\x1bb' })], next: 0 },
    ]
    const meta = { call: (_kind: string, { from }: { from: number }) => Promise.resolve(pages[from]) }
    const version = { requireS3: () => Promise.resolve() }
    const status = await createErasure({ clock: new ManualClock() }, meta as unknown as MetaCaller, version).status()
    expect(status.skipped).to.deep.equal([{ reason: 'too-small', explanation: 'tiny', objects: 4, bytes: 10 }])
    expect(showErasureStatus(status).split('\n')).to.deep.equal([
      'BUCKET   SCHEME  AFTER  CODED       PENDING  SAVED  RETURNING        SKIPPED  PUTS',
      'art      4+2     1m      10 B  at least 4 B   15 B        7 B   at least 5 B  replicas first',
      'zoo      4+2     1m      10 B           4 B   15 B        0 B            5 B  replicas first',
      '(total)                  20 B  at least 8 B   30 B        7 B  at least 10 B',
      '',
      'art: blocked: a\\u001bb',
      'art: pending and skipped data are still being counted',
      'art: 5 B in 2 objects stays replicated (too-small): tiny',
      'zoo: 3 B of the pending data is not 1m old yet',
      'zoo: 5 B in 2 objects stays replicated (too-small): tiny',
    ])
  })
})
