/**
 * Compares client service before and after a failure, using the samples of traffic.ts. Latency does not depend on
 * client demand, so different minutes are comparable.
 */

import type { ServiceLevel } from '../meta/schema/records.ts'
import type { CheckVerdict, ServiceFigure } from '../../model/states.ts'
import { sumOf, type TrafficMeter } from './traffic.ts'

/** Allowed changes. `responseTime` and `throughput` are fractions of the baseline. The others are absolute. */
export interface ServiceTolerances {
  readonly responseTime: number
  readonly throughput: number
  readonly errorRate: number
  readonly cpu: number
}

export const tolerancesDefault: ServiceTolerances = { responseTime: 0.25, throughput: 0.1, errorRate: 0.01, cpu: 0.2 }

/** Latencies below this always pass. */
const noticedUs = 5000

/** The service level over the whole seconds of [fromMs, toMs). Undefined without client calls. */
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

/** The end of the last second in which latency exceeded the tolerance over `before`, if any. */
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

/** An undefined level means that there was no client traffic to compare. */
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
