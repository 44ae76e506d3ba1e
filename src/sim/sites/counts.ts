/** What runs of two sites have exercised. */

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
