/** The erasure coding calls on the real state machine, with a leader whose nodes and surveys the test sets. */

import { expect } from 'chai'
import type { ErasureSurvey } from '../../../../src/model/erasure/progress.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { bucket as stripedBucket, chunkBytes, onStripes } from '../../../support/stripes.ts'
import { id, MetaKit } from '../../kit.ts'

const photos = { bucket: 'photos', scheme: '4+2', afterMs: 5000 }
const survey: ErasureSurvey = {
  pendingBytes: 70,
  youngBytes: 20,
  skipped: [{ reason: 'too-small', objects: 3, bytes: 9 }],
  surveyedMs: 1234,
  isComplete: true,
  blocked: 'repair comes first',
}

/** Six nodes in three zones. */
async function openLeader(version = 3) {
  const kit = await MetaKit.open(version)
  const nodes = ['a', 'a', 'b', 'b', 'c', 'c'].map((zone, at) => ({
    id: `s${at + 1}`,
    health: 'up',
    record: { zone, mode: 'active' },
  }))
  const disks = nodes.map((node) => ({ record: { node: node.id, removed: false } }))
  const placement = { scatterWidth: 0 }
  const erasure = { survey: () => Promise.resolve(survey) }
  const current = { topology: { nodes, disks }, context: { config: { placement }, version }, erasure }
  Object.defineProperty(kit.control, 'current', { value: current })
  return { kit, nodes, disks, placement, erasure }
}

describe('meta service: erasure coding', () => {
  it('sets, reports and clears a policy', async () => {
    const { kit } = await openLeader()
    const { tolerance, warnings } = await kit.call(meta.setErasure, photos)
    expect([tolerance?.nodes, tolerance?.zones, warnings]).to.deep.equal([6, 3, []])
    const [bucket] = (await kit.call(meta.erasureStatus, {})).buckets
    expect(bucket).to.include({ ...photos, pendingBytes: 70, youngBytes: 20, complete: true, blocked: survey.blocked })
    expect(bucket?.skipped[0]).to.include(survey.skipped[0])
    await kit.call(meta.clearErasure, { name: 'photos' })
    expect((await kit.call(meta.erasureStatus, {})).buckets).to.deep.equal([])
    const [cleared] = (await kit.call(meta.erasureStatus, { bucket: 'photos' })).buckets
    expect(cleared).to.include({ bucket: 'photos', scheme: '', pendingBytes: 0, complete: true })
  })

  it('gives a new policy an hour, and new buckets no scheme, below cluster version 7', async () => {
    const { timing } = await (await openLeader()).kit.call(meta.setErasure, { ...photos, keepsDelay: true })
    expect(timing).to.include({ afterMs: 3_600_000, codesPuts: false })
    const { kit } = await openLeader(6)
    const error = await failureOf(kit.call(meta.setDefaults, { erasure: '4+2' }))
    expect(error).to.include({ code: 'INCOMPATIBLE_VERSION' })
    expect((await kit.call(meta.setDefaults, { erasure: 'off' })).erasure).to.equal('')
  })

  it('counts nodes that are down or in maintenance, with a warning', async () => {
    const { kit, nodes } = await openLeader()
    nodes[0]!.health = 'down'
    nodes[3]!.record.mode = 'maintenance'
    const { tolerance, warnings } = await kit.call(meta.setErasure, photos)
    expect(tolerance?.nodes).to.equal(6)
    expect(warnings.join()).to.include('nodes s1, s4 are down or in maintenance')
  })

  const obstacles: Record<string, [string, (leader: Awaited<ReturnType<typeof openLeader>>) => unknown]> = {
    'a draining node': ['the cluster has 5', ({ nodes }) => (nodes[0]!.record.mode = 'draining')],
    'a removed node': ['the cluster has 5', ({ nodes }) => (nodes[0]!.record.mode = 'decommissioned')],
    'a node without a disk': ['the cluster has 5', ({ disks }) => (disks[0]!.record.removed = true)],
    'uneven zones': ['at most 2 in one zone, and the cluster has 5', ({ nodes }) => (nodes[0]!.record.zone = 'b')],
    'a scatter width': ['--scatter-width 4', ({ placement }) => (placement.scatterWidth = 4)],
  }
  for (const [name, [message, arrange]] of Object.entries(obstacles)) {
    it(`refuses a scheme because of ${name}, and can still clear the policy`, async () => {
      const leader = await openLeader()
      const { kit } = leader
      await kit.call(meta.setErasure, photos)
      arrange(leader)
      const { index } = kit.log
      const error = await kit.refused(meta.setErasure, photos)
      expect([error.code, error.outcome, kit.log.index]).to.deep.equal(['CONDITION_FAILED', 'definite', index])
      expect(error.message).to.include(message)
      await kit.call(meta.clearErasure, { name: 'photos' })
      expect((await kit.call(meta.erasureStatus, {})).buckets).to.deep.equal([])
    })
  }

  it('refuses bad input, and suggests a bucket only to callers who may change policies', async () => {
    const { kit } = await openLeader()
    for (const bad of [{ scheme: '' }, { scheme: '4+1' }, { bucket: '' }, { bucket: 'A' }, { afterMs: 2 ** 50 }]) {
      expect((await kit.refused(meta.setErasure, { ...photos, ...bad })).code).to.equal('INVALID_ARGUMENT')
    }
    const errors = [
      await kit.refused(meta.setErasure, { ...photos, bucket: 'fotos' }),
      await kit.refused(meta.clearErasure, { name: 'fotos' }),
      await kit.refused(meta.erasureStatus, { bucket: 'fotos' }),
    ]
    expect(errors.map(({ code, details }) => [code, details.suggestion])).to.deep.equal([
      ['NOT_FOUND', 'photos'],
      ['NOT_FOUND', 'photos'],
      ['NOT_FOUND', undefined],
    ])
  })

  it(
    'warns that stripes keep their scheme, and counts them as returning once the policy is off',
    onStripes({}, async (cluster) => {
      const { erasure, admin } = cluster.store
      await cluster.put('a', 7)
      await cluster.convert('4+2')
      expect((await erasure.set(stripedBucket, '4+2')).warnings).to.deep.equal([])
      expect((await erasure.set(stripedBucket, '2+2')).warnings.join()).to.include('existing stripes keep their scheme')
      const { codedBytes, savedBytes } = await erasure.status()
      expect(codedBytes).to.equal(7 * chunkBytes)
      await admin.repair.pause({ forMs: 60_000 })
      expect(await erasure.off(stripedBucket)).to.include({ returningBytes: codedBytes, neededBytes: savedBytes })
      const returning = { codedBytes: 0, savedBytes, returningBytes: codedBytes }
      const [status] = (await erasure.status()).buckets
      expect(status).to.include({ ...returning, scheme: null })
      expect(status?.blocked).to.include('repair is held')
      expect((await admin.status()).erasure).to.deep.equal({ ...returning, buckets: 0 })
    }),
  )

  it('needs cluster version 3', async () => {
    const { kit } = await openLeader(2)
    for (const error of [
      await kit.refused(meta.setErasure, photos),
      await kit.refused(meta.clearErasure, { name: 'photos' }),
      await kit.refused(meta.erasureStatus, {}),
    ]) {
      expect([error.code, error.message.includes('holdfast upgrade')]).to.deep.equal(['INCOMPATIBLE_VERSION', true])
    }
  })

  it('ends a page at 256 buckets, or when the surveys are slow', async () => {
    const { kit, erasure } = await openLeader()
    const names = Array.from({ length: 260 }, (_, at) => `bucket-${at}`)
    for (const [at, name] of names.entries()) {
      await kit.call(meta.createBucket, { name, commitId: id(100 + at) })
      await kit.call(meta.setErasure, { ...photos, bucket: name })
    }
    const first = await kit.call(meta.erasureStatus, {})
    const second = await kit.call(meta.erasureStatus, { from: first.next })
    expect([first.buckets.length, second.next]).to.deep.equal([256, 0])
    expect([...first.buckets, ...second.buckets].map(({ bucket }) => bucket)).to.deep.equal(names)
    erasure.survey = async () => {
      kit.clock.advance(600)
      return survey
    }
    const slow = await kit.call(meta.erasureStatus, {})
    expect([slow.buckets.length, slow.next > 0]).to.deep.equal([2, true])
  })
})
