/**
 * Cluster versions 3 to 6 behave the same in this build and in their releases: equal commands give equal replies, bytes and
 * digests. Both can therefore be members of one cluster, and a node can be rolled back.
 */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { Prng } from '../../../src/base/prng.ts'
import type { StoredAttributes } from '../../../src/core/meta/schema/attributes.ts'
import { bucketKeys, documentRecord, noSettings } from '../../../src/core/meta/schema/bucket-settings.ts'
import { type Command, decodeCommand, type Reply } from '../../../src/core/meta/schema/commands.ts'
import { commandsOf, randomCommand } from '../../compatibility/random-commands.ts'
import { type Release, release030, release040, release050, release060 } from '../../support/released.ts'
import { plain, type Released, replay, rows, stateMachineOf } from './released-apply.ts'
import { type Body, bucket, pairingId, Site } from './replica/site.ts'
import { play, step } from './walker.ts'
import { World } from './world.ts'

const dayMs = 86_400_000
const modes = ['GOVERNANCE', 'COMPLIANCE'] as const

/** One random write, setting, expiry or import from `peer`. Many are refused, and refusals must be equal too. */
function drawCommand(prng: Prng, site: Site, peer: Site): Body | undefined {
  const { world } = site
  const pick = <T>(items: readonly T[]): T => items[prng.below(items.length)] as T
  const key = pick(['a', 'a/b'])
  const versionId = pick(['', ...site.versions(key).map((version) => version.versionId)])
  const retention = { mode: pick(modes), untilMs: world.nowMs + prng.below(2 * dayMs) }
  const attributes = pick<StoredAttributes>([
    {},
    { tags: { n: `${prng.below(9)}` } },
    { legalHold: pick([true, false]) },
    { retention },
  ])
  const put = (): Body => site.putting(key, prng.below(1000), attributes)
  const importing = (): Body | undefined => {
    const seen = pick([undefined, ...peer.versions(key)])
    return seen && site.importing(seen, {}, pick([undefined, undefined, 'update', 'update', 'remove'] as const))
  }
  const expiring = (): Body => {
    const rulesIndex = world.get(bucketKeys.document('lifecycle', bucket), documentRecord)?.index ?? 0
    // Only the target with the right native version takes effect.
    const kind = pick(['current', 'noncurrent', 'marker'] as const)
    const targets = Array.from({ length: 30 }, (_, i) => ({
      kind,
      key,
      versionId,
      version: Math.max(0, world.index - i),
      kept: 0,
    }))
    return { kind: 'expire', commitId: site.commitId(), bucket, rulesIndex, targets }
  }
  const setting = (): Body =>
    pick<Body>([
      site.configuring({ versioning: pick(['Enabled', 'Suspended'] as const) }),
      site.configuring({ objectLock: { defaultRetention: { mode: pick(modes), days: 1, years: undefined } } }),
      { kind: 'setQuota', bucket, bytesMax: 1_000_000, objectsMax: 1 + prng.below(40) },
      site.changing({ kind: 'reportComplete', epoch: site.epoch, completeToMs: world.nowMs }),
    ])
  const update = (): Body => site.updating(key, versionId, attributes)
  const remove = (): Body => site.removing(key, versionId)
  return pick([put, put, update, update, remove, importing, importing, importing, importing, expiring, setting])()
}

/** Two paired buckets with lifecycle rules and an open upload, under clocks that jump both ways. */
function playSites(seed: number, version: number): World[] {
  const prng = new Prng(seed)
  const twoWay = seed % 2 === 0
  const objectLock = seed % 3 === 0 ? undefined : { defaultRetention: undefined }
  const sites = ([0, 1] as const).map((side) => {
    const site = Site.with({ versioning: 'Enabled', objectLock })
    if (version > 3) site.world.ok({ kind: 'raiseVersion', version })
    const documents = [{ name: 'lifecycle', json: '[]' }] as const
    site.world.ok({ kind: 'configureBucket', name: bucket, change: { set: noSettings, documents, removed: [] } })
    const upload = site.create('a')
    site.world.ok(site.part(upload, 1))
    return { upload, site: site.pair({ side, twoWay, role: twoWay || side === 0 ? 'primary' : 'replica' }) }
  })
  for (let round = 0; round < 100; round++) {
    const side = prng.below(2)
    const { site } = sites[side]!
    if (prng.below(20) === 0) for (const one of sites) one.site.world.nowMs += prng.below(400 * dayMs)
    site.world.nowMs += prng.below(10_000) - 4000
    const body = drawCommand(prng, site, sites[1 - side]!.site)
    if (body !== undefined) site.world.run(body)
  }
  return sites.map(({ site, upload }) => {
    site.world.run(site.changing({ kind: 'promote', id: pairingId, forced: true }))
    site.world.run(site.completion(upload, [1]))
    site.world.run(site.changing({ kind: 'unpair', id: pairingId }))
    site.emptyTrash()
    return site.world
  })
}

/** Message texts are not part of the state (rule 15). */
function withoutMessage(reply: Reply): unknown {
  return plain({ ...reply, message: undefined })
}

function describeVersion(version: number, unpack: () => Promise<Release>): void {
  let old: Released

  before(async () => {
    old = await stateMachineOf(await unpack())
  })

  function expectSame(world: World): void {
    expect(world.cluster().version).to.equal(version)
    const { map, replies } = replay(old, world.log)
    expect(world.log.map(({ reply }) => withoutMessage(reply))).to.deep.equal(replies.map(withoutMessage))
    expect(rows(world.map)).to.deep.equal(rows(map))
  }

  it('for objects, chunks and nodes', async () => {
    const steps = fc.array(step, { minLength: 20, maxLength: 100, size: 'max' })
    await fc.assert(
      fc.property(steps, (all) => expectSame(play(World.founded(4, version), all))),
      { numRuns: 40 },
    )
  })

  it('for versions, locks, lifecycle, quotas, uploads and imports', () => {
    const accepted = new Set<string>()
    for (let seed = 1; seed <= 30; seed++) {
      for (const world of playSites(seed, version)) {
        expectSame(world)
        for (const { payload, reply } of world.log) {
          const hadEffect =
            reply.ok && (reply.kind !== 'removed' || reply.removals.some(({ code }) => code === undefined))
          if (hadEffect) accepted.add(decodeCommand(payload).kind)
        }
      }
    }
    expect([...accepted]).to.include.members([
      'updateObject',
      'removeObjects',
      'importChange',
      'expire',
      'setQuota',
      'completeUpload',
    ])
  })

  /** No leader proposes a command that breaks an assertion, and a random one may. */
  function isApplicable(world: World, command: Command): boolean {
    // Version 4 uses the empty version id of an import, which 0.3.0 never proposes, to announce further fields.
    if (version === 3 && /"imported":\{[^}]*"versionId":""/.test(JSON.stringify(command))) return false
    try {
      const view = new old.StateView(world, old.readApplied(world))
      old.applyEntry(view, { index: world.index + 1, term: 1 }, old.decodeCommand(old.encodeCommand(command)))
      view.finish()
      return true
    } catch {
      return false
    }
  }

  it('for random commands of every kind', () => {
    const known = commandsOf(old.command)
    const accepted = new Set<string>()
    for (let seed = 1; seed <= 12; seed++) {
      const prng = new Prng(seed)
      const world = World.founded(4, version)
      for (let round = 0; round < 500; round++) {
        const command = {
          ...randomCommand(old.command, prng, known[prng.below(known.length)]!.tag)!,
          nowMs: world.nowMs,
        }
        if (isApplicable(world, command) && world.run(command).ok) accepted.add(command.kind)
      }
      expectSame(world)
    }
    expect(accepted.size).to.be.above(known.length / 2)
  })
}

describe('cluster version 3 gives the same state, replies and digest in the release 0.3.0', () =>
  describeVersion(3, release030))
describe('cluster version 4 gives the same state, replies and digest in the release 0.4.0', () =>
  describeVersion(4, release040))
describe('cluster version 5 gives the same state, replies and digest in the release 0.5.0', () =>
  describeVersion(5, release050))
describe('cluster version 6 gives the same state, replies and digest in the release 0.6.0', () =>
  describeVersion(6, release060))
