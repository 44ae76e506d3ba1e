/** The text that a soak prints at its end. */

import { memoryCeilings } from './checks/ceilings.ts'
import { judgedRunMinMs } from './checks/resources.ts'
import type { FaultRecord, Result } from './run.ts'

const failuresShown = 20

function faultTable(faults: readonly FaultRecord[]): string[] {
  const row = (name: string, ...cells: string[]): string =>
    name.padEnd(18) + cells.map((one) => one.padStart(16)).join('')
  const rows = [...new Set(faults.map(({ kind }) => kind))].sort().map((kind) => {
    const all = faults.filter((fault) => fault.kind === kind)
    const longest = (msOf: (fault: FaultRecord) => number): string =>
      `${(Math.max(...all.map(msOf)) / 1000).toFixed(1)} s`
    const outages = [
      longest((one) => one.s3OutageMs),
      longest((one) => one.addressOutageMs),
      longest((one) => one.volumeOutageMs),
    ]
    return row(
      kind,
      String(all.length),
      ...outages,
      longest((one) => one.endMs - one.startMs),
    )
  })
  return [row('Longest per fault', 'count', 'S3 outage', 'address outage', 'volume outage', 'until healthy'), ...rows]
}

/** For each resource, the series that rose the most. */
function growthLines({ growth }: Result): string[] {
  if (growth.length === 0)
    return [`Growth is judged only after a complete run of ${judgedRunMinMs / 60_000} minutes or more.`]
  const byRise = growth.toSorted((a, b) => a.rise - b.rise)
  const steepest = new Map(byRise.map((one) => [one.resource, `  ${one.name}: ${one.medians.join(', ')}`]))
  return [`The steepest of ${growth.length} series, as medians after the warm-up:`, ...steepest.values()]
}

function memoryLine({ series }: Result): string {
  const peaks = Object.entries(memoryCeilings).map(([kind, ceiling]) => {
    const own = series.filter(({ resource, subject }) => resource === 'resident MiB' && subject === kind)
    const peak = Math.max(0, ...own.flatMap(({ samples }) => samples.map(([, value]) => value)))
    return `${kind} ${Math.round(peak)} of ${ceiling}`
  })
  return `Most resident MiB: ${peaks.join(', ')}.`
}

export function summaryOf(result: Result): string {
  const { settings, failures, counts, diskFills, slowdown, faults, failedRequests } = result
  const done = Object.entries(counts).map(([kind, count]) => `${count} ${kind}`)
  return [
    `Load, at ${Math.round(100 / slowdown)}% of its full rate: ${done.join(', ')}.`,
    `It wrote ${diskFills.toFixed(1)} times the size of a machine's disks. ${failedRequests.length} requests failed.`,
    ...faultTable(faults),
    memoryLine(result),
    ...growthLines(result),
    ...failures.slice(0, failuresShown).map((failure) => `FAILED: ${failure}`),
    `The soak with seed ${settings.seed} ${failures.length === 0 ? 'passed' : `failed ${failures.length} checks`}.`,
  ].join('\n')
}
