/** What the status, the metrics and `holdfast clock` say about cluster time. */

import { underHold } from '../../core/meta/time/hold.ts'
import { agreedMs, majorityMs, skewMaxMs } from '../../core/time/agreement.ts'
import { type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import { shortList } from '../../model/short-list.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { ClusterTime } from './cluster-time.ts'

/** A clock is reported from this offset on. A smaller one may come from a delayed message. */
const reportedMs = 30_000

function span(ms: number): string {
  const seconds = Math.round(Math.abs(ms) / 1000)
  if (seconds >= 172_800) return `${Math.round(seconds / 86_400)} days`
  return seconds >= 7200 ? `${Math.round(seconds / 3600)} hours` : `${seconds} s`
}

export function clockFindings(time: ClusterTime): { codes: HealthFinding[]; notices: HealthFinding[] } {
  const nowMs = time.clock.wallMs()
  const readings = time.readings()
  const heldMs = nowMs - underHold(time.record, nowMs)
  const off = readings
    .filter(({ timeMs }) => Math.abs(timeMs - nowMs) > (heldMs > 0 ? skewMaxMs : reportedMs))
    .map(
      ({ role, node, timeMs }) =>
        `${role} ${node} is ${span(timeMs - nowMs)} ${timeMs > nowMs ? 'ahead of' : 'behind'} cluster time`,
    )
  if (off.length === 0) {
    const summary = `the clock moved ${span(heldMs)} forward without confirmation, so expiry and the end of locks are that much late: if the time is right, run "holdfast clock confirm"`
    return { codes: [], notices: heldMs > 0 ? [{ code: 'CLOCK_UNCONFIRMED', severity: 'notice', summary }] : [] }
  }
  const clocks = `the clock of ${shortList(off, ', ', 3)}`
  if (heldMs === 0 && majorityMs(readings) !== undefined) {
    return { codes: [], notices: [{ code: 'CLOCK_SKEW', severity: 'notice', summary: clocks }] }
  }
  const clockMs = agreedMs(readings)
  const orElse =
    clockMs === undefined ? '' : `, or run "holdfast clock ${clockMs > nowMs ? 'confirm' : 'correct'}" if it is right`
  const text = withAdvice(
    `${clocks}; nothing expires and no lock ends by an unconfirmed time`,
    `set the clock${orElse}`,
  )
  return { codes: [{ code: 'CLOCK_UNCONFIRMED', severity: 'warning', ...text }], notices: [] }
}

export function clockStatus(time: ClusterTime): holdfast.v1.ClockStatusReply.$Properties {
  const timeMs = Math.floor(time.clock.wallMs())
  const { codes, notices } = clockFindings(time)
  return {
    timeMs,
    confirmedMs: underHold(time.record, timeMs),
    clocks: time.readings().map((one) => ({ ...one, timeMs: Math.max(0, Math.floor(one.timeMs)) })),
    problem: [...codes, ...notices][0]?.summary ?? '',
  }
}

export function clockSamples(time: ClusterTime): Sample[] {
  if (!time.isDecided) return []
  const { codes, notices } = clockFindings(time)
  const isUnconfirmed = [...codes, ...notices].some(({ code }) => code === 'CLOCK_UNCONFIRMED')
  return [{ name: 'holdfast_clock_unconfirmed', value: isUnconfirmed ? 1 : 0 }]
}
