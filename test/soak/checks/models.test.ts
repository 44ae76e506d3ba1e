/** The soak's models accept what a correct store may do, and report everything else. */

import { expect } from 'chai'
import { outageMs, unexplained } from './availability.ts'
import { type Interval, lateMs, ObjectModel } from './object-model.ts'
import { VolumeModel } from './volume-model.ts'

const at = (timeMs: number): Interval => ({ startMs: timeMs, endMs: timeMs })

describe("the soak's model of a bucket", () => {
  const expiry = { versions: [], notBeforeMs: 100 }
  const stored = (model: ObjectModel): void => model.change('key', ['a'], 0).acknowledged()
  const histories: Record<string, (model: ObjectModel) => unknown> = {
    'a put': stored,
    'an overwrite': (model) => [stored(model), model.change('key', ['b'], 0).acknowledged()],
    'a delete': (model) => [stored(model), model.change('key', [], 0).acknowledged()],
    'a second version': (model) => [stored(model), model.change('key', ['b', 'a'], 0).acknowledged()],
    'an unanswered overwrite': (model) => [stored(model), model.change('key', ['b'], 0)],
    'a put that expires': (model) => model.change('key', ['a'], 0, expiry).acknowledged(),
    'an unanswered put that expires': (model) => model.change('key', ['a'], 0, expiry),
  }
  const late = lateMs + 1
  /** A read is the key's versions as letters, and its time. */
  const cases: [history: string, reads: [string, number][], findings: number][] = [
    ['a put', [['a', 1]], 0],
    ['a put', [['', 1]], 1],
    ['a put', [['x', 1]], 1],
    ['an overwrite', [['a', 1]], 1],
    ['a delete', [['', 1]], 0],
    ['a delete', [['a', 1]], 1],
    ['a second version', [['ba', 1]], 0],
    ['a second version', [['b', 1]], 1],
    ['a second version', [['ab', 1]], 1],
    [
      'an unanswered overwrite',
      [
        ['a', 1],
        ['b', 2],
      ],
      0,
    ],
    ['an unanswered overwrite', [['b', late]], 0],
    [
      'an unanswered overwrite',
      [
        ['b', 1],
        ['a', 2],
      ],
      1,
    ],
    ['an unanswered overwrite', [['', 1]], 1],
    [
      'an unanswered overwrite',
      [
        ['a', late],
        ['b', late],
      ],
      1,
    ],
    [
      'a put that expires',
      [
        ['a', 101],
        ['', 102],
      ],
      0,
    ],
    ['a put that expires', [['', 99]], 1],
    [
      'a put that expires',
      [
        ['', 100],
        ['a', 101],
      ],
      1,
    ],
    [
      'an unanswered put that expires',
      [
        ['', 1],
        ['a', 2],
        ['', 100],
      ],
      0,
    ],
    [
      'an unanswered put that expires',
      [
        ['a', 2],
        ['', 3],
      ],
      1,
    ],
  ]
  for (const [history, reads, findings] of cases) {
    it(`${findings === 0 ? 'accepts' : 'reports'} the reads ${JSON.stringify(reads)} after ${history}`, () => {
      const model = new ObjectModel()
      histories[history]!(model)
      for (const [letters, timeMs] of reads) model.observe('key', letters.split(''), at(timeMs))
      expect(model.findings).to.have.length(findings)
    })
  }

  it('reports a key that a listing lacks and one that nobody wrote, but only under its prefix', () => {
    const model = new ObjectModel()
    for (const key of ['p/kept', 'p/lost', 'q/other']) model.change(key, ['a'], 0).acknowledged()
    model.observeAll('p/', new Map(['p/kept', 'p/extra'].map((key) => [key, ['a']])), at(1))
    expect(model.findings.map((finding) => finding.split(' ')[0])).to.eql(['p/lost', 'p/extra'])
  })

  it('names a key as expiring until a read finds it expired', () => {
    const model = new ObjectModel()
    histories['a put that expires']!(model)
    model.observe('key', ['a'], at(late))
    expect(model.expiring).to.eql(['key'])
    model.observe('key', [], at(late))
    expect([model.expiring, model.expired]).to.eql([[], 1])
  })
})

describe("the soak's model of a volume", () => {
  const sectors = (...fills: number[]): Buffer => Buffer.concat(fills.map((fill) => Buffer.alloc(512, fill)))
  function written(): VolumeModel {
    const model = new VolumeModel(3 * 512)
    model.write(0, sectors(1, 1))
    model.flush()
    model.write(512, sectors(2, 2))
    return model
  }

  it('demands the last write of each sector', () => {
    expect(written().check(512, sectors(2, 2))).to.equal(undefined)
    expect(written().check(512, sectors(2, 0))).to.equal('sector 2 has wrong bytes')
  })

  it('lets a crash lose unflushed sectors only, and then expects what it found', () => {
    const model = written()
    expect(model.recover(sectors(1, 1, 2))).to.equal(undefined)
    expect(model.check(0, sectors(1, 2, 2))).to.equal('sector 1 has wrong bytes')
    expect(written().recover(sectors(1, 0, 2))).to.equal('sector 1 has wrong bytes')
  })

  it('reports a snapshot that has a later write of its volume', () => {
    const model = written()
    const [one, other] = [model.copy(), model.copy()]
    model.write(0, sectors(3))
    model.flush()
    expect(one.recover(sectors(1, 2, 0))).to.equal(undefined)
    expect(other.recover(sectors(3, 2, 2))).to.equal('sector 0 has wrong bytes')
  })
})

describe("the soak's availability", () => {
  const fault = { startMs: 100, endMs: 200 }

  it('takes the longest gap that overlaps a fault as its outage, also one that never ends', () => {
    expect(outageMs([0, 90, 95, 130, 190, 205, 400], fault)).to.equal(60)
    expect(outageMs([0, 90], fault)).to.equal(110)
    expect(outageMs([], fault)).to.equal(100)
  })

  it('excuses only the failed requests that overlap a fault', () => {
    const failed = [50, 95, 195, 201].map((startMs) => ({ startMs, endMs: startMs + 10, what: String(startMs) }))
    expect(unexplained(failed, [fault]).map(({ what }) => what)).to.eql(['50', '201'])
  })
})
