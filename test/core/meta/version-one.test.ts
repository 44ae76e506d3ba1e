/**
 * Cluster version 1 behaves the same in this build and in the released one: equal commands give equal replies, bytes
 * and digests. Both can therefore be members of one cluster, and a node can be rolled back.
 */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { type Command, decodeCommand, encodeCommand, versionOf } from '../../../src/core/meta/schema/commands.ts'
import type { Reply } from '../../../src/core/meta/schema/commands.ts'
import { newestVersion } from '../../../src/model/version.ts'
import { release010 } from '../../support/released.ts'
import { plain, type Released, replay, rows, stateMachineOf } from './released-apply.ts'
import { play, step } from './walker.ts'
import { id, World } from './world.ts'

/** Error messages that were reworded since the release. Version 1 neither stores nor hashes them. */
const rewordings = [
  ['acknowledgements in force', 'valid acknowledgements'],
  ['was collected', 'was garbage-collected'],
  ['draw a new one', 'generate a new one'],
  ['nothing is to trim', 'nothing to trim'],
  ['if-absent does not hold', 'the if-absent condition failed'],
  ['if-match does not hold', 'the if-match condition failed'],
] as const

/** A reply of the released build, in the current wording. */
function reworded(reply: Reply): Reply {
  if (reply.ok) return reply
  return { ...reply, message: rewordings.reduce((text, [from, to]) => text.replace(from, to), reply.message) }
}

/** The released build gives no reasons. Version 1 does not store them. */
function withoutReason(reply: Reply): unknown {
  return { ...reply, reason: undefined }
}

describe('cluster version 1', () => {
  let old: Released

  before(async () => {
    old = await stateMachineOf(await release010())
  })

  it('gives the same state, replies and digest in the released build', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 20, maxLength: 100, size: 'max' }), (steps) => {
        const world = play(World.founded(), steps)
        const { map, replies } = replay(old, world.log)
        expect(plain(world.log.map(({ reply }) => withoutReason(reply)))).to.deep.equal(plain(replies.map(reworded)))
        expect(rows(world.map)).to.deep.equal(rows(map))
      }),
      { numRuns: 60 },
    )
  })

  it('encodes version 1 commands with the tags that the released build reads', () => {
    const bare: Partial<Record<Command['kind'], true>> = {}
    for (const { payload } of play(World.founded(), []).log) {
      const command = decodeCommand(payload)
      bare[command.kind] = true
      expect(versionOf(command.kind, false)).to.equal(1)
      expect(plain(old.decodeCommand(payload))).to.deep.equal(plain(command))
    }
    expect(Object.keys(bare)).to.include.members(['found', 'registerNode', 'createBucket', 'grantLease'])
  })

  it('rejects version 2 commands, except the version upgrade itself', () => {
    const world = World.founded(1)
    const two = [
      { kind: 'setQuota', bucket: '', bytesMax: 1, objectsMax: 1 },
      { kind: 'openSession', session: id(1), ttlMs: 1 },
      { kind: 'keepSession', session: id(1) },
      { kind: 'closeSession', session: id(1) },
      { kind: 'expireSessions', sessions: [] },
      { kind: 'inSession', session: id(1), sequence: 1, lowest: 1, body: new Uint8Array(0) },
      { kind: 'reserveChunkIds', above: 1 },
      { kind: 'resumeDeletes' },
    ] as const
    for (const command of two) {
      expect(versionOf(command.kind, false)).to.equal(2)
      world.refused(command, 'INCOMPATIBLE_VERSION')
      expect(() => old.decodeCommand(encodeCommand({ ...command, nowMs: 1 } as Command))).to.throw()
    }
    world.ok({ kind: 'raiseVersion', version: 2 })
    for (const command of two) expect(world.run(command)).not.to.include({ code: 'INCOMPATIBLE_VERSION' })
  })

  it('accepts recovery commands, after which a rollback to the older build is impossible', () => {
    const world = World.founded(1)
    const { nextChunk } = world.cluster()
    world.refused({ kind: 'reserveChunkIds', above: nextChunk + 1 }, 'INCOMPATIBLE_VERSION')
    world.ok({ kind: 'recovered', incarnation: 2 })
    expect(world.cluster()).to.include({ version: 1, incarnation: 2, deletesHeld: true })
    expect(world.cluster().nextChunk).to.equal(nextChunk + 1024 * 65_536)
    world.ok({ kind: 'reserveChunkIds', above: nextChunk + 2000 * 65_536 })
    expect(world.cluster().nextChunk).to.equal(nextChunk + 2000 * 65_536)
    world.ok({ kind: 'resumeDeletes' })
    expect(world.cluster()).to.include({ version: 1, deletesHeld: false })
    world.refused({ kind: 'openSession', session: id(1), ttlMs: 1 }, 'INCOMPATIBLE_VERSION')
  })

  it('ends with the version upgrade, which is irreversible', () => {
    const world = World.founded(1)
    world.ok({ kind: 'raiseVersion', version: newestVersion })
    expect(world.effects).to.deep.equal([{ kind: 'cluster' }])
    world.ok({ kind: 'raiseVersion', version: 1 })
    expect([world.cluster().version, world.effects.length]).to.deep.equal([newestVersion, 0])
  })
})
