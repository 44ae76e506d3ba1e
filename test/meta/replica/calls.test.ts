/** Pairing and imports through the calls of the Meta service. */

import { expect } from 'chai'
import { versionIdAt } from '../../../src/core/meta/objects/versions.ts'
import { walkMax } from '../../../src/core/meta/replica/place.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { metaMethods as meta } from '../../../src/wire/methods.ts'
import { checkInvariants } from '../../core/meta/invariants.ts'
import { failureOf } from '../../support/outcomes.ts'
import { id } from '../kit.ts'
import { bucket, VersionKit } from '../rpc/data/version-kit.ts'

const terms = { id: id(0x9a), side: 1, role: 'replica', prefix: '', twoWay: false, peer: 'east/photos' }

describe('meta service: pairing and imports', () => {
  let kit: VersionKit
  let epoch: number

  const change = (request: holdfast.v1.ChangePairingRequest.$Properties) =>
    kit.meta.call(meta.changePairing, { bucket, id: terms.id, ...request })
  const at = (sequence: number) => ({ epoch, sequence, versionId: versionIdAt(sequence), modifiedMs: 5 })
  const marker = (key: string, version: holdfast.v1.VersionImport.$Properties) =>
    kit.meta.call(meta.importChange, { commitId: kit.newId(), bucket, key, kind: 'marker', version })

  async function listed(limit: number): Promise<string[]> {
    const all: string[] = []
    for (let from = {}; ;) {
      const { entries, hasMore } = await kit.meta.call(meta.listReplicaVersions, { bucket, limit, ...from })
      all.push(...entries.map(({ key, sequence }) => `${key} ${sequence}`))
      if (!hasMore) return all
      from = { after: entries.at(-1)?.key, afterSequence: entries.at(-1)?.sequence }
    }
  }

  beforeEach(async () => {
    kit = await VersionKit.open()
    await kit.configure({ versioning: 'Enabled' })
    await change({ pair: terms })
    epoch = (await change({ open: { generation: 1 } })).epoch
  })

  afterEach(() => checkInvariants(kit.world))

  it('shows the pairing, none after an unpairing, and NOT_FOUND for a missing bucket', async () => {
    const pairing = (name = bucket) => kit.meta.call(meta.getPairing, { name })
    await change({ reportComplete: { epoch, completeToMs: 70 } })
    await change({ promote: { forced: true } })
    const shown = await pairing()
    expect(shown.terms).to.include({ ...terms, role: 'primary' })
    expect(shown).to.include({ failovers: 1, completeToMs: 70 })
    expect(shown.promotion).to.include({ completeToMs: 70, forced: true })
    await change({ unpair: {} })
    expect((await pairing()).terms ?? undefined).to.equal(undefined)
    expect((await failureOf(pairing('photoz'))).details).to.include({ reason: 'no-bucket', suggestion: bucket })
  })

  it('refuses malformed requests', async () => {
    const badTerms = [{ id: 'x' }, { side: 2 }, { role: 'boss' }, { peer: '' }, { peer: 'a\nb' }, { prefix: 'a\0' }]
    const badVersions = [{ versionId: '' }, { versionId: 'x' }, { sequence: 2 ** 53 }, { replace: 'sometimes' }]
    const calls = [
      () => change({}),
      ...badTerms.map((bad) => () => change({ pair: { ...terms, ...bad } })),
      ...badVersions.map((bad) => () => marker('cat', { ...at(8), ...bad })),
      ...badVersions.map((bad) => () => kit.put('cat', 10, { imported: { ...at(8), ...bad } })),
    ]
    for (const call of calls) expect((await failureOf(call())).code).to.equal('INVALID_ARGUMENT')
  })

  it('refuses a version from another store below cluster version 4, before it proposes anything', async () => {
    const version = { ...at(8), versionId: '0d3c7c5e-0a54-4a0e-9d0b-6f1f0a9f3b11' }
    const { index } = kit.world.applied()
    const calls = [
      () => marker('cat', { ...version, isForeign: true }),
      () => kit.put('cat', 10, { imported: { ...at(8), keepsAge: true } }),
      () => kit.meta.call(meta.importChange, { commitId: kit.newId(), bucket, key: 'cat', kind: 'remove', version }),
    ]
    for (const call of calls) expect((await failureOf(call())).message).to.include('needs cluster version 4')
    expect(kit.world.applied().index).to.equal(index)
  })

  it('names the peer to a client whose change a replica refuses, before the upload too', async () => {
    const { outcomes } = await kit.meta.call(meta.removeObjects, { commitId: id(1), bucket, targets: [{ key: 'cat' }] })
    const checked = await failureOf(kit.meta.call(meta.checkCommit, { operations: [kit.putOf('cat')] }))
    for (const message of [outcomes[0]?.error?.message, checked.message]) expect(message).to.include('of east/photos')
  })

  it('checks the session and the quota of an import before the upload', async () => {
    const check = (imported: object) =>
      kit.meta.call(meta.checkCommit, { operations: [kit.putOf('cat', 10, { imported })] })
    await kit.put('cat', 10, { imported: at(8) })
    await kit.meta.call(meta.setQuota, { bucket, bytesMax: 15 })
    expect((await check(at(8))).bytesLeft).to.equal(5)
    expect((await failureOf(check(at(9)))).code).to.equal('QUOTA_EXCEEDED')
    expect((await failureOf(check({ ...at(8), epoch: 1 }))).details.reason).to.equal('import-fenced')
  })

  it('lists versions by key and sequence in pages of any size, and finds one by its id', async () => {
    const s3Etag = 'ab'.repeat(16)
    const { importResult } = await kit.put('a', 10, { imported: { ...at(30), updated: 33 }, attributes: { s3Etag } })
    expect(importResult).to.include({ outcome: 'applied', latestSequence: 0 })
    await kit.put('a', 10, { imported: { ...at(20), versionId: 'null' } })
    await kit.put('b', 10, { imported: { ...at(50), versionId: 'null' } })
    for (const key of ['a', 'a/b', 'b']) await marker(key, at(10))
    for (const limit of [1, 2, 0]) {
      expect(await listed(limit)).to.deep.equal(['a 30', 'a 20', 'a 10', 'a/b 10', 'b 50', 'b 10'])
    }
    const find = async (versionId: string) =>
      (await kit.meta.call(meta.listReplicaVersions, { bucket, prefix: 'a', versionId })).entries
    expect((await find(versionIdAt(30)))[0]).to.include({ sequence: 30, updated: 33, s3Etag, size: 10, modifiedMs: 5 })
    expect((await find(versionIdAt(10)))[0]).to.include({ isDeleteMarker: true, s3Etag: '', etag: '' })
    expect(await find(versionIdAt(20))).to.deep.equal([])
  })

  it('imports more versions of one key than apply can walk, oldest first, newest first and in between', async () => {
    const each = Array.from({ length: walkMax + 14 }, (_, i) => i)
    const order = [
      ...each.map((i) => 1e6 + 2 * i),
      ...each.map((i) => 9e5 - i),
      ...each.map((i) => 1e6 + 1 + 2 * ((i * 133) % each.length)),
    ]
    for (const sequence of order) await marker('cat', at(sequence))
    expect((await kit.put('cat', 10, { imported: at(8) })).importResult?.outcome).to.equal('applied')
    expect(await listed(0)).to.deep.equal([...order, 8].sort((a, b) => b - a).map((sequence) => `cat ${sequence}`))
  })
})
