/** The comparison of two images, and the pure decisions of the check of a state. */

import { expect } from 'chai'
import { concatBytes, putU32, utf8 } from '../../../src/base/bytes.ts'
import type { Files } from '../../../src/ports/files.ts'
import { chooseStep } from '../../../src/server/backups/choice.ts'
import { compareImages, mayReplace } from '../../../src/server/check/compare.ts'
import { judgeByPeers, mayStop, planCheck } from '../../../src/server/check/plan.ts'
import { changed, outvoted, readCheck, wasOutvoted, writeCheck } from '../../../src/server/check/record.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { release060 } from '../../support/released.ts'

async function* piecesOf(records: ReadonlyMap<string, string>, perPiece: number): AsyncGenerator<Uint8Array> {
  const packed = [...records.keys()].sort().map((key) => {
    const head = new Uint8Array(8)
    putU32(head, 0, key.length)
    putU32(head, 4, records.get(key)!.length)
    return concatBytes([head, utf8(key), utf8(records.get(key)!)])
  })
  for (let at = 0; at < packed.length; at += perPiece) yield concatBytes(packed.slice(at, at + perPiece))
}

describe('the comparison of two images', () => {
  it('counts each changed, missing and surplus record, however the pieces are cut', async () => {
    for (let seed = 1; seed <= 300; seed++) {
      const random = new Seeded(seed)
      const left = new Map(Array.from({ length: random.below(12) }, () => [`k${random.below(20)}`, 'same']))
      const right = new Map(left)
      for (let changes = random.below(4); changes > 0; changes--) {
        const key = `k${random.below(20)}`
        if (random.chance(0.5)) right.delete(key)
        else right.set(key, 'else')
      }
      const expected = [...new Set([...left.keys(), ...right.keys()])].filter((key) => left.get(key) !== right.get(key))
      const { count } = await compareImages(piecesOf(left, 2), piecesOf(right, 1 + random.below(3)), 0)
      expect(count, `seed ${seed}`).to.equal(expected.length)
    }
  })
})

describe('the decisions of the check of a state', () => {
  const record = { node: 'm1', clusterIncarnation: 1, goodIndex: 0, wrongIndex: 0 }
  const backups = [40, 30, 20, 10].map((index) => ({ incarnation: 1, index, node: 'm1', bytes: 100 }))
  const journal = (startIndex: number, index: number, bytes = 1) => ({
    startIndex,
    end: { incarnation: 1, index, digest: 0 },
    files: [{ startIndex, bytes }],
  })
  const plan = (change: object, journals = [journal(5, 50)], stored = backups): unknown[] => {
    const whole = { ...record, isCompared: true, problem: '', wantsRebuild: false, ...change }
    const { base, target } = planCheck(whole, stored, journals)
    return [base?.index, target?.index]
  }

  it('starts at the last good backup, or else at the oldest one', () => {
    expect([plan({}), plan({ goodIndex: 30 }), plan({ goodIndex: 40 })]).to.eql([
      [10, 40],
      [30, 40],
      [40, undefined],
    ])
  })

  it('uses no backup of another member or of a replaced state', () => {
    const mixed = backups.map((one) => (one.index % 30 === 10 ? { ...one, node: 'm2' } : one))
    expect(plan({}, undefined, mixed)).to.eql([20, 30])
    expect(plan({ goodIndex: 15, wrongIndex: 35 })).to.eql([40, undefined])
  })

  it('keeps no backup that a journal does not continue, or whose journal has grown too large', () => {
    expect(plan({ goodIndex: 10 }, [journal(5, 22), journal(25, 50)])).to.eql([30, 40])
    expect(plan({ goodIndex: 10 }, [journal(5, 26), journal(25, 50)])).to.eql([10, 40])
    expect(plan({}, [])).to.eql([undefined, undefined])
    expect(plan({}, [journal(5, 50, 2 ** 31)])).to.eql([undefined, undefined])
  })

  it('replaces a member only if a majority has one other state', () => {
    const same = { count: 0, checksum: 0 }
    const [one, other] = [7, 8].map((checksum) => ({ count: 1, checksum })) as [typeof same, typeof same]
    const cases = [[], [same, one], [one, one], [one, other], [one], [one, one, same, other]]
    expect(cases.map(judgeByPeers).join()).to.equal('confirmed,confirmed,outvoted,undecided,undecided,undecided')
  })

  it('takes a replay with other writes only on an only member, and only with all its objects', () => {
    const found = {
      count: 1,
      first: '',
      checksum: 0,
      hasOtherWrites: true,
      hasOtherObjects: false,
      hasOtherChanges: false,
    }
    expect(mayReplace(found, true, false)).to.equal(true)
    expect(mayReplace(found, false, true)).to.equal(false)
    expect(mayReplace({ ...found, hasOtherObjects: true }, true, true)).to.equal(false)
  })

  it('gives up no working state for a replay that undoes a delete, a version, a part, a bucket or a key', async () => {
    const verdicts = async (replayed: string[], checked: string[]): Promise<boolean[]> => {
      const image = (names: string[]) => piecesOf(new Map(names.map((name) => [name, 'x'])), 1)
      const found = { ...(await compareImages(image(replayed), image(checked), 0)), hasOtherWrites: true }
      return [mayReplace(found, true, false), mayReplace(found, true, true)]
    }
    for (const key of ['o1', 'b1', 'K1']) expect(await verdicts([key], []), key).to.eql([false, true])
    for (const key of ['W1', 'T1', 'b1', 'U1']) expect(await verdicts([], [key]), key).to.eql([false, true])
    expect(await verdicts(['g1'], ['c1'])).to.eql([true, true])
  })

  it('stops one member at a time, and only while all count towards the quorum', () => {
    const meta = ['a', 'b', 'c'].map((id) => ({ id, role: 'follower', reachable: true }) as const)
    const seconds = Array.from({ length: 30 }, (_, second) => second)
    const stopping = (members: Parameters<typeof mayStop>[0]): string =>
      seconds
        .map((second) => ['a', 'b', 'c'].filter((id) => mayStop(members, id, 1000 * second)).join('') || '.')
        .join('')
    expect(stopping(meta)).to.equal('aaaaa.....bbbbb.....ccccc.....')
    for (const change of [{ reachable: false }, { role: 'learner' }, { logFault: 'full' }])
      expect(stopping(meta.with(1, { ...meta[1]!, ...(change as object) }))).to.equal('.'.repeat(30))
    expect(mayStop(meta.slice(0, 1), 'a', 7000)).to.equal(true)
  })

  it('lets only a continued journal stand in for a backup that is due', () => {
    const due = { hasBackup: true, isDue: true, needsFull: false, journal: 'continues' } as const
    const changes = [
      {},
      { isDue: false },
      { needsFull: true },
      { journal: 'none' },
      { isDue: false, journal: 'broken' },
    ]
    const steps = changes.map((change) => chooseStep({ ...due, ...(change as object) }))
    expect(steps).to.eql(['renew', 'keep', 'take', 'take', 'take'])
  })
})

describe('the record of a member that was outvoted once', () => {
  const identity = { node: 'm1', clusterIncarnation: 1 }

  async function storedAt(clusterVersion: number): Promise<Files> {
    let stored: Uint8Array | undefined
    const files = {
      read: async () => stored,
      write: async (_name: string, bytes: Uint8Array) => void (stored = bytes),
    } as unknown as Files
    await writeCheck(files, changed(await readCheck(files, identity), outvoted('it differs', clusterVersion)))
    return files
  }

  it('has a field from cluster version 7, which ends with its problem', async () => {
    const record = await readCheck(await storedAt(7), identity)
    expect(wasOutvoted({ ...record, problem: 'other words' })).to.equal(true)
    expect(wasOutvoted(changed(record, { goodIndex: 9, problem: record.problem }))).to.equal(true)
    for (const problem of ['', 'it differs']) expect(wasOutvoted(changed(record, { problem }))).to.equal(false)
  })

  it('keeps the format of release 0.6.0 at cluster version 6', async () => {
    const files = await storedAt(6)
    const old = await (await release060()).load<{ readCheck: typeof readCheck }>('server/check/record')
    const record = await old.readCheck(files, identity)
    expect(record.problem).to.equal('it differs. It is replaced if its next check finds the same')
    expect(wasOutvoted(await readCheck(files, identity))).to.equal(true)
  })
})
