/** What runs of two sites have exercised. A feature that was drawn but never acted proves nothing. */

export const siteEvents = [
  'versions written',
  'versions deleted',
  'versions expired',
  'copies',
  'copies from the second site',
  'chunks sent',
  'chunks sent again',
  'replicas pulled',
  'transfers under a rate',
  'deletes copied',
  'attribute changes copied',
  'concurrent attribute changes',
  'copies with a default retention',
  'refusals by a lock',
  'refusals by a quota',
  'pauses of the rule',
  'lag checks while behind',
  'lag checks with parked changes',
  'reads',
  'encrypted reads',
  'stripes sealed',
  'volume operations',
  'wrong clocks',
  'clocks confirmed',
  'machines stopped',
  'machines lost',
] as const

export type SiteEvent = (typeof siteEvents)[number]
export type SiteCounts = Partial<Record<SiteEvent, number>>
export type Count = (event: SiteEvent) => void

export function describeSiteCounts(counts: SiteCounts): string {
  return siteEvents.flatMap((event) => (counts[event] ? `${counts[event]} ${event}` : [])).join(', ')
}

/** One line for each event. */
export function summarizeSiteCounts(runs: readonly SiteCounts[]): string[] {
  return siteEvents.map((event) => {
    const counts = runs.map((run) => run[event] ?? 0).filter((count) => count > 0)
    return `${counts.reduce((sum, count) => sum + count, 0)} ${event} in ${counts.length} runs`
  })
}
