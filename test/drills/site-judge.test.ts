/** The figures, the verdict and the report of the drill lose-site, from made-up observations. */

import { expect } from 'chai'
import { ExitWith } from '../../src/cli/context.ts'
import { renderHtml, renderMarkdown } from '../../src/drills/report.ts'
import { judge, nameOf, type Observations, type Reading } from '../../src/drills/site/judge.ts'
import { loseSite } from '../../src/drills/site/summary.ts'
import type { SiteName, Write } from '../../src/drills/site/write-load.ts'
import type { DrillReport } from '../../src/drills/types.ts'
import { finish } from '../../src/main/drill/command.ts'

function write(site: SiteName, key: string, acknowledgedMs: number, kind: Write['kind'] = 'put'): Write {
  const bytes = kind === 'put' ? 100 : 0
  return {
    site,
    key,
    versionId: `v${acknowledgedMs}`,
    kind,
    seed: 1,
    bytes,
    startedMs: acknowledgedMs - 5,
    acknowledgedMs,
  }
}

const arrived = write('A', 'arrived', 9000)
const oldest = write('A', 'oldest', 9700)
const newest = write('A', 'newest', 10_002, 'delete')
const writes = [arrived, oldest, newest, write('B', 'moved', 10_450), write('A', 'back', 20_800)]

function reading(changes: Partial<Reading> = {}, current?: Write): Reading {
  const entry = (one: Write) => ({ etag: one.key, isLatest: one === current, isDeleteMarker: one.kind === 'delete' })
  return { versions: new Map(writes.map((one) => [nameOf(one), entry(one)])), absent: [], damaged: [], ...changes }
}

const listed = new Set([oldest, newest].map(nameOf))
const final = { A: reading(), B: reading(), differences: 0 }
const good: Observations = {
  writes,
  killedMs: 10_000,
  completeToMs: 9500,
  promoted: reading({ absent: [oldest, newest] }),
  reversed: { ...reading(), listed },
  refused: { count: 7, firstMs: 20_000 },
  final,
}

function reportOf(seen: Observations): DrillReport {
  const judged = judge(seen)
  return {
    ...judged,
    scenario: loseSite,
    passed: judged.failures.length === 0,
    t0Ms: seen.killedMs,
    timeline: [{ name: 'T0', atMs: 0, what: 'killed' }],
    steps: [],
    checks: [],
    load: { seed: 1, puts: 4, gets: 0, deletes: 1, failed: 0, errors: [], acknowledgedBytes: 400, longestGapMs: 0 },
    series: { fromMs: 0, sliceMs: 100, done: [1, 1], failed: [0, 0], meanMs: [5, 5], maxMs: [5, 5] },
    incidents: [],
    cluster: { about: 'two clusters', settings: [] },
  }
}

function printed(seen: Observations, json = false): { text: string; code: number } {
  let text = ''
  const stream = { write: (part: string) => (text += part) !== '' }
  try {
    finish(reportOf(seen), { json }, { stdout: stream, stderr: stream })
    return { text, code: 0 }
  } catch (error) {
    if (!(error instanceof ExitWith)) throw error
    return { text, code: error.exitCode }
  }
}

describe('drills: judging lose-site', () => {
  it('measures RTO, RPO and the refused time, and passes when every write is kept', () => {
    const { siteLoss, failures, verified } = judge(good)
    expect(siteLoss).to.deep.equal({
      writesPerSecond: 2,
      rtoMs: 450,
      measuredRpoMs: 300,
      reportedRpoMs: 500,
      notArrived: [
        { key: 'oldest', versionId: 'v9700', kind: 'put', bytes: 100, atMs: -300, listed: true, kept: true },
        { key: 'newest', versionId: 'v10002', kind: 'delete', bytes: 0, atMs: 2, listed: true, kept: true },
      ],
      failbackRefusedMs: 800,
      failbackRefusedWrites: 7,
    })
    expect([failures, verified]).to.deep.equal([[], { objects: 4, bytes: 400, deleted: 1, lost: [] }])
    expect(printed(good).code).to.equal(0)
  })

  it('reports the rate to which the load had fallen at the kill', () => {
    const fast = Array.from({ length: 200 }, (_, at) => write('A', 'fast', 25 * at))
    const slow = Array.from({ length: 20 }, (_, at) => write('A', 'slow', 5250 + 250 * at))
    expect(printed({ ...good, writes: [...fast, ...slow] }).text).to.include('Load before the kill: 4 writes a second')
    expect(judge({ ...good, writes: [] }).siteLoss.writesPerSecond).to.equal(0)
  })

  it('measures an RPO of 0 if site B lacks nothing that was acknowledged before the kill', () => {
    for (const absent of [[], [newest]]) {
      expect(judge({ ...good, promoted: reading({ absent }) }).siteLoss.measuredRpoMs).to.equal(0)
    }
  })

  it('accepts a reported RPO that equals the measured one', () => {
    expect(judge({ ...good, completeToMs: 9700 }).failures).to.deep.equal([])
  })

  const violations: readonly (readonly [string, Partial<Observations>, number, RegExp])[] = [
    ['a reported RPO that is too small', { completeToMs: 9701 }, 1, /RPO of 299 ms, but the measured RPO is 300 ms/],
    ['an unlisted write', { reversed: { ...reading(), listed: new Set([nameOf(newest)]) } }, 1, /not listed.*oldest/],
    ['a stranded write that became current', { reversed: { ...reading({}, oldest), listed } }, 1, /current.*oldest/],
    ['two writable sites', { writes: [...writes, write('B', 'late', 20_900)] }, 1, /accepted by site B.*late/],
    ['another current version', { final: { ...final, B: reading({}, arrived) } }, 1, /sites differ.*arrived/],
    ['versions at only one site', { final: { ...final, A: reading({ versions: new Map() }) } }, 1, /differ.*4 more/],
    ['a difference that verify found', { final: { ...final, differences: 2 } }, 1, /found differences: 2/],
    ['a damaged copy', { promoted: reading({ damaged: [arrived] }) }, 6, /arrived .* differs .* site B/],
    ['a stranded write that is gone', { reversed: { ...reading({ absent: [oldest] }), listed } }, 6, /not kept/],
    ['other stranded bytes', { reversed: { ...reading({ damaged: [oldest] }), listed } }, 6, /other content/],
    ['a write that site A lost', { final: { ...final, A: reading({ absent: [arrived] }) } }, 6, /missing at site A/],
    ['other bytes at site B', { final: { ...final, B: reading({ damaged: [oldest] }) } }, 6, /oldest .* site B/],
  ]
  for (const [what, change, code, message] of violations) {
    it(`fails with exit code ${code} for ${what}`, () => {
      const { failures, verified } = judge({ ...good, ...change })
      expect(failures).to.have.length(1)
      expect([...failures, ...verified.lost].join('\n')).to.match(message)
      expect(printed({ ...good, ...change }).code).to.equal(code)
    })
  }

  it('fails a drill that ended early, and keeps what it measured', () => {
    const { reversed: _reversed, refused: _refused, final: _final, ...early } = good
    const { text, code } = printed({ ...early, writes: writes.slice(0, 4), stopped: 'site A did not start' })
    expect(code).to.equal(1)
    expect(text).to.include('did not finish: site A did not start').and.include('RTO: 450 ms').and.include('v9700')
    expect(text).not.to.include('Nothing was lost')
  })

  it('shows 20 writes that had not arrived in the terminal, and all in JSON and report files', () => {
    const absent = Array.from({ length: 25 }, (_, at) => write('A', `key-${at}`, 9900 + at))
    const reversed = { ...reading(), listed: new Set(absent.map(nameOf)) }
    const seen = { ...good, promoted: reading({ absent }), reversed }
    const count = (text: string): number | undefined => text.match(/key-\d+/g)?.length
    const { text } = printed(seen)
    expect([count(text), text.includes('and 5 more')]).to.deep.equal([20, true])
    const complete = [printed(seen, true).text, renderMarkdown(reportOf(seen)), renderHtml(reportOf(seen))]
    expect(complete.map(count)).to.deep.equal([25, 25, 25])
  })
})
