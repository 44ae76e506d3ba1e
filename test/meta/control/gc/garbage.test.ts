/** How fast the references of deleted objects are dropped. */

import { expect } from 'chai'
import type { MetaConfig } from '../../../../src/config/types.ts'
import { graceFloorMs } from '../../../../src/core/space/claims.ts'
import { limits } from '../../../../src/model/limits.ts'
import type { Env } from '../../../../src/ports/env.ts'
import { type ControlDeps, LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { Garbage } from '../../../../src/meta/control/gc/garbage.ts'
import { ManualClock } from '../../../support/fakes/manual-clock.ts'
import { turn } from '../../../support/turns.ts'
import { hex } from '../fake-node.ts'
import { silentLog } from '../../../support/fakes/sinks.ts'

const objects = 2000

/** A trash of objects deleted one per millisecond. Proposals are committed together. */
class Trash {
  readonly clock = new ManualClock()
  readonly manifests = new Map<string, number>()
  /** Where each list of the trash began. */
  readonly begins: number[] = []
  readonly rounds: number[] = []
  #proposed: (() => void)[] = []
  readonly garbage: Garbage

  constructor(chunksEach = 1) {
    this.clock.advance(1_000_000)
    for (let i = 0; i < objects; i++) this.manifests.set(hex(i + 1), 1000 + i)
    const queries = {
      trash: async (beforeMs: number, limit: number, fromMs = 0) => {
        this.begins.push(fromMs)
        const found = [...this.manifests].filter(([, sinceMs]) => sinceMs >= fromMs && sinceMs <= beforeMs)
        return found.slice(0, limit).map(([manifest, sinceMs]) => ({ manifest, sinceMs, nextPage: 0 }))
      },
      garbage: async () => [],
    }
    const propose = () => new Promise((resolve) => this.#proposed.push(() => resolve({ ok: true })))
    const env = { clock: this.clock, log: silentLog } as unknown as Env
    const cluster = () => ({ version: 9, incarnation: 1, deletesHeld: false })
    const replicator = { propose, clusterIncarnation: () => 1 }
    const points = { records: { get: () => undefined }, page: () => Array.from({ length: chunksEach }) }
    const deps = { machine: { queries, points, cluster }, replicator } as unknown as ControlDeps
    this.garbage = new Garbage(new LeaderContext(1, env, deps, { gcGraceMs: 1000 } as MetaConfig))
    this.clock.advance(graceFloorMs)
  }

  async empty(commitMs = 2): Promise<void> {
    this.garbage.start()
    for (let idle = 0; idle < 5;) {
      await turn()
      const proposed = this.#proposed
      this.#proposed = []
      idle = proposed.length === 0 ? idle + 1 : 0
      if (proposed.length === 0) continue
      this.rounds.push(proposed.length)
      this.clock.advance(commitMs)
      for (const manifest of [...this.manifests.keys()].slice(0, proposed.length)) this.manifests.delete(manifest)
      for (const commit of proposed) commit()
    }
  }
}

describe('references of deleted objects', () => {
  for (const commitMs of [2, 200]) {
    it(`are dropped many at a time if the objects are small and a commit takes ${commitMs} ms`, async () => {
      const trash = new Trash()
      await trash.empty(commitMs)
      expect(trash.manifests.size).to.equal(0)
      expect(trash.rounds.length).to.be.lessThan(objects / 50)
    })
  }

  it('are dropped in small batches when each one delays clients', async () => {
    const trash = new Trash(limits.pageChunksMax / 2)
    await trash.empty()
    expect(trash.manifests.size).to.equal(0)
    expect(Math.max(...trash.rounds)).to.be.at.most(2)
  })

  it('are found even if their timestamp is earlier than that of dropped ones', async () => {
    const trash = new Trash()
    await trash.empty()
    trash.manifests.set(hex(objects + 1), 500)
    trash.garbage.trash(500)
    await trash.empty()
    expect(trash.manifests.size).to.equal(0)
  })

  it('are not scanned again in a range that is already dropped', async () => {
    const trash = new Trash()
    await trash.empty()
    const again = trash.begins.filter((fromMs) => fromMs === 0)
    expect(again.length, 'only the first list').to.equal(1)
  })
})
