/**
 * A rolling upgrade at the Raft level: members of the released build and of this build share a cluster of version 1.
 * Elections finish whichever member fails, and no committed entry is lost.
 */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import type { Entry } from '../../../src/core/raft/types.ts'
import { release010 } from '../../support/released.ts'
import { type RaftBuild, TestNetwork, type TestNode } from './network.ts'

const ids = ['a', 'b', 'c', 'd', 'e'] as const

async function released(): Promise<RaftBuild> {
  const { cli } = await release010()
  const load = async (file: string): Promise<object> =>
    (await import(pathToFileURL(join(dirname(cli), '../core/raft', file)).href)) as object
  return { ...(await load('raft.js')), ...(await load('messages.js')) } as RaftBuild
}

/** A cluster in which some members run the released build. */
class Mixed {
  readonly network: TestNetwork
  readonly members: readonly TestNode[]
  readonly #leaders = new Map<number, string>()
  #writes = 0

  constructor(released: RaftBuild, old: readonly boolean[]) {
    const names = ids.slice(0, old.length)
    const programs = new Map(names.flatMap((id, i) => (old[i] === true ? [[id, released] as const] : [])))
    this.network = TestNetwork.of(names, {}, { clusterVersion: 1 }, programs)
    this.members = [...this.network.nodes.values()]
  }

  tick(count: number): void {
    for (let i = 0; i < count; i++) {
      this.network.tick(1)
      for (const node of this.members) this.#look(node)
    }
  }

  #look(node: TestNode): void {
    const { role, term } = node.raft.view
    if (role === 'leader') {
      expect(this.#leaders.get(term) ?? node.id, `one leader in term ${term}`).to.equal(node.id)
      this.#leaders.set(term, node.id)
    }
    for (const to of node.snapshots.splice(0)) {
      if (role === 'leader' && !this.network.down.has(to)) node.sendSnapshot(this.network.node(to))
    }
  }

  /** Checks that a leader commits an entry and that every running member receives it. */
  expectService(): TestNode {
    const text = `write ${++this.#writes}`
    for (let ticks = 0; ticks < 400; ticks++) {
      this.tick(1)
      const { leader } = this.network
      const written = leader?.raft.propose(utf8(text))
      if (leader === undefined || written?.ok !== true) continue
      this.tick(40)
      const running = this.members.filter(({ id }) => !this.network.down.has(id))
      if (running.every(({ applied }) => isText(applied[written.index - 1], text))) {
        this.network.checkAgreement()
        return leader
      }
    }
    throw new Error(`no leader serves: ${this.members.map(({ id, raft }) => `${id} ${raft.view.role}`).join(', ')}`)
  }
}

function isText(entry: Entry | undefined, text: string): boolean {
  return entry !== undefined && fromUtf8(entry.payload) === text
}

const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('tick' as const), count: fc.integer({ min: 1, max: 30 }) }) },
  fc.record({
    do: fc.constantFrom('kill' as const, 'restart' as const, 'transfer' as const, 'compact' as const),
    at: fc.nat(4),
  }),
  fc.record({ do: fc.constant('cut' as const), pairs: fc.array(fc.tuple(fc.nat(4), fc.nat(4)), { maxLength: 6 }) }),
  fc.record({ do: fc.constant('write' as const) }),
)

describe('raft with members of two releases', () => {
  let old: RaftBuild

  before(async () => {
    old = await released()
  })

  it('replaces each lost leader with one of either release (scenario 13)', () => {
    for (const programs of [
      [true, false, false],
      [false, true, false],
      [false, true, true],
      [true, false, true],
    ]) {
      const mixed = new Mixed(old, programs)
      const led = new Set<boolean>()
      for (let lost = 0; lost < 8; lost++) {
        const leader = mixed.expectService()
        mixed.network.kill(leader.id)
        const next = mixed.expectService()
        for (const { program } of [leader, next]) led.add(program === old)
        mixed.network.restart(leader.id)
      }
      expect(led.size, 'both programs led').to.equal(2)
    }
  })

  it('transfers leadership from one release to the other', () => {
    const mixed = new Mixed(old, [true, false, true, false])
    mixed.expectService()
    for (const to of ['a', 'b', 'c', 'd', 'b', 'a']) {
      const { leader } = mixed.network
      if (leader?.id === to) continue
      expect(leader?.raft.transfer(to)).to.equal(true)
      mixed.tick(5)
      expect(mixed.expectService().id).to.equal(to)
    }
  })

  it('recovers from any fault', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.boolean(), { minLength: 3, maxLength: 5 }),
        fc.array(step, { maxLength: 40, size: 'max' }),
        (programs, steps) => {
          const mixed = new Mixed(old, programs)
          const { network, members } = mixed
          const idOf = (at: number): string => (members[at % members.length] as TestNode).id
          for (const one of steps) {
            if (one.do === 'tick') mixed.tick(one.count)
            else if (one.do === 'cut') network.cut(one.pairs.map(([from, to]) => [idOf(from), idOf(to)] as const))
            else if (one.do === 'write') network.leader?.raft.propose(new Uint8Array(3))
            else if (one.do === 'kill') network.kill(idOf(one.at))
            else if (one.do === 'restart') network.restart(idOf(one.at))
            else if (one.do === 'transfer') network.leader?.raft.transfer(idOf(one.at))
            else {
              const node = network.node(idOf(one.at))
              const { applied } = node.raft.view
              if (applied > node.disk.base.index && !network.down.has(node.id)) node.compact(applied)
            }
          }
          network.heal()
          network.restart(...network.down)
          mixed.expectService()
        },
      ),
      { numRuns: 100 },
    )
  })
})
