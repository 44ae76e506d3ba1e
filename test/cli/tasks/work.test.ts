/** The progress of long work: its time left, and its lines on stderr. */

import { expect } from 'chai'
import { showWork, WorkReporter } from '../../../src/cli/tasks/work.ts'
import { scrubProgress, type ScrubStatus } from '../../../src/model/disks/scrub.ts'
import { ProgressMeter } from '../../../src/model/tasks/progress.ts'

const count = { work: 'fsck', subject: '', unit: 'records', total: 1000 }

function linesOf(seconds: number, isTTY: boolean, isJson = false): string[] {
  const lines: string[] = []
  let nowMs = 0
  const reporter = new WorkReporter({ isTTY, write: (text) => lines.push(text) }, isJson, () => nowMs)
  for (; nowMs <= 1000 * seconds; nowMs += 1000) reporter.count({ ...count, done: nowMs / 100 })
  reporter.end()
  return lines
}

describe('the progress of long work', () => {
  it('takes the time left from the recent rate of the current step', () => {
    const meter = new ProgressMeter()
    const left = (seconds: number, done: number, subject = '') =>
      meter.measure(1000 * seconds, { ...count, subject, done }).secondsLeft
    expect([left(0, 500), left(10, 600), left(400, 600)]).to.eql([null, 40, null])
    expect([left(410, 700, 'next'), left(420, 800, 'next'), left(430, 1200, 'next')]).to.eql([null, 20, 0])
  })

  it('has no time left while it is blocked, and has one again when it moves', () => {
    const meter = new ProgressMeter()
    const left = (seconds: number, done: number) => meter.measure(1000 * seconds, { ...count, done }).secondsLeft
    expect([left(0, 500), left(10, 600), left(20, 600), left(40, 600), left(50, 750)]).to.eql([null, 40, 80, null, 50])
  })

  it('is logged every 10 s as text or JSON, and redrawn on a terminal', () => {
    expect(linesOf(9, false)).to.eql([])
    expect(linesOf(19, false)).to.eql(['fsck: 10 % of 1000 records, 1m 30s left\n'])
    expect(JSON.parse(linesOf(10, false, true).join(''))).to.eql({ progress: { ...count, done: 100, secondsLeft: 90 } })
    expect(linesOf(1, true)).to.eql(['\r\x1b[2Kfsck: 1 % of 1000 records, 1m 39s left', '\r\x1b[2K'])
  })

  it('gives a scrub the time of its slowest disk, and none while one is paused', () => {
    const disk = (bytesPerSecond: number, state = 'running') =>
      ({ state, scannedBytes: 0, totalBytes: 259_200, bytesPerSecond }) as ScrubStatus
    expect(showWork(scrubProgress([disk(1), disk(100)])!)).to.match(/, 3d 0h left$/)
    expect(scrubProgress([disk(1, 'paused'), disk(100)])).to.include({ secondsLeft: null })
    expect(scrubProgress([disk(0, 'off')])).to.equal(undefined)
  })
})
