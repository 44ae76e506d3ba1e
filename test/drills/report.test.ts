/** Drill reports in Markdown and HTML, and schedule entries. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { renderHtml, renderMarkdown } from '../../src/drills/report.ts'
import { renderSchedule } from '../../src/drills/schedule.ts'
import type { DrillReport } from '../../src/drills/types.ts'
import { ExitWith } from '../../src/cli/context.ts'
import { checkWritable, finish } from '../../src/main/drill/command.ts'

const slices = Array.from({ length: 200 }, (_, at) => at)
const report: DrillReport = {
  scenario: { name: 'kill-storage-node', title: 'Kill a storage node', about: 'a node <dies>', needs: ['kill'] },
  passed: false,
  failures: ['throughput is out of tolerance'],
  t0Ms: Date.UTC(2026, 0, 31, 23, 59, 58),
  timeline: [
    { name: 'T0', atMs: 0, what: 'killed s1' },
    { name: 'T1', atMs: 60, what: 'its stream broke' },
    { name: 'T2', atMs: 5250, what: 'first repair started' },
    { name: 'T3', atMs: 9000, what: 'whole' },
    { name: 'T4', atMs: null, what: 'client latency is still high' },
  ],
  steps: [{ atMs: 3, text: 'killed s1' }],
  checks: [
    { name: 'throughput', before: 100, after: 80, tolerance: 0.1, verdict: 'failed' },
    { name: 'cpu', before: 0, after: 0, tolerance: 0.2, verdict: 'not-measured' },
  ],
  load: { seed: 3, puts: 5, gets: 4, deletes: 1, failed: 0, errors: [], acknowledgedBytes: 5 << 20, longestGapMs: 300 },
  verified: { objects: 4, bytes: 4 << 20, deleted: 1, lost: [] },
  series: {
    fromMs: -5000,
    sliceMs: 100,
    done: slices.map((at) => (at > 50 && at < 60 ? 0 : 5)),
    failed: slices.map((at) => (at === 60 ? 1 : 0)),
    meanMs: slices.map((at) => (at > 50 && at < 60 ? 0 : 4)),
    maxMs: slices.map((at) => (at > 50 && at < 60 ? (at - 50) * 100 : 9)),
  },
  incidents: [],
  cluster: { about: 'a local cluster', settings: ['repair waits 5s'] },
}

describe('drills: the report', () => {
  it('as Markdown has the verdict, the timeline, the checks and a latency chart', () => {
    const text = renderMarkdown(report)
    expect(text).to.match(/^# Drill: Kill a storage node\n\n\*\*NOT passed: throughput is out of tolerance\*\*/)
    expect(text).to.include('2026-01-31 23:59:58 UTC')
    expect(text).to.include('| T2 | +5.3 s | first repair started |')
    expect(text).to.include('| T4 | - | client latency is still high |')
    expect(text).to.include('| throughput | 100.0 calls/s | 80.0 calls/s | -10 % | FAILED |')
    expect(text).to.include('| cpu | - | - | +20 points | not measured |')
    const [bars = '', marks = ''] = /```text\n([^`]*)\n```/.exec(text)?.[1]?.split('\n') ?? []
    // The latency after the failure is the highest bar, to the right of the T0 mark.
    expect(bars.indexOf('█')).to.be.within(marks.indexOf('0'), marks.indexOf('2'))
  })

  it('as HTML is one page with a chart, in which names cannot become markup', () => {
    const page = renderHtml(report)
    expect(page).to.include('A node &lt;dies&gt;.')
    expect(page).not.to.match(/<(script|link|img)|https?:/)
    for (const name of ['T0', 'T1', 'T2', 'T3']) expect(page).to.include(`>${name}</text>`)
    expect(page).not.to.include('>T4</text>')
    expect(page).to.include('class="failed"')
    expect(page).to.include('prefers-color-scheme:dark')
  })

  it('is printed even if a report file cannot be written, and report paths are checked before the drill', () => {
    const dir = mkdtempSync(join(tmpdir(), 'holdfast-report-'))
    try {
      const [file, taken] = [join(dir, 'drill.json'), join(dir, 'drill.md')]
      writeFileSync(taken, '')
      checkWritable(file)
      checkWritable(taken)
      for (const bad of [dir, join(taken, 'drill.md'), join(dir, 'none', 'drill.md')]) {
        expect(() => checkWritable(bad), bad).to.throw(/^--report .*(is a directory|not a writable directory)/)
      }
      const said = { out: '', err: '' }
      const stdout = { write: (text: string) => (said.out += text) !== '' }
      const stderr = { write: (text: string) => (said.err += text) !== '' }
      const passed = { ...report, passed: true }
      const ending = (): void => finish(passed, { report: [join(dir, 'none', 'drill.md'), file] }, { stdout, stderr })
      expect(ending).to.throw(ExitWith).with.property('exitCode', 1)
      expect(said.out).to.include('kill-storage-node')
      expect(said.err).to.match(/^holdfast: write the report .*: there is no such file or directory\n$/)
      expect(JSON.parse(readFileSync(file, 'utf8'))).to.deep.equal(passed)
    } finally {
      rmSync(dir, { recursive: true })
    }
  })

  it('quotes schedule entries for the shell and cron', () => {
    const text = renderSchedule('pause-node', ['node', '/opt/a b/cli.js', 'drill', 'pause-node', '100%'], '/srv')
    expect(text).to.include(`0 10 * * 2  cd /srv && node '/opt/a b/cli.js' drill pause-node '100\\%'`)
    expect(text).to.include('OnCalendar=Tue 10:00')
  })
})
