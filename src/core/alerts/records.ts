/** Decides from a target's delivery record what it must be told, and updates the record. */

import { dayMs, timingOf } from '../../model/alerts/code-policy.ts'
import { type Alert, type Condition, type DeliveryRecord, syncLimits } from '../../model/alerts/sync.ts'
import { type Assessment, keyOf } from './tracker.ts'

export interface News {
  /** The most important first. */
  readonly firing: readonly Alert[]
  readonly resolved: readonly Alert[]
  readonly effects?: readonly Condition[]
  /** What the message is sent for. */
  readonly reason: 'firing' | 'reminder' | 'resolved' | 'test' | 'removed'
}

export const testNews: News = { firing: [], resolved: [], reason: 'test' }
export const removalNews: News = { firing: [], resolved: [], reason: 'removed' }

export function emptyRecord(target: string): DeliveryRecord {
  return { target, deliveries: 0, failures: 0, machine: '', deliveredMs: 0, error: '', open: [], missed: [] }
}

/** A total order, so that all copies converge. A delivery outweighs the failures of a machine that was cut off. */
export function isNewer(a: DeliveryRecord, b: DeliveryRecord): boolean {
  const difference = a.deliveries - b.deliveries || a.failures - b.failures || a.deliveredMs - b.deliveredMs
  return difference === 0 ? a.machine > b.machine : difference > 0
}

export function rankOf({ severity }: Condition): number {
  return ['notice', 'warning', 'critical'].indexOf(severity)
}

function find(alerts: readonly Alert[], wanted: Alert): Alert | undefined {
  return alerts.find((alert) => keyOf(alert) === keyOf(wanted))
}

function isEvent(alert: Alert): boolean {
  return timingOf(alert)?.isEvent === true
}

/** Undefined if there is nothing to tell. `ageMs` is the time since the last delivery. */
export function newsOf(record: DeliveryRecord, assessment: Assessment, ageMs: number): News | undefined {
  const isNew = (alert: Alert): boolean => {
    const known = find(record.open, alert)
    return known === undefined ? record.open.length < 2 * syncLimits.conditionsMax : rankOf(alert) > rankOf(known)
  }
  const hasEnded = (alert: Alert): boolean => !isEvent(alert) && assessment.resolved.has(keyOf(alert))
  const resolved = [...record.open, ...record.missed]
    .filter(hasEnded)
    .map((alert) => ({ ...alert, endedMs: assessment.resolved.get(keyOf(alert)) }))
  const hasNew = assessment.due.some(isNew)
  const weightOf = (alert: Alert): number =>
    8 * Number(isNew(alert)) + 4 * Number(timingOf(alert)?.role === 'cause') + rankOf(alert)
  const firing = [...assessment.due, ...(hasNew ? assessment.pending : [])]
    .filter((alert) => !isEvent(alert) || isNew(alert))
    .map((alert) => ({ ...alert, sinceMs: (find(record.open, alert) ?? alert).sinceMs }))
    .sort((a, b) => weightOf(b) - weightOf(a))
  const news = { firing, resolved, effects: assessment.effects }
  if (hasNew) return { ...news, reason: 'firing' }
  if (resolved.length > 0) return { ...news, reason: 'resolved' }
  const isRepeated = firing.some((alert) => ageMs >= (timingOf(alert)?.repeatMs ?? dayMs))
  return isRepeated ? { ...news, reason: 'reminder' } : undefined
}

function without(alerts: readonly Alert[], others: readonly Alert[]): Alert[] {
  return alerts.filter((alert) => find(others, alert) === undefined)
}

function shortened(alert: Alert): Alert {
  const { summary } = alert
  const lengthMax = syncLimits.recordedSummaryMax
  return summary.length <= lengthMax ? alert : { ...alert, summary: `${summary.slice(0, lengthMax - 3)}...` }
}

export function afterDelivery(record: DeliveryRecord, news: News, machine: string, wallMs: number): DeliveryRecord {
  const told = [...news.firing, ...news.resolved]
  // The highest severity stays, so that one that goes up and down is news once.
  const firing = news.firing.map((alert) => {
    const known = find(record.open, alert)
    return known !== undefined && rankOf(known) > rankOf(alert) ? known : shortened(alert)
  })
  const open = [...without(record.open, told), ...firing]
  // No message ends an event, so it stays until newer ones have taken its place in the status.
  const outdated = open.filter(isEvent).slice(0, -2 * syncLimits.subjectsMax)
  return {
    ...emptyRecord(record.target),
    deliveries: record.deliveries + 1,
    machine,
    deliveredMs: wallMs,
    open: without(open, outdated),
    missed: without(record.missed, told),
    ...(news.reason === 'removed' && { knowsRemoval: true }),
  }
}

export function afterFailure(record: DeliveryRecord, news: News, machine: string, error: string): DeliveryRecord {
  const added = without(news.firing, [...record.open, ...record.missed])
    .filter((alert) => !isEvent(alert))
    .map(shortened)
  const missed = [...record.missed, ...added].slice(0, syncLimits.subjectsMax)
  return { ...record, failures: record.failures + 1, machine, error, missed }
}
