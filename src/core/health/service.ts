/**
 * Whether clients are served as well after a failure as before it, by what traffic.ts has kept. Waits do not depend on how much
 * clients ask for, so the figures of one minute compare with those of another. Pure: time is an argument.
 */

import type { ServiceLevel } from '../meta/schema/records.ts'
import type { CheckVerdict, ServiceFigure } from '../../model/states.ts'
import { sumOf, type TrafficMeter } from './traffic.ts'

/** What may change: `responseTime` and `throughput` as shares of what was before, the others in the figure's own unit. */
export interface ServiceTolerances {
  readonly responseTime: number
  readonly throughput: number
  readonly errorRate: number
  readonly cpu: number
}

export const tolerancesDefault: ServiceTolerances = { responseTime: 0.25, throughput: 0.1, errorRate: 0.01, cpu: 0.2 }

/** Waits below it are as good as none. */
const noticedUs = 5000

/** Over the whole seconds of [fromMs, toMs); undefined when no client called then. */
export function serviceLevel(meter: TrafficMeter, fromMs: number, toMs: number): ServiceLevel | undefined {
  const seconds = [...meter.between(fromMs, toMs)]
  const { puts, gets, failures, cpuMs, elapsedMs } = sumOf(seconds)
  const calls = puts.calls + gets.calls
  const asked = calls + failures
  if (asked === 0) return undefined
  return {
    rate: Math.round((calls * 1000) / seconds.length),
    waitUs: calls === 0 ? 0 : Math.round(((puts.waitMs + gets.waitMs) * 1000) / calls),
    failures: Math.round((failures * 1e6) / asked),
    cpu: elapsedMs === 0 ? 0 : Math.round((cpuMs * 1e6) / elapsedMs),
  }
}

/** End of the last second since `fromMs` in which calls waited too long beside `before`; undefined when there was none. */
export function lastSlowMs(
  meter: TrafficMeter,
  fromMs: number,
  toMs: number,
  before: ServiceLevel,
  tolerances: ServiceTolerances,
): number | undefined {
  const limitUs = waitLimitUs(before, tolerances)
  let last: number | undefined
  for (const { puts, gets, endMs } of meter.between(fromMs, toMs)) {
    const calls = puts.calls + gets.calls
    if (calls > 0 && ((puts.waitMs + gets.waitMs) * 1000) / calls > limitUs) last = endMs
  }
  return last
}

export function waitLimitUs(before: Pick<ServiceLevel, 'waitUs'>, { responseTime }: ServiceTolerances): number {
  return Math.max(noticedUs, before.waitUs * (1 + responseTime))
}

export interface ComparedFigure {
  readonly name: ServiceFigure
  /** Microseconds, calls per second, millionths of calls, millionths of a core. */
  readonly before: number
  readonly after: number
  readonly verdict: CheckVerdict
}

/** Undefined: no client was at work then, so there is nothing to compare. */
export function compareService(
  before: ServiceLevel | undefined,
  after: ServiceLevel | undefined,
  tolerances: ServiceTolerances,
): ComparedFigure[] {
  const measured = before !== undefined && after !== undefined
  const figure = (name: ServiceFigure, of: (level: ServiceLevel) => number, good: boolean): ComparedFigure => ({
    name,
    before: before === undefined ? 0 : of(before),
    after: after === undefined ? 0 : of(after),
    verdict: !measured ? 'not-measured' : good ? 'passed' : 'failed',
  })
  const [was, is] = measured ? [before, after] : [nothing, nothing]
  return [
    figure('response-time', ({ waitUs }) => waitUs, is.waitUs <= waitLimitUs(was, tolerances)),
    figure('throughput', ({ rate }) => rate / 1000, is.rate >= was.rate * (1 - tolerances.throughput)),
    figure('error-rate', ({ failures }) => failures, is.failures < tolerances.errorRate * 1e6),
    figure('cpu', ({ cpu }) => cpu, is.cpu <= was.cpu + tolerances.cpu * 1e6),
  ]
}

const nothing: ServiceLevel = { rate: 0, waitUs: 0, failures: 0, cpu: 0 }
