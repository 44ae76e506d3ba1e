/** Which marks the history of a state contains (docs/RULES.md, history rules 1 and 5). */

import { expect } from 'chai'
import { applyEntry, applyNothing } from '../../../src/core/meta/apply.ts'
import { containsMark, currentMark, isGivenUp, readHold, recordsOf } from '../../../src/core/meta/history/read.ts'
import type { Command } from '../../../src/core/meta/schema/commands.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { clusterRecord } from '../../../src/core/meta/schema/records.ts'
import { readApplied, StateView } from '../../../src/core/meta/view.ts'
import type { Proposal } from '../../../src/meta/control/runtime/leader-context.ts'
import { applyIdGap, restoreIdGap } from '../../../src/meta/recovery/id-gap.ts'
import { leaseSpan } from '../../../src/model/ids.ts'
import type { Kv } from '../../../src/ports/kv.ts'
import { MemoryKvFactory } from '../../support/fakes/memory-kv.ts'
import { id } from './world.ts'

describe('the history of the metadata', () => {
  let kv: Kv
  const begin = (number: number): Proposal => ({ kind: 'beginLeadership', id: id(number) })
  const lease: Proposal = { kind: 'grantLease', ttlMs: 1000 }
  const contains = (number: number, index: number): boolean =>
    containsMark(recordsOf(kv), { leadership: id(number), index })

  async function apply(term: number, ...entries: (Proposal | 'no-op')[]): Promise<void> {
    const view = new StateView(kv, readApplied(kv))
    for (const entry of entries) {
      const position = { index: view.applied.index + 1, term }
      if (entry === 'no-op') applyNothing(view, position)
      else expect(applyEntry(view, position, { ...entry, nowMs: 1 } as Command).reply.ok).to.equal(true)
    }
    await kv.batch(view.finish(), { sync: true })
  }

  beforeEach(async () => {
    kv = await new MemoryKvFactory().open('state')
    await apply(1, { kind: 'found', clusterId: id(9), version: 5 }, begin(1), lease)
  })

  it('skips a number of leases that depends on the leadership, once, and only if it grants one (history rule 3)', async () => {
    const leases = (): number => recordsOf(kv).get(keys.cluster(), clusterRecord)!.nextChunk / leaseSpan
    const before = leases()
    await apply(2, begin(900))
    await apply(3, begin(500), { kind: 'grantOwnedLease', ttlMs: 1000, owner: 'ann' }, lease)
    expect(leases()).to.equal(before + 502)
    expect(kv.getSync(keys.leaseOwner((before + 500) * leaseSpan))).not.to.equal(undefined)
  })

  it('contains its own marks, and none that is ahead or of another leadership', async () => {
    expect([contains(1, 2), contains(1, 3), contains(1, 4), contains(2, 2)]).to.eql([true, true, false, false])
    await apply(1, begin(1))
    expect(currentMark(recordsOf(kv))).to.eql({ leadership: id(1), index: 4 })
  })

  it('ends a leadership before the no-op of the next term', async () => {
    await apply(2, 'no-op', lease)
    expect(currentMark(recordsOf(kv))).to.eql({ leadership: id(1), index: 3 })
    await apply(3, 'no-op', begin(2))
    expect([contains(1, 3), contains(1, 4), contains(2, 7)]).to.eql([true, false, true])
  })

  it('ends a leadership before the id gap of a restore', async () => {
    await applyIdGap(kv, restoreIdGap)
    await apply(2, 'no-op', begin(2))
    expect([contains(1, 3), contains(1, 4)]).to.eql([true, false])
  })

  it('lists the newest evidence, and gives up the unlisted too', async () => {
    const marks = Array.from({ length: 40 }, (_, at) => ({ leadership: id(100 + at), index: at }))
    for (const { leadership: history, index } of marks) {
      const evidence = {
        kind: 'disk',
        machine: 'a',
        place: `/disk${index}`,
        timeMs: 1,
        index,
        dataDirectory: '',
      } as const
      await apply(1, { kind: 'noteOtherHistory', history, evidence })
    }
    const records = recordsOf(kv)
    const { evidence } = readHold(records)
    expect([evidence.length, evidence[0]?.place]).to.eql([32, '/disk39'])
    expect(marks.filter((mark) => isGivenUp(records, mark))).to.eql([])
    await apply(1, { kind: 'resumeDeletes' })
    expect(marks.filter((mark) => isGivenUp(records, mark))).to.eql(marks)
    expect(isGivenUp(records, { leadership: id(7), index: 1 })).to.equal(false)
    expect(marks.filter((mark) => isGivenUp(records, { ...mark, index: mark.index + 1 }))).to.eql([])
  })
})
